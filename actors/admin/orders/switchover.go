package orders

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// The heartbeat of a SWITCHOVER. Each one makes writes wait for holdFor from when it arrives: if this process dies, or is
// cut off, they go on by themselves.
const (
	holdFor    = cluster.PauseLease
	heartbeat  = 500 * time.Millisecond
	firstBeats = 50 * time.Millisecond // while running transactions end: writes wait, and the operator has not begun yet
	beatLimit  = 1500 * time.Millisecond
)

// MaxSwitchoverLimit is the longest time that SWITCHOVER accepts.
const MaxSwitchoverLimit = time.Hour

// PausedEverywhere is part of the notice by which SWITCHOVER asks for the promotion.
const PausedEverywhere = " are paused at every member"

// switching is one SWITCHOVER.
type switching struct {
	x        *Command
	shard    string
	order    string
	from     string   // the primary that writes wait on
	without  []string // members that need not take part
	isForced bool
	ready    bool // every member has come to rest: said to the client
}

// Switchover is what an operator asks for with SWITCHOVER.
type Switchover struct {
	Shard    string
	Limit    time.Duration // for the whole command
	Without  []string      // members that need not take part
	IsForced bool          // WITH FORCE
}

// Switched is how a switchover went at one member.
type Switched struct {
	Member   string // "" without a fleet
	From, To string
	// Paused is how long writes waited. It is 0 if the member came later, or saw the new primary before it got the order.
	Paused time.Duration
}

// Switchover makes writes wait at every member until another host is the primary, which somebody else sees to.
func (x *Command) Switchover(s Switchover) ([]Switched, error) {
	w := &switching{x: x, shard: s.Shard, order: rand.Text(), without: s.Without, isForced: s.IsForced}
	r, err := x.fetchRoster()
	if err := firstError(err, r.checkWithoutNames(s.Without), r.checkNoneMissing(s.Without)); err != nil {
		return nil, withStateDetail(err, "Nothing was changed: writes go on.")
	}
	answers, err := w.run(time.Now().Add(s.Limit))
	if err != nil {
		return nil, w.abort(err)
	}
	var all []Switched
	for _, a := range answers {
		h, _ := readHolding(a.Rows)
		all = append(all, Switched{Member: a.Member, From: h.from, To: h.elected, Paused: h.paused})
	}
	x.orders.log.Info().Str("shard", w.shard).Str("from", w.from).Msg("switchover: writes resume at the new primary")
	return all, nil
}

// run makes writes wait until every member has another primary, and returns the last answers.
func (w *switching) run(deadline time.Time) ([]cluster.Answer, error) {
	for {
		began := time.Now()
		answers, err := w.x.runOnAllMembers(beatLimit, pauseWritesVerb, w.holdArguments()...)
		if err != nil {
			return nil, err
		}
		r, err := w.x.fetchRoster() // behind the answers: a member that was not asked because it is not heard is missed now
		if err := firstError(err, r.checkNoneMissing(w.without)); err != nil {
			return nil, err
		}
		quiet, moved, err := w.read(answers)
		whole := r.firstUnaskedMember(answers) == "" // who has come meanwhile is asked next time
		switch {
		case err != nil:
			return nil, err
		case !whole:
		case moved:
			return answers, nil
		case quiet && !w.ready:
			w.ready = true
			w.x.orders.log.Info().Str("shard", w.shard).Str("from", w.from).Msg("switchover: writes are paused: switch over now")
			w.x.notice("writes of shard " + w.shard + PausedEverywhere + w.except() + ": switch over from " + w.from + " now")
			w.x.caller.Flush()
		}
		beat := heartbeat
		if !w.ready {
			beat = firstBeats
		}
		next := began.Add(beat)
		if next.After(deadline) {
			return nil, w.late(answers)
		}
		select {
		case <-w.x.ctx.Done():
			return nil, context.Cause(w.x.ctx)
		case <-time.After(time.Until(next)):
		}
		if w.x.caller.HasDisconnected() {
			return nil, errClientGone
		}
	}
}

func (w *switching) holdArguments() []string {
	args := []string{w.shard, w.order, strconv.Itoa(int(holdFor / time.Millisecond)), w.from}
	// The first round shows whether the members agree on the primary. No session should end before that.
	if w.isForced && w.from != "" {
		args = append(args, forceVerb)
	}
	return args
}

