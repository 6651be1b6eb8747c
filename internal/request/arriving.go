package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// driverBuffer is the size from which libpq and pgjdbc send a part of a request without waiting for its end.
const driverBuffer = 8 << 10

// IsStillArriving reports whether p is the beginning of a request whose client is certain to send more without waiting for the
// server. It reports false for a request that is too long to wait for.
func IsStillArriving(p []byte) bool {
	hasExecute := false
	for position := 0; position < len(p); {
		m, hasHeader := First(p[position:])
		position += m.Len()
		switch {
		case !hasHeader:
			return true
		case !m.HasValidSize(), position > sqltext.MaxRead:
			return false
		case !m.IsWhole():
			return m.NeedsSync() || m.Type == wire.MsgQuery
		case !m.NeedsSync():
			return false
		}
		hasExecute = hasExecute || m.Type == wire.MsgExecute
	}
	return len(p) >= driverBuffer && !hasExecute
}

// MayBecomeRead reports whether an incomplete request may turn out to begin with a SELECT, VALUES, TABLE or WITH.
func (r *Request) MayBecomeRead() bool {
	switch {
	case len(r.Statements) > 0:
		return r.BeginsWithRead()
	case len(r.parses) > 0:
		return r.parses[0].Facts.Kind == sqltext.Select
	case r.partial.Type == wire.MsgBind:
		bind, hasNames := r.partial.Bind()
		return !hasNames || r.statementNamed(bind.Statement).Facts.Kind == sqltext.Select
	}
	return true
}

// OnlyPreparesSession reports whether the request is complete and runs nothing but SET, RESET and DISCARD, or the longer text with
// RESET ALL that a driver sends in order to keep its prepared statements. A request that only closes statements counts too.
func (r *Request) OnlyPreparesSession() bool {
	for i := range r.Statements {
		facts := r.Statements[i].Facts
		resetsSession := facts.Kind == sqltext.Write && facts.May(sqltext.ResetsAll)
		if facts.Kind != sqltext.Set && !resetsSession {
			return false
		}
	}
	onlyCloses := r.closesLen > 0 && len(r.parses) == 0
	return r.IsRegular() && (len(r.Statements) > 0 || onlyCloses)
}
