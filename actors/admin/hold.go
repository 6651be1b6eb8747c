package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// holding is how far a SWITCHOVER has come at one member.
type holding struct {
	held    bool   // its writes wait
	from    string // who was the primary when they began to
	elected string // the primary now; "" for none
	busy    int    // server connections to from that are in use
	paused  time.Duration
	pinned  string // the pinned clients among those that hold them
}

// row and readHolding carry it between members.
func (h *holding) row() []string {
	row := []string{yesNo(h.held), h.from, h.elected, strconv.Itoa(h.busy), strconv.FormatInt(h.paused.Milliseconds(), 10)}
	if h.pinned != "" {
		row = append(row, h.pinned)
	}
	return row
}

func readHolding(rows [][]string) (h holding, ok bool) {
	if len(rows) != 1 || len(rows[0]) < 5 || len(rows[0]) > 6 {
		return h, false
	}
	r := rows[0]
	busy, err := strconv.Atoi(r[3])
	if err != nil || busy < 0 {
		return h, false
	}
	ms, err := strconv.ParseInt(r[4], 10, 64)
	if err != nil {
		return h, false
	}
	return holding{held: r[0] == yesNo(true), from: r[1], elected: r[2], busy: busy, paused: time.Duration(ms) * time.Millisecond,
		pinned: strings.Join(r[5:], "")}, true
}

// quiet reports whether its writes wait and none is under way.
func (h *holding) quiet() bool { return h.held && h.busy == 0 }

// moved reports whether it has another primary than the one its writes waited on.
func (h *holding) moved() bool { return !h.held && h.elected != "" && h.elected != h.from }

// holdShard makes writes of a shard of this process wait, or wait longer. args are those of holdVerb; its primary is ""
// before the first answers.
func (c *Console) holdShard(ctx context.Context, args []string) (*holding, error) {
	name, order, from := args[0], args[1], args[3]
	ms, err := strconv.Atoi(args[2])
	if err != nil || ms <= 0 || ms > 60_000 {
		return nil, errUnknownOperation
	}
	x := &execution{c: c, ops: c.ops, ctx: ctx}
	ref, ok := c.shardRef(name)
	if !ok {
		return nil, pgerr.ConsoleError("no such shard: " + name)
	}
	row, ok := Await(ctx, AskShards(c.ops, ref).replies[0])
	switch {
	case !ok:
		return nil, x.silence(ref)
	case row.Static:
		return nil, pgerr.ConsoleError("shard " + name + " does not track a primary").WithDetail("Its only host has the role any: there is no second host to switch to.")
	case from != "" && row.View.Elected != "" && row.View.Elected != from && !c.heldFor(order):
		// This member came to the fleet after the switchover: to hold the new primary would begin another one.
		return &holding{from: from, elected: row.View.Elected}, nil
	}
	if err := alone(x); err != nil { // at each heartbeat: a successor may come meanwhile
		return nil, pgerr.ConsoleError(err.Message).WithDetail(err.Hint) // a member's answer carries no hint
	}
	state, err := c.holdNow(ctx, ref, order, time.Duration(ms)*time.Millisecond)
	if err != nil {
		return nil, err
	}
	h := &holding{held: state.Paused, from: state.From, elected: state.Elected}
	// What the shard's actor answers now comes behind its new view, and what the lanes answer behind the notice of it.
	if row, ok = Await(ctx, AskShards(c.ops, ref).replies[0]); !ok {
		return nil, x.silence(ref)
	}
	if !h.held {
		h.paused = waited(row.Transitions, h.from)
		return h, nil
	}
	x.barrier()
	rows, err := lanes(ctx, c.ops)
	if err != nil {
		return nil, err
	}
	h.busy, h.pinned = leases(rows, name, h.from)
	return h, nil
}

// holdNow gives the order to the shard's actor, unless it was withdrawn, and waits for the answer.
func (c *Console) holdNow(ctx context.Context, ref ShardRef, order string, d time.Duration) (shard.PauseState, error) {
	reply := make(chan shard.PauseState, 1)
	var withdrawn bool
	guard.Locked(&c.mu, func() {
		withdrawn = c.withdrawn(order)
		if !withdrawn {
			c.ops.System().Root.Send(ref.PID, &shard.PauseWrites{ID: order, For: d, Reply: reply})
		}
	})
	if withdrawn {
		return shard.PauseState{}, errWithdrawn
	}
	state, ok := Await(ctx, reply)
	switch {
	case !ok:
		return state, &silentShard{ref.Name}
	case state.Err != nil:
		return state, pgerr.ConsoleError(state.Err.Error())
	}
	guard.Locked(&c.mu, func() { c.held = remember(c.held, order) })
	return state, nil
}

// heldFor reports whether an order has made writes wait here.
func (c *Console) heldFor(order string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.held, order)
}

// leases counts the server connections to a shard's host that clients hold, or on which something still runs that a client has left
// behind. Reads count too: who promotes another host stops this one. pinned names the first few whose clients are pinned.
func leases(rows []lane.Row, name, host string) (n int, pinned string) {
	var names []string
	for i := range rows {
		if spec := rows[i].Spec; spec == nil || spec.Shard == nil || spec.Shard.Name != name || rows[i].Pool.Physical() {
			continue
		}
		for _, b := range rows[i].Backends {
			inUse := b.State == pool.Leased || b.State == pool.Cleaning
			if inUse && b.Host == host {
				n++
				if b.Pins != 0 && len(names) < 3 {
					names = append(names, fmt.Sprintf("%q of database %s on server process %d (%s)", b.ApplicationName, rows[i].Pool.Database, b.PID, b.Pins))
				}
			}
		}
	}
	return n, strings.Join(names, ", ")
}

// waited is how long writes waited in the last switchover from a host, by the shard's own account: from the transition
// that began it to the one that ended it. 0: there was none, or it is not over.
func waited(all []shard.Transition, from string) time.Duration {
	var ended time.Time
	for i := len(all) - 1; i >= 0; i-- {
		switch t := &all[i]; {
		case t.Kind != "switchover":
		case ended.IsZero():
			ended = t.At
		case t.Host == from:
			return ended.Sub(t.At)
		default:
			return 0
		}
	}
	return 0
}
