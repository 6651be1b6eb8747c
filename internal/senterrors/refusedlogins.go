package senterrors

import (
	"maps"

	"fencepost/internal/pgerr"
)

// CountRefusedLogin counts an error that has ended a login. It does nothing on a nil Log.
func (l *Log) CountRefusedLogin(e *pgerr.Error) {
	code := e.Native().Code
	if l == nil || !pgerr.ValidCode(code) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refusedLogins == nil {
		l.refusedLogins = map[string]uint64{}
	}
	l.refusedLogins[code]++
}

// RefusedLogins returns the number of refused logins since the start, by SQLSTATE. The usual codes are present even with a count of 0,
// because Prometheus sees no increase in the first sample of a series.
func (l *Log) RefusedLogins() map[string]uint64 {
	counts := map[string]uint64{
		pgerr.InvalidPassword: 0, pgerr.InvalidAuthorization: 0, pgerr.InvalidCatalogName: 0, pgerr.TooManyConnections: 0, pgerr.CannotConnectNow: 0,
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.Copy(counts, l.refusedLogins)
	return counts
}