// except names the members that take no part.
func (w *switching) except() string {
	if len(w.without) == 0 {
		return ""
	}
	return " but " + strings.Join(w.without, ", ")
}

// read finds what is doubtful in the members' answers; else whether all are at rest, or all have one other primary.
func (w *switching) read(answers []cluster.Answer) (quiet, moved bool, err error) {
	quiet, moved = true, true
	to := ""
	for _, a := range answers {
		h, ok := readHolding(a.Rows)
		switch {
		case a.Err != "":
			return false, false, w.doubt(a, a.Err)
		case !ok:
			return false, false, w.doubt(a, "its answer is unreadable")
		case w.from == "":
			w.from = h.from
		}
		if h.from != w.from {
			return false, false, w.doubt(a, fmt.Sprintf("its primary is %s, but other members use %s", h.from, w.from))
		}
		if !h.held && !h.moved() {
			return false, false, w.doubt(a, "its writes were no longer paused")
		}
		quiet = quiet && h.quiet() // who has another primary already needs nobody to switch over: it would make a second one
		if !h.moved() {
			moved = false
			continue
		}
		if to == "" {
			to = h.elected
		}
		moved = moved && h.elected == to
	}
	return quiet, moved, nil
}

func (w *switching) doubt(a cluster.Answer, why string) error {
	who := "this process"
	if a.Member != "" {
		who = "member " + a.Member
	}
	return pgerr.ConsoleError(who + ": " + why)
}

// late is the error when the time is over: who is not where it should be.
func (w *switching) late(answers []cluster.Answer) error {
	var lines []string
	var hint string
	why := "no other primary was elected in time"
	for _, a := range answers {
		h, _ := readHolding(a.Rows)
		state := fmt.Sprintf("no primary other than %s is known", h.from)
		switch {
		case h.moved():
			state = h.elected + " is the primary"
		case !w.ready && h.busy > 0:
			why, state = "transactions did not end in time", fmt.Sprintf("%d server connections to %s are still in use", h.busy, h.from)
			if h.pinned != "" {
				state += "; pinned clients: " + h.pinned
			}
			if h.pinned != "" && !w.isForced {
				hint = forceHint
			}
		}
		lines = append(lines, memberLine(a, state))
	}
	return pgerr.ConsoleError(why).WithDetail(strings.Join(lines, "\n")).WithHint(hint)
}

// abort lets writes go on everywhere. A member that does not hear of it lets them go on when holdFor is over.
func (w *switching) abort(err error) error {
	// Here at once, whatever the fleet's actor does.
	w.x.orders.release(w.shard, w.order)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.x.ctx), holdFor)
	defer cancel()
	_, _ = w.x.orders.runOnAllMembers(ctx, holdFor, resumeWritesVerb, w.shard, w.order)
	e := ask.ToClientError(err)
	w.x.orders.log.Warn().Str("shard", w.shard).Str("from", w.from).Str("reason", ask.ErrorAsOneLine(e)).Msg("switchover: given up, writes resume")
	given := pgerr.ConsoleError("SWITCHOVER of shard " + w.shard + " was aborted, writes resume")
	hint := e.Hint
	if holdHint := w.holdHint(ctx); holdHint != "" {
		given, hint = pgerr.ConsoleError("SWITCHOVER of shard "+w.shard+" was aborted, but writes still wait"), holdHint
	}
	if e.Code != given.Code { // a cancel, the end of the process
		return e.WithDetail(given.Message)
	}
	return given.WithDetail(strings.TrimSuffix(e.Message+"\n"+e.Detail, "\n")).WithHint(hint)
}

// holdHint returns the shard's hint if the election keeps writes from a promoted server, and otherwise "". That happens if the operator
// has left the old primary running.
func (w *switching) holdHint(ctx context.Context) string {
	ref, ok := w.x.orders.findShardByAnyName(w.shard)
	if !ok {
		return ""
	}
	row, ok := ask.FetchShardRow(ctx, w.x.orders.ops, ref)
	if !ok || row.Held.Candidate == "" {
		return ""
	}
	return row.View.Hint
}
