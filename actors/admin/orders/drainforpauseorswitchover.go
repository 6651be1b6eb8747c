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

// This file finds out which clients PAUSE and SWITCHOVER still have to wait for, and asks their sessions to release their server
// connections where possible.

// forceVerb is the optional last argument of pauseWritesVerb. It is also an operation that does nothing, because version 0.7 refuses WITH
// FORCE unless every member accepts that operation.
const forceVerb = "FORCE"

const forceHint = "Add WITH FORCE to end the sessions of pinned clients with 57P01 between their transactions."

// maxClientsInError bounds the clients that one member names in an error.
const maxClientsInError = 10

// backendsByID are server connections, by their IDs.
type backendsByID map[uint64]lane.BackendRow

// backendsInUse returns the connections that isChosen accepts and that are in use, either by a client or for the cleanup after a client. It
// skips the shared LISTEN connections, which run no SQL of a client.
func backendsInUse(rows []lane.Row, isChosen func(*lane.Row, *lane.BackendRow) bool) backendsByID {
	all := backendsByID{}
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

// backendsInUseOnHost returns the connections in use that can run SQL on one host of a shard. If there are any, it also returns the shard.
// Connections that only read count too, because whoever promotes another host will stop this one.
func backendsInUseOnHost(rows []lane.Row, ref ask.ShardRef, host string) (used backendsByID, of *shard.Shard) {
	names := append([]string{ref.Name}, ref.FormerNames...) // The pools learn of a reload a moment later.
	used = backendsInUse(rows, func(r *lane.Row, b *lane.BackendRow) bool {
		isOfShard := r.Spec != nil && r.Spec.Shard != nil && slices.Contains(names, r.Spec.Shard.Name)
		if isOfShard {
			of = r.Spec.Shard
		}
		return isOfShard && b.Host == host && !r.Pool.Physical()
	})
	return used, of
}

// drainHost asks the clients that hold connections to host to make way for a switchover. It returns the number of connections that the
// switchover still has to wait for, and the names of their pinned clients.
func (x *Command) drainHost(order string, ref ask.ShardRef, host string, isForced bool) (busy int, pinned string, err error) {
	rows, err := ask.LaneRows(x.ctx, x.ops)
	if err != nil {
		return 0, "", err
	}
	if heir, ok := x.orders.findShardByAnyName(ref.Name); ok { // A reload may have renamed the shard before the pools answered.
		ref = heir
	}
	used, of := backendsInUseOnHost(rows, ref, host)
	m := frontend.Vacate{Subject: order, Urgency: frontend.SpareReceiveOnlyClients}
	// The Vacate stays in force after a successful switchover, because the sessions learn only a moment later that their server is no
	// longer the primary.
	m.IsInForce = func() bool { return of.View().Elected != host && !x.orders.hasOrderEnded(order) }
	if isForced {
		m.Urgency = frontend.EndPinnedSessions
	}
	receiveOnly, pinned, err := x.askHoldersToRelease(used, m)
	return len(used) - receiveOnly, pinned, err
}

// drainDatabase asks the clients that hold connections of a paused database to release them, and returns the results of
// askHoldersToRelease. It does so only for a forced PAUSE. Otherwise it just lists the pinned clients and leaves all sessions alone, as in
// PgBouncer.
func (x *Command) drainDatabase(p *pauseState, isForced bool) (receiveOnly int, pinned string, err error) {
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	rows, err := ask.LaneRows(ctx, x.ops)
	if err != nil {
		return 0, "", err
	}
	used := backendsInUse(rows, func(r *lane.Row, _ *lane.BackendRow) bool { return p.database == "" || p.database == r.Pool.Database })
	m := frontend.Vacate{Subject: "PAUSE " + p.database, Urgency: frontend.ListPinnedClients, IsInForce: p.isInForce}
	if isForced {
		m.Subject = "forced " + m.Subject
		m.Urgency = frontend.EndPinnedSessions
	}
	return x.askHoldersToRelease(used, m)
}

// askHoldersToRelease sends m to the holders of the given connections. It returns the number of holders that only receive notifications or
// WAL. Those keep their connections, but cannot run anything while m is in force. The second result names the other clients that keep their
// connections.
func (x *Command) askHoldersToRelease(used backendsByID, m frontend.Vacate) (receiveOnly int, pinned string, err error) {
	if len(used) == 0 {
		return 0, "", nil
	}
	m.Backends = map[uint64]bool{}
	for id := range used {
		m.Backends[id] = true
	}
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	answers, err := ask.ActorOnEachLoop(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- []frontend.PinnedClient) any {
		forLoop := m
		forLoop.Reply = r
		return &forLoop
	})
	keepers := slices.Concat(answers...)
	slices.SortFunc(keepers, func(a, b frontend.PinnedClient) int { return cmp.Compare(a.Client, b.Client) })
	var names []string
	for _, k := range keepers {
		if k.IsReceiveOnly {
			receiveOnly++
			continue
		}
		names = append(names, fmt.Sprintf("id %d %q of database %s on server process %d (%s)", k.Client, k.Name, k.Database, used[k.Backend].PID, k.Reason))
	}
	if more := len(names) - maxClientsInError; more > 0 {
		names = append(names[:maxClientsInError], fmt.Sprintf("and %d more", more))
	}
	return receiveOnly, strings.Join(names, ", "), err
}

var errPauseEnded = pgerr.ConsoleError("PAUSE was ended by RESUME")

// awaitPause returns when the server connections of a paused database are closed, except for the WAL streams that WITH FORCE spares. If it
// fails, pinned names the pinned clients that it was waiting for.
func (x *Command) awaitPause(p *pauseState, isForced bool) (pinned string, err error) {
	err = x.awaitConnectionsClosed(lane.Pause, p.database, func() (int, error) {
		receiveOnly, names, err := x.drainDatabase(p, isForced)
		if err == nil { // An event loop that did not answer is asked again at the next poll.
			pinned = names
		}
		if !p.isInForce() {
			return 0, errPauseEnded
		}
		return receiveOnly, nil
	})
	return pinned, err
}

// pauseTimeoutError returns the error of a member whose PAUSE has not finished in time. The advice goes into the detail, because a member's
// answer carries no hint.
func pauseTimeoutError(pinned string, isForced bool) error {
	err := pgerr.ConsoleError("transactions did not end in time")
	switch {
	case pinned == "":
		return err
	case isForced:
		return err.WithDetail("pinned clients: " + pinned)
	}
	return err.WithDetail("pinned clients: " + pinned + ". " + forceHint)
}
