package diagnosis

import (
	"fmt"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
)

// This file puts the root of a chain of locks into words. They contain no statement and no client's address, so every page may show them.

// blocker is the root of a chain of locks.
type blocker struct{ *survey.LockRoot }

// noticeableAge is the age from which the durations of a check visibly lag behind the clients' waits, which are always current.
const noticeableAge = 100 * time.Millisecond

// describe says who the root is and what it does, in whole sentences. It states the age of the check instead of adding it to the
// durations, because the root may have run other statements since.
func (r *blocker) describe() string {
	age := r.CheckAge
	if age < noticeableAge {
		return r.describeAsChecked()
	}
	return fmt.Sprintf("%s That was its state at the last check, %s ago.", r.describeAsChecked(), prose.Duration(age))
}

func (r *blocker) describeAsChecked() string {
	switch r.Kind {
	case survey.PreparedTransaction:
		return fmt.Sprintf("The blocker is a prepared transaction of user %s in database %s on %s, which was prepared %s ago.",
			r.User, r.Pool.Database, r.Host, prose.Duration(r.InTransaction))
	case survey.ServerProcess:
		return fmt.Sprintf("The blocker is one of the server's own processes (pid %d on %s), such as autovacuum or the replay of WAL.", r.ServerPID, r.Host)
	default:
		return fmt.Sprintf("The blocker is %s. %s", r.who(), r.activity())
	}
}

// name is short enough for a headline.
func (r *blocker) name() string {
	if r.Application == "" {
		return fmt.Sprintf("server process %d", r.ServerPID)
	}
	return fmt.Sprintf("the application %q", r.Application)
}

// who says whose session it is.
func (r *blocker) who() string {
	var who string
	switch {
	case r.State == survey.Cleaning:
		who = "a statement whose client has left"
	case r.Kind == survey.OwnClient:
		who = fmt.Sprintf("client %d", r.Client)
	case r.Kind == survey.MembersClient:
		who = fmt.Sprintf("client %d of member %s", r.Client, r.Member)
	default:
		who = fmt.Sprintf("a session on %s that does not come through this Fencepost", r.Host)
	}
	facts := fmt.Sprintf("user %s, database %s, server pid %d", r.User, r.Pool.Database, r.ServerPID)
	if r.Application != "" {
		facts = fmt.Sprintf("application %q, %s", r.Application, facts)
	}
	return fmt.Sprintf("%s (%s)", who, facts)
}

func (r *blocker) activity() string {
	switch {
	case r.ForStandby:
		return "Its commit waits for a synchronous standby."
	case r.IsBackup():
		return "It is a backup."
	case r.State == survey.StateUnknown:
		return "The server shows what it does only to its own role and to members of pg_monitor."
	case r.InState < r.InTransaction/2:
		return fmt.Sprintf("It is %s, and its transaction has been open for %s.", r.State, prose.Duration(r.InTransaction))
	case r.InState < survey.LastingRoot:
		return "It keeps the lock while it runs other statements."
	case r.State == frontend.Active, r.State == survey.Cleaning:
		return fmt.Sprintf("It has been running a slow query for %s.", prose.Duration(r.InState))
	}
	return fmt.Sprintf("It has been %s for %s.", r.State, prose.Duration(r.InState))
}

// advice says how to free the lock, and what that costs.
func (r *blocker) advice(on server) string {
	inspect := fmt.Sprintf("See what the blocker does, as a superuser on %s: SELECT * FROM pg_stat_activity WHERE pid = %d.", r.Host, r.ServerPID)
	command := fmt.Sprintf("%s; on %s", r.EndWith(), r.Host)
	switch {
	case r.ForStandby:
		return unconfirmed.advice
	case r.Kind == survey.PreparedTransaction:
		return "Find it in pg_prepared_xacts, and have its transaction manager finish it. " +
			"Run COMMIT PREPARED or ROLLBACK PREPARED yourself only if you know the manager's decision: other databases may have committed their part."
	case r.IsBackup():
		return "Let the backup finish. It blocks only statements such as ALTER TABLE or TRUNCATE. Cancel such a statement, or others will queue behind it. " +
			fmt.Sprintf("To find it, run as a superuser on %s: SELECT pid, query FROM pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid));", r.Host, r.ServerPID)
	case r.Kind == survey.ServerProcess && on.isPrimary:
		return inspect + " If it is a vacuum to prevent wraparound, let it finish: it would only start again."
	case r.Kind == survey.ServerProcess:
		return inspect + " On a standby, the lock lasts until the primary's transaction that took it has ended and was replayed."
	case r.State == survey.Cleaning:
		return inspect
	case r.Kind == survey.OwnClient:
		command = r.EndWith() + "; on this process's admin console"
	case r.Kind == survey.MembersClient:
		command = fmt.Sprintf("KILL_CLIENT %d; on the console of member %s", r.Client, r.Member)
	}
	end := fmt.Sprintf("To disconnect the blocker, run %s. That releases its locks, and rolls back any open transaction.", command)
	if r.Kind == survey.OwnClient || r.Kind == survey.MembersClient {
		end += killCaveat(&r.HolderRow, on)
	}
	switch r.State {
	case survey.StateUnknown:
		return inspect + " Disconnect it only if it is idle and its owner cannot finish it. " + end
	case frontend.Active:
		return "Let the blocker finish if the clients can wait. " + end
	default:
		return "Have the blocker's application finish its work if you can. " + end
	}
}
