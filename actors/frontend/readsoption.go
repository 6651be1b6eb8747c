package frontend

import (
	"slices"
	"strings"

	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client can SET fencepost.reads. The server keeps the value like that of any custom setting, and the inspection brings it here
// (docs/dev/decisions/0093-set-reads.md).

// followReadsOption takes the client's choice from its settings. A value that set_config() has let through unchecked counts as "primary".
func (c *client) followReadsOption(settings state.Settings) {
	value, _ := settings.Value(sqltext.ReadsOption)
	c.hasSetReads = value != ""
	c.reading = c.defaultReads
	if c.hasSetReads {
		c.reading = reads.Mode(max(slices.Index(reads.Words[:], strings.ToLower(value)), int(reads.Primary)))
	}
}

// replaceReadsOption sets r.replacement if the present Query or Parse shows that setting, or gives it an invalid value.
func (r *relayPass) replaceReadsOption(m request.Message) {
	if !m.IsWhole() || m.IsLong() {
		return
	}
	sql := state.WithReadsOption(m.Text(), reads.Words[:], r.defaultReads.String())
	if sql == nil {
		return
	}
	var replaced []byte
	if m.Type == wire.MsgQuery {
		replaced = wire.AppendQuery(nil, string(sql))
	} else if parse, wellFormed := m.Parse(); wellFormed {
		replaced = parse.AppendWithSQL(nil, sql)
	} else {
		return
	}
	r.replacement = append(replaced, r.chunk[r.position+m.Len():]...)
}
