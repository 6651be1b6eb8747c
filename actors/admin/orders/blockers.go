package orders

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// This file finds out for whom PAUSE and SWITCHOVER still have to wait, and has the sessions make way that can.

// forceVerb does nothing. A member that does not know WITH FORCE refuses it. It is also the optional last argument of holdVerb.
const forceVerb = "FORCE"

const forceHint = "Add WITH FORCE to end the sessions of pinned clients with 57P01 between their transactions."

// maxNamed bounds the clients that one member names in an error.
const maxNamed = 10

// CheckForce fails unless every member knows WITH FORCE. Otherwise some would end sessions for a command that cannot succeed.
func (x *Command) CheckForce() error {
	answers, err := x.everywhere(ask.MemberLimit, forceVerb)
	var tooOld []string
	for _, a := range answers {
		if a.Err == ErrUnknownOperation.Message {
			tooOld = append(tooOld, a.Member)
		}
	}
	if tooOld == nil {
		return err
	}
	return pgerr.ConsoleError("these members are too old for WITH FORCE: " + strings.Join(tooOld, ", ")).WithDetail("Nothing was changed.").
		WithHint("Upgrade them. Or leave the option out, and end the pinned clients with KILL_CLIENT while the command waits.")
}

// connections are server connections, by their IDs.
type connections map[uint64]lane.BackendRow

// inUse returns those of the chosen connections that clients hold, or on which something still runs that a client has left behind.
// The shared connection for LISTEN runs no SQL of a client.
func inUse(rows []lane.Row, isChosen func(*lane.Row, *lane.BackendRow) bool) connections {
	all := connections{}
	for i := range rows {
		for _, b := range rows[i].Backends {
			isUsed := b.State == pool.Leased || b.State == pool.Cleaning
			if isUsed && !rows[i].Pool.Listens && isChosen(&rows[i], &b) {
				all[b.ID] = b
			}
		}
	}
	return all
}

// leases returns the connections in use that can run SQL on a shard's host, and that shard if there are any. Reads count too, because
// whoever promotes another host stops this one.
func leases(rows []lane.Row, ref ask.ShardRef, host string) (used connections, of *shard.Shard) {
	names := append([]string{ref.Name}, ref.FormerNames...) // The pools learn of a reload a moment later.
	used = inUse(rows, func(r *lane.Row, b *lane.BackendRow) bool {
		isOfShard := r.Spec != nil && r.Spec.Shard != nil && slices.Contains(names, r.Spec.Shard.Name)
		if isOfShard {
			of = r.Spec.Shard
		}
		return isOfShard && b.Host == host && !r.Pool.Physical()
	})
	return used, of
}

// vacateHost returns the number of connections for which a switchover from a host has to wait, and the names of their pinned clients.
func (x *Command) vacateHost(order string, ref ask.ShardRef, host string, isForced bool) (busy int, pinned string, err error) {
	rows, err := ask.Lanes(x.ctx, x.ops)
	if err != nil {
		return 0, "", err
	}
	if heir, ok := x.o.shardOrHeir(ref.Name); ok { // A reload may have renamed the shard before the pools answered.
		ref = heir
	}
	used, of := leases(rows, ref, host)
	m := frontend.Vacate{Subject: order, Urgency: frontend.MuteReceivers}
	// This outlasts a switchover that succeeds, because the sessions learn only a moment later that their server is deposed.
	m.IsInForce = func() bool { return of.View().Elected != host && !x.o.withdrawn(order) }
	if isForced {
		m.Urgency = frontend.EndSessions
	}
	muted, pinned, err := x.vacate(used, m)
	return len(used) - muted, pinned, err
}

// vacateDatabase is vacate for a PAUSE. Unless that is forced it leaves all sessions alone, as in PgBouncer.
func (x *Command) vacateDatabase(p *pause, isForced bool) (muted int, pinned string, err error) {
	ctx, cancel := x.limited()
	defer cancel()
	rows, err := ask.Lanes(ctx, x.ops)
	if err != nil {
		return 0, "", err
	}
	used := inUse(rows, func(r *lane.Row, _ *lane.BackendRow) bool { return p.database == "" || p.database == r.Pool.Database })
	m := frontend.Vacate{Subject: "PAUSE " + p.database, Urgency: frontend.ListKeepers, IsInForce: p.isInForce}
	if isForced {
		m.Subject = "forced " + m.Subject
		m.Urgency = frontend.EndSessions
	}
	return x.vacate(used, m)
}

// vacate sends m to the holders of some connections. It returns how many of them can run nothing any more, and names the pinned clients
// among the others.
func (x *Command) vacate(used connections, m frontend.Vacate) (muted int, pinned string, err error) {
	if len(used) == 0 {
		return 0, "", nil
	}
	m.Backends = map[uint64]bool{}
	for id := range used {
		m.Backends[id] = true
	}
	ctx, cancel := x.limited()
	defer cancel()
	answers, err := ask.Each(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- []frontend.Keeper) any {
		forLoop := m
		forLoop.Reply = r
		return &forLoop
	})
	keepers := slices.Concat(answers...)
	slices.SortFunc(keepers, func(a, b frontend.Keeper) int { return cmp.Compare(a.Client, b.Client) })
	var names []string
	for _, k := range keepers {
		if k.IsMuted {
			muted++
			continue
		}
		names = append(names, fmt.Sprintf("id %d %q of database %s on server process %d (%s)", k.Client, k.Name, k.Database, used[k.Backend].PID, k.Reason))
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return muted, strings.Join(names, ", "), err
}

// awaitPause returns when the server connections of a paused database are closed, except for the WAL streams that WITH FORCE spares.
// With an error, it names the pinned clients that it has waited for.
func (x *Command) awaitPause(p *pause, isForced bool) (pinned string, err error) {
	err = x.until(lane.Pause, p.database, func() (int, error) {
		muted, names, err := x.vacateDatabase(p, isForced)
		if err == nil { // A loop that is silent now is asked again.
			pinned = names
		}
		if !p.isInForce() {
			return 0, pgerr.ConsoleError("PAUSE was ended by RESUME")
		}
		return muted, nil
	})
	return pinned, err
}

// latePause is the error of a member whose PAUSE has not finished in time. A member's answer carries no hint.
func latePause(pinned string, isForced bool) error {
	err := pgerr.ConsoleError("transactions did not end in time")
	switch {
	case pinned == "":
		return err
	case isForced:
		return err.WithDetail("pinned clients: " + pinned)
	}
	return err.WithDetail("pinned clients: " + pinned + ". " + forceHint)
}
