package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// driverSendBufferBytes is the size from which libpq and pgjdbc send a part of a request without waiting for its end.
const driverSendBufferBytes = 8 << 10

// ClientWillSendMoreUnprompted reports whether p is the beginning of a request whose client is certain to send more without waiting for the
// server. It reports false for a request that is too long to wait for.
func ClientWillSendMoreUnprompted(p []byte) bool {
	hasExecute := false
	for position := 0; position < len(p); {
		m, hasHeader := FirstMessage(p[position:])
		position += m.Len()
		switch {
		case !hasHeader:
			return true
		case !m.HasValidSize(), position > sqltext.MaxAnalyzedBytes:
			return false
		case !m.IsComplete():
			return m.NeedsSync() || m.Type == wire.MsgQuery
		case !m.NeedsSync():
			return false
		}
		hasExecute = hasExecute || m.Type == wire.MsgExecute
	}
	return len(p) >= driverSendBufferBytes && !hasExecute
}

// MayStartWithSelect reports whether an incomplete request may turn out to begin with a SELECT, VALUES, TABLE or WITH.
func (r *Request) MayStartWithSelect() bool {
	switch {
	case len(r.Statements) > 0:
		return r.StartsWithSelect()
	case len(r.parses) > 0:
		return r.parses[0].Facts.Kind == sqltext.KindSelect
	case r.partialMessage.Type == wire.MsgBind:
		bind, hasNames := r.partialMessage.AsBind()
		return !hasNames || r.statementNamed(bind.Statement).Facts.Kind == sqltext.KindSelect
	}
	return true
}

// OnlySetsOrResetsSession reports whether the request is complete and runs nothing but SET, RESET and DISCARD. It also accepts a text that
// has RESET ALL among other statements, which a driver sends to reset the session while keeping its prepared statements. It accepts a
// request that only closes statements too.
func (r *Request) OnlySetsOrResetsSession() bool {
	for i := range r.Statements {
		facts := r.Statements[i].Facts
		resetsSession := facts.Kind == sqltext.KindOther && facts.MayAffectSession(sqltext.ResetsAll)
		if facts.Kind != sqltext.KindSet && !resetsSession {
			return false
		}
	}
	onlyCloses := r.leadingClosesLen > 0 && len(r.parses) == 0
	return r.IsCompleteAndWellFormed() && (len(r.Statements) > 0 || onlyCloses)
}
