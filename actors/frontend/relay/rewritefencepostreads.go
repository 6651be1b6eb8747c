package relay

import (
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client can SET fencepost.reads. The server keeps the value like that of any custom setting, and Fencepost learns it from the inspection
// after the transaction (docs/dev/decisions/0060-detours.md).

// rewriteReadsSetting replaces the present Query or Parse if it is a SHOW of fencepost.reads, or gives that setting an invalid value.
func (r *ChunkForwarder) rewriteReadsSetting(m request.Message) {
	if !m.IsComplete() || m.IsTooLongToAnalyse() {
		return
	}
	sql := state.RewriteFencepostReads(m.SQLText(), reads.ModeNames[:], r.DefaultReadMode.String())
	if sql == nil {
		return
	}
	var replaced []byte
	if m.Type == wire.MsgQuery {
		replaced = wire.AppendQuery(nil, string(sql))
	} else if parse, wellFormed := m.AsParse(); wellFormed {
		replaced = parse.AppendWithSQL(nil, sql)
	} else {
		return
	}
	r.ReplaceMessage(m, replaced)
}
