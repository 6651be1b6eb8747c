package relay

import (
	"fencepost/internal/loglimit"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// WithGrantHint adds a hint with the necessary GRANT if e says that the server has denied a function in the internal query sql. Any other
// error is returned unchanged.
func WithGrantHint(e *pgerr.Error, sql string) *pgerr.Error {
	function := ownsql.DeniedFunction(sql, e.Message)
	if e.Code != pgerr.InsufficientPrivilege || function == "" {
		return e
	}
	return e.WithHint(ownsql.GrantHint(function))
}

// LogInspectionDenied tells the operator why clients are pinned, if an inspection has failed for lack of a privilege.
func (l *Lease) LogInspectionDenied(e *pgerr.Error, warnings *loglimit.Limiter) {
	if e.Code != pgerr.InsufficientPrivilege {
		return
	}
	count, isDue := warnings.ShouldLog(l.Loop.Now())
	if !isDue {
		return
	}
	asked := l.Session.UninspectedChanges.LastInspection
	e = WithGrantHint(e, asked.SettingsSQL+ownsql.DisableTimeoutsInBatch+state.SessionObjectsQuery(asked.Catalogs))
	l.AddLogFields(l.Deps.Log.Warn()).Err(e).Str("hint", e.Hint).Int("clients", count).Msg("client is pinned because its session cannot be checked")
}
