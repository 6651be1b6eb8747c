package admin

import (
	"fmt"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
)

// This file puts the root of a chain of locks into words. They contain no statement and no client's address, so every page may show them.

// origin is the column of SHOW HOLDERS for a root that is not a holder of this process.
func (r *lockRoot) origin() string {
	if r.kind == membersClient {
		return "member " + r.member
	}
	return "server"
}

// endWith is the command that ends the root. It is empty where that could lose a commit, or harm the server.
func (r *lockRoot) endWith() string {
	switch {
	case r.forStandby, r.kind == preparedTransaction, r.kind == serverProcess, r.State == Cleaning:
		return ""
	case r.kind == ownClient:
		return fmt.Sprintf("KILL_CLIENT %d", r.Client)
	case r.kind == membersClient:
		return killOnMember(r.member, r.Client)
	}
	return fmt.Sprintf("SELECT pg_terminate_backend(%d)", r.ServerPID)
}

// killOnMember is not valid as it stands, because on another member the command would end the wrong client.
func killOnMember(member string, client uint64) string {
	return fmt.Sprintf("on member %s: KILL_CLIENT %d", member, client)
}

// noticeableAge is the age from which the durations of a check visibly lag behind the clients' waits, which are always current.
const noticeableAge = 100 * time.Millisecond

// describe says who the root is and what it does, in whole sentences. It states the age of the check instead of adding it to the
// durations, because the root may have run other statements since.
func (r *lockRoot) describe() string {
	age := time.Since(r.checked)
	if age < noticeableAge {
		return r.describeAsChecked()
	}
	return fmt.Sprintf("%s That was its state at the last check, %s ago.", r.describeAsChecked(), prose.Duration(age))
}

func (r *lockRoot) describeAsChecked() string {
	var who string
	switch {
	case r.kind == preparedTransaction:
		return fmt.Sprintf("The blocker is a prepared transaction of user %s in database %s on %s, which was prepared %s ago.",
			r.User, r.Pool.Database, r.Host, prose.Duration(r.InTransaction))
	case r.kind == serverProcess:
		return fmt.Sprintf("The blocker is one of the server's own processes (pid %d on %s), such as autovacuum or the replay of WAL.", r.ServerPID, r.Host)
	case r.State == Cleaning:
		who = "a statement whose client has left"
	case r.kind == ownClient:
		who = fmt.Sprintf("client %d", r.Client)
	case r.kind == membersClient:
		who = fmt.Sprintf("client %d of member %s", r.Client, r.member)
	default:
		who = fmt.Sprintf("a session on %s that does not come through this Fencepost", r.Host)
	}
	facts := fmt.Sprintf("user %s, database %s, server pid %d", r.User, r.Pool.Database, r.ServerPID)
	if r.Application != "" {
		facts = fmt.Sprintf("application %q, %s", r.Application, facts)
	}
	return fmt.Sprintf("The blocker is %s (%s). %s", who, facts, r.activity())
}

func (r *lockRoot) activity() string {
	switch {
	case r.forStandby:
		return "Its commit waits for a synchronous standby."
	case r.State == stateUnknown:
		return "The server shows what it does only to its own role and to members of pg_monitor."
	case r.InState < r.InTransaction/2:
		return fmt.Sprintf("It is %s, and its transaction has been open for %s.", r.State, prose.Duration(r.InTransaction))
	case r.InState < lastingRoot:
		return "It keeps the lock while it runs other statements."
	case r.State == frontend.Active, r.State == Cleaning:
		return fmt.Sprintf("It has been running a slow query for %s.", prose.Duration(r.InState))
	}
	return fmt.Sprintf("It has been %s for %s.", r.State, prose.Duration(r.InState))
}

// advice says how to free the lock, and what that costs.
func (r *lockRoot) advice() string {
	inspect := fmt.Sprintf("See what the blocker does, as a superuser on %s: SELECT * FROM pg_stat_activity WHERE pid = %d.", r.Host, r.ServerPID)
	command := fmt.Sprintf("%s; on %s", r.endWith(), r.Host)
	switch {
	case r.forStandby:
		return unconfirmed.advice
	case r.kind == preparedTransaction:
		return "Find it in pg_prepared_xacts, and have its transaction manager finish it. " +
			"Run COMMIT PREPARED or ROLLBACK PREPARED yourself only if you know the manager's decision: other databases may have committed their part."
	case r.kind == serverProcess:
		return inspect + " On a standby, the lock lasts until the primary's transaction that took it has ended and was replayed."
	case r.State == Cleaning:
		return inspect
	case r.kind == ownClient:
		command = r.endWith() + "; on this process's admin console"
	case r.kind == membersClient:
		command = fmt.Sprintf("KILL_CLIENT %d; on the console of member %s", r.Client, r.member)
	}
	end := fmt.Sprintf("To disconnect the blocker, run %s. That releases its locks, and rolls back any open transaction.", command)
	if r.kind == ownClient || r.kind == membersClient {
		end += killCaveat(&r.HolderRow)
	}
	switch r.State {
	case stateUnknown:
		return inspect + " Disconnect it only if it is idle and its owner cannot finish it. " + end
	case frontend.Active:
		return "Let the blocker finish if the clients can wait. " + end
	default:
		return "Have the blocker's application finish its work if you can. " + end
	}
}
