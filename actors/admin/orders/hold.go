package orders

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/cluster/fleetorders"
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
	held := "no"
	if h.held {
		held = "yes"
	}
	row := []string{held, h.from, h.elected, strconv.Itoa(h.busy), strconv.FormatInt(h.paused.Milliseconds(), 10)}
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
	return holding{held: r[0] == "yes", from: r[1], elected: r[2], busy: busy, paused: time.Duration(ms) * time.Millisecond,
		pinned: strings.Join(r[5:], "")}, true
}

// quiet reports whether its writes wait and none is under way.
func (h *holding) quiet() bool { return h.held && h.busy == 0 }

// moved reports whether it has another primary than the one its writes waited on.
func (h *holding) moved() bool { return !h.held && h.elected != "" && h.elected != h.from }

// holdShard makes writes of a shard of this process wait, or wait longer. args are those of pauseWritesVerb; its primary is ""
// before the first answers.
func (o *Orders) holdShard(ctx context.Context, args []string) (*holding, error) {
	name, order, from := args[0], args[1], args[3]
	ms, err := strconv.Atoi(args[2])
	if err != nil || ms <= 0 || ms > 60_000 {
		return nil, ErrUnknownOperation
	}
	x := o.NewCommand(ctx, nil, "")
	ref, ok := o.findShardByAnyName(name)
	if !ok {
		return nil, pgerr.ConsoleError("no such shard: " + name)
	}
	row, ok := ask.FetchShardRow(ctx, o.ops, ref)
	hasOtherPrimary := from != "" && row.View.Elected != "" && row.View.Elected != from
	switch {
	case !ok:
		return nil, x.shardNoReplyError(ref)
	case row.Static:
		return nil, pgerr.ConsoleError("shard " + name + " does not track a primary").WithDetail("Its only host has the role any: there is no second host to switch to.")
	case hasOtherPrimary && !o.heldFor(order, ref):
		// This member came to the fleet after the switchover: to hold the new primary would begin another one.
		return &holding{from: from, elected: row.View.Elected}, nil
	}
	if err := x.checkPauseReachesPeers(); err != nil { // at each heartbeat: a successor may come meanwhile
		return nil, pgerr.ConsoleError(err.Message).WithDetail(err.Hint) // a member's answer carries no hint
	}
	state, err := o.holdNow(ctx, ref, order, from, time.Duration(ms)*time.Millisecond)
	if err != nil {
		return nil, err
	}
	if state.Paused {
		o.recordOrder(fleetorders.Order{ID: order, Kind: fleetorders.Switchover, DatabaseOrShard: name, OldPrimary: state.From})
		o.enforceFleetOrders() // A reload may have replaced the shard just now.
	}
	h := &holding{held: state.Paused, from: state.From, elected: state.Elected}
	// What the shard's actor answers now comes behind its new view, and what the lanes answer behind the notice of it.
	if row, ok = ask.FetchShardRow(ctx, o.ops, ref); !ok {
		return nil, x.shardNoReplyError(ref)
	}
	if !h.held {
		h.paused = waited(row.Transitions, h.from)
		return h, nil
	}
	x.flushLoopQueues()
	h.busy, h.pinned, err = x.drainHost(order, ref, h.from, slices.Contains(args[4:], forceVerb))
	return h, err
}

// holdNow gives the order to the shard's actor, unless it was withdrawn, and waits for the answer.
func (o *Orders) holdNow(ctx context.Context, ref ask.ShardRef, order, from string, d time.Duration) (shard.PauseState, error) {
	reply := make(chan shard.PauseState, 1)
	var withdrawn bool
	guard.WithLock(&o.mu, func() {
		withdrawn = o.hasOrderEnded(order)
		if !withdrawn {
			o.ops.System().Root.Send(ref.PID, &shard.PauseWrites{ID: order, From: from, For: d, Reply: reply})
		}
	})
	if withdrawn {
		return shard.PauseState{}, errOrderWithdrawn
	}
	state, ok := ask.AwaitReply(ctx, reply)
	switch {
	case !ok:
		return state, &ask.ShardTimeoutError{Name: ref.Name}
	case state.Err != nil:
		return state, pgerr.ConsoleError(state.Err.Error())
	}
	guard.WithLock(&o.mu, func() { o.appliedSwitchovers = appendBounded(o.appliedSwitchovers, switchoverKey(order, ref)) })
	return state, nil
}

// heldFor reports whether an order has made writes wait here.
func (o *Orders) heldFor(order string, ref ask.ShardRef) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Contains(o.appliedSwitchovers, switchoverKey(order, ref))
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

// pauseWrites makes writes of a shard wait here, for the milliseconds it is told, and answers how far that has come.
func (o *Orders) pauseWrites(ctx context.Context, args []string) ([][]string, error) {
	h, err := o.holdShard(ctx, args)
	if err != nil {
		return nil, err
	}
	return [][]string{h.row()}, nil
}

// release lets them go on.
func (o *Orders) release(name, order string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.withdrawOrder(fleetorders.Switchover, order)
	if ref, ok := o.findShardByAnyName(name); ok {
		o.ops.System().Root.Send(ref.PID, &shard.ResumeWrites{ID: order})
	}
}

// HasPausedWrites reports whether an answer of HandleMemberRequest says that a switchover makes writes wait here.
func HasPausedWrites(verb string, rows [][]string) bool {
	h, ok := readHolding(rows)
	return ok && verb == pauseWritesVerb && h.held
}
