package diagnosis

import (
	"fmt"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
)

// This file describes the root blocker of a chain of lock waits. The texts contain no SQL of a client and no client address, so every page
// may show them.

// blocker adds methods that produce text to a RootBlocker, the session or prepared transaction at the root of a chain of lock waits.
type blocker struct{ *introspect.RootBlocker }

// noticeableCheckAge is the age from which the result of a lock check, the query for blockers, counts as old. The durations in an older
// result visibly lag behind the clients' waiting times, which are always current.
const noticeableCheckAge = 100 * time.Millisecond

// describe says in whole sentences who the blocker is and what it is doing. It states the age of the lock check instead of adding that age
// to the durations, because the blocker may have run other statements since the check.
func (r *blocker) describe() string {
	age := r.CheckAge
	if age < noticeableCheckAge {
		return r.describeAsChecked()
	}
	return fmt.Sprintf("%s That was its state at the last check, %s ago.", r.describeAsChecked(), humanize.Duration(age))
}

func (r *blocker) describeAsChecked() string {
	switch r.Kind {
	case introspect.BlockerPreparedTxn:
		return fmt.Sprintf("The blocker is a prepared transaction of user %s in database %s on %s, which was prepared %s ago.",
			r.User, r.Pool.Database, r.Host, humanize.Duration(r.InTransaction))
	case introspect.BlockerBackgroundProcess:
		return fmt.Sprintf("The blocker is one of the server's own processes (pid %d on %s), such as autovacuum or the replay of WAL.", r.ServerPID, r.Host)
	default:
		return fmt.Sprintf("The blocker is %s. %s", r.describeOwner(), r.describeActivity())
	}
}

// shortName names the blocker briefly enough for a headline.
func (r *blocker) shortName() string {
	if r.Application == "" {
		return fmt.Sprintf("server process %d", r.ServerPID)
	}
	return fmt.Sprintf("the application %q", r.Application)
}

// describeOwner names the client or outside session that the blocker belongs to.
func (r *blocker) describeOwner() string {
	var who string
	switch {
	case r.State == introspect.StateCleanup:
		who = "a statement whose client has left"
	case r.Kind == introspect.BlockerLocalClient:
		who = fmt.Sprintf("client %d", r.Client)
	case r.Kind == introspect.BlockerOtherMemberClient:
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

func (r *blocker) describeActivity() string {
	switch {
	case r.ForStandby:
		return "Its commit waits for a synchronous standby."
	case r.IsPgDump():
		return "It is a backup."
	case r.State == introspect.StateHiddenByServer:
		return "The server shows what it does only to its own role and to members of pg_monitor."
	case r.InState < r.InTransaction/2:
		return fmt.Sprintf("It is %s, and its transaction has been open for %s.", r.State, humanize.Duration(r.InTransaction))
	case r.InState < introspect.MinBlockerAge:
		return "It keeps the lock while it runs other statements."
	case r.State == frontend.Active, r.State == introspect.StateCleanup:
		return fmt.Sprintf("It has been running a slow query for %s.", humanize.Duration(r.InState))
	}
	return fmt.Sprintf("It has been %s for %s.", r.State, humanize.Duration(r.InState))
}

// advice says how to release the blocker's lock, and what that costs. The argument describes the server where the blocker runs.
func (r *blocker) advice(on serverTraits) string {
	inspect := fmt.Sprintf("See what the blocker does, as a superuser on %s: SELECT * FROM pg_stat_activity WHERE pid = %d.", r.Host, r.ServerPID)
	command := fmt.Sprintf("%s; on %s", r.TerminateCommand(), r.Host)
	switch {
	case r.ForStandby:
		return causeSyncStandbyWait.advice
	case r.Kind == introspect.BlockerPreparedTxn:
		return "Find it in pg_prepared_xacts, and have its transaction manager finish it. " +
			"Run COMMIT PREPARED or ROLLBACK PREPARED yourself only if you know the manager's decision: other databases may have committed their part."
	case r.IsPgDump():
		return "Let the backup finish. It blocks only statements such as ALTER TABLE or TRUNCATE. Cancel such a statement, or others will queue behind it. " +
			fmt.Sprintf("To find it, run as a superuser on %s: SELECT pid, query FROM pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid));", r.Host, r.ServerPID)
	case r.Kind == introspect.BlockerBackgroundProcess && on.isPrimary:
		return inspect + " If it is a vacuum to prevent wraparound, let it finish: it would only start again."
	case r.Kind == introspect.BlockerBackgroundProcess:
		return inspect + " On a standby, the lock lasts until the primary's transaction that took it has ended and was replayed."
	case r.State == introspect.StateCleanup:
		return inspect
	case r.Kind == introspect.BlockerLocalClient:
		command = r.TerminateCommand() + "; on this process's admin console"
	case r.Kind == introspect.BlockerOtherMemberClient:
		command = fmt.Sprintf("KILL_CLIENT %d; on the console of member %s", r.Client, r.Member)
	}
	end := fmt.Sprintf("To disconnect the blocker, run %s. That releases its locks, and rolls back any open transaction.", command)
	if r.Kind == introspect.BlockerLocalClient || r.Kind == introspect.BlockerOtherMemberClient {
		end += killClientCaveat(&r.HolderRow, on)
	}
	switch r.State {
	case introspect.StateHiddenByServer:
		return inspect + " Disconnect it only if it is idle and its owner cannot finish it. " + end
	case frontend.Active:
		return "Let the blocker finish if the clients can wait. " + end
	default:
		return "Have the blocker's application finish its work if you can. " + end
	}
}
