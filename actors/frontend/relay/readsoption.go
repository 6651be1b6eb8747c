package relay

import (
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client can SET fencepost.reads. The server keeps the value like that of any custom setting, and the inspection brings it here
// (docs/dev/decisions/0060-detours.md).

// replaceReadsOption sets r.Replacement if the present Query or Parse shows that setting, or gives it an invalid value.
func (r *Pass) replaceReadsOption(m request.Message) {
	if !m.IsWhole() || m.IsLong() {
		return
	}
	sql := state.WithReadsOption(m.Text(), reads.Words[:], r.DefaultReads.String())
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
	r.Replace(m, replaced)
}
