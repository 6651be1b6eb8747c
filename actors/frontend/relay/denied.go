package relay

import (
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/seldom"
	"fencepost/internal/state"
)

// WithGrantHint names the GRANT if a server has refused a function of sql, which is Fencepost's own. Any other error is returned as it is.
func WithGrantHint(e *pgerr.Error, sql string) *pgerr.Error {
	function := ownsql.DeniedFunction(sql, e.Message)
	if e.Code != pgerr.InsufficientPrivilege || function == "" {
		return e
	}
	return e.WithHint(ownsql.GrantHint(function))
}

// WarnOfDeniedInspection tells the operator why clients are pinned, if an inspection has failed for lack of a privilege.
func (l *Lease) WarnOfDeniedInspection(e *pgerr.Error, warnings *seldom.Line) {
	if e.Code != pgerr.InsufficientPrivilege {
		return
	}
	count, isDue := warnings.Due(l.Loop.Now())
	if !isDue {
		return
	}
	asked := l.Session.Changes.Asked
	e = WithGrantHint(e, asked.SQL+ownsql.LimitsInBatch+state.ThingsQuery(asked.Privileges))
	l.About(l.Deps.Log.Warn()).Err(e).Str("hint", e.Hint).Int("clients", count).Msg("client is pinned because its session cannot be checked")
}
