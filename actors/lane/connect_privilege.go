package lane

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
)

// A REVOKE CONNECT also affects the members of the roles that it names, and spares a role that has the privilege in another way. So only
// the server knows which pools have lost their access, and each lane asks it. The others must keep their connections, because they may be
// unable to open new ones, as after a change of their password. The check uses the mechanism of a fence (fencing.go).

// connectCheck returns a row if the login user may no longer connect to the database.
var connectCheck = &backend.Fence{
	Check: true,
	Query: ownsql.Prologue + `SELECT WHERE NOT pg_catalog.has_database_privilege(SESSION_USER, pg_catalog.current_database(), 'CONNECT')`,
}

// doubtConnectPrivilege is called after a GRANT or REVOKE of CONNECT. An idle connection is checked at once. Until a check has been
// answered, a connection is also checked before it goes to a client.
func (hp *hostPool) doubtConnectPrivilege() {
	l := hp.lane
	hp.clearLoginFailures() // The statement may have fixed the cause of failed logins.
	hp.connectDoubtedFrom = l.fenceID + 1
	if e := l.takeIdleForLoan(hp.host); e != nil {
		e.ask(nil, connectCheck, false)
	}
}

// onConnectCheckResult takes the answer to connectCheck. co is the checkout that waits for the connection, or nil. If the query has failed,
// new logins decide.
func (e *entry) onConnectCheckResult(co *Checkout, m *backend.Fenced) {
	hp, l := e.hp, e.hp.lane
	if isCurrent := hp.connectDoubtedFrom != 0 && m.ID >= hp.connectDoubtedFrom; isCurrent {
		hp.connectDoubtedFrom = 0
		if m.HasRows || m.Err != nil {
			replaceAfterLoginChange(l)
		}
	}
	switch {
	case hp.machine.IsLentForInternalQuery(e.slot):
		e.endLoan(pool.Clean)
	case m.Err != nil:
		e.close(co)
	default:
		e.onServerCheckResult(co, nil)
	}
}
