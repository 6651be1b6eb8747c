package frontend

import (
	"slices"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A read of a client that is between transactions may take a detour over a standby (docs/decisions/0060-detours.md):
//
//	request --survey--> barrier --Released--> lane --Granted--> standby --> answer
//	   |                   |                    |                  |
//	   +-------------------+--------------------+------------------+--(a reason)--> primary

// detour is what a ticket needs for that. It is made for the ticket's first read, and used again.
type detour struct {
	barrier.Await
	survey survey
}

// diverting is what the sessions of a loop share for their reads.
type diverting struct {
	chooser catalog.Chooser
	beside  int // see lane.Checkout
	// What the barrier has said without a wait holds for a moment, so that reads on other loops need not go there.
	rests map[*barrier.Spec]pause
	text  []byte // memory
}

type pause struct {
	until time.Time
	why   reads.Reason
}

const (
	restFor = 5 * time.Millisecond
	// maxDiverted bounds a request that is kept for the primary while a standby has it.
	maxDiverted = 1 << 20
)

// diverts reports whether the client's reads may go to standbys.
func (c *client) diverts(o *own) bool {
	return c.reading != reads.Primary && c.target == lane.ReadWrite && !o.session
}

// divert reports whether the request in the stash is on its way to a standby. Its ticket is filled in for the primary.
func (f *Frontend) divert() bool {
	co := f.checkout
	s := f.own.survey(f.conn.Stashed(), co, &f.diverting.text)
	if !f.tries(&f.own, &s, f.listening != nil) {
		return false
	}
	if co.detour == nil {
		co.detour = new(detour)
	}
	d := co.detour
	if d.survey, d.survey.statement = s, (statement{}); f.reading == reads.Lagging {
		co.Pass, co.Target = &catchup.Unproved, lane.Standby
		f.root.Send(f.lane, &co.Checkout)
		return true
	}
	d.Req, d.From, d.Spec, d.Beside = f.req, f.self, f.route.Barrier, f.diverting.beside*len(f.deps.Lanes)
	f.root.Send(f.deps.Barrier, &d.Await)
	return true
}

// tries reports whether a request is a read for which a standby is sought. It counts one that stays.
func (c *client) tries(o *own, s *survey, listens bool) bool {
	if !s.read || s.block && c.mode == Statement {
		return false
	}
	why := c.judge(o, s)
	if why == 0 && listens {
		why = reads.Pinned
	}
	if why != 0 {
		c.stats.Reads.Stays(why)
	}
	return why == 0
}

// judge says why a read stays on the primary, as far as that is known before the barrier; 0 if it need not.
func (c *client) judge(o *own, s *survey) reads.Reason {
	v, now := c.route.Spec.Shard.View(), c.loop.Now()
	level, _ := o.Settings.Value("default_transaction_isolation")
	switch {
	case v.Static || len(v.Standbys) == 0:
		return reads.NoStandby
	case s.against != 0:
		return s.against
	case o.way != nil:
		return reads.Pinned
	case level == "serializable", s.isolation == sqltext.Serializable:
		return reads.Serializable
	case !s.block:
		if why := c.verdict(o, s.statement, v.Elected != ""); why != 0 {
			return why
		}
	}
	if c.reading == reads.Lagging {
		return 0
	}
	if rest, found := c.diverting.rests[c.route.Barrier]; found && now.Before(rest.until) {
		return rest.why
	}
	return barrier.Against(v)
}

// verdict is that of the primary's catalog. Only a lease of the primary looks at it, so when a look is due, the read is its occasion.
func (c *client) verdict(o *own, s statement, primary bool) reads.Reason {
	w, ch, now := c.route.Catalog, &c.diverting.chooser, c.loop.Now()
	known := w.ForReads(now)
	if known == nil && !primary { // nor can anybody change it
		known = w.Last()
	}
	var stays catalog.Reason
	if s.text != nil {
		stays = ch.Choose(known, s.text)
	} else {
		stays = prepared.Choose(o.names, ch, known, s.name)
	}
	if stays == catalog.Anywhere && primary && w.Due(now) {
		return reads.Looking
	}
	return reads.ByText(stays)
}

// released goes on with a read that has been to the barrier, or to the lane in vain.
func (f *Frontend) released(req uint64, why reads.Reason) {
	if f.phase != phase.Waiting || req != f.req {
		return
	}
	co, now := f.checkout, f.loop.Now()
	if co.Pass == nil {
		waited := now.Sub(co.Enqueued)
		if f.stats.Reads.Wait.Observe(waited); why != 0 && waited < co.detour.Spec.Wait/2 {
			remember(&f.diverting.rests, co.detour.Spec, pause{now.Add(restFor), why})
		}
	}
	if why == 0 {
		co.Pass, co.Target, co.Enqueued = &co.detour.Pass, lane.Standby, now
	} else {
		f.stats.Reads.Stays(why)
		co.Pass, co.Target = nil, f.target
	}
	f.root.Send(f.lane, &co.Checkout)
}

// declined tells the barrier if a standby's address has moved.
func (c *client) declined(m *lane.Declined) {
	if m.Moved != "" {
		c.root.Send(c.deps.Barrier, &barrier.Moved{Shard: c.route.Spec.Shard, Host: m.Moved})
	}
}

// beginDetour notes that a standby serves the ticket's read. It reports false if it must not: what a client begins with is for the primary to say.
func (o *own) beginDetour(c *client, b *backend.Backend, co *ticket) bool {
	c.diverting.beside = co.Beside
	b.Diverted, b.Detour.Block, b.Detour.Ran, b.Journal.Least = true, co.detour.survey.block, !co.detour.survey.bare, maxDiverted
	if hello := o.hello; hello != nil {
		began := b.Began
		if began.Reports = began.Reports.As(hello.pool.Began.Reports, backend.ReadOnly); began != hello.pool.Began {
			return false
		}
	}
	if b.Login().Triggered.Pins {
		return false
	}
	o.hello = nil
	return true
}

// endDetour takes back what a standby has reported because it has reloaded its own settings. The client would write with them on the primary.
func (o *own) endDetour(c *client, b *backend.Backend) {
	if was := o.Told; !b.Detour.Changes && o.Params != b.Detour.Params {
		o.Params = b.Detour.Params
		c.conn.Write(c.deps.Names.Tell(was, o.Told))
	}
}

// passes notes that bytes of a standby's answer leave for the client.
func (c *client) passes(b *backend.Backend) {
	d := &b.Detour
	if !d.Answered {
		c.stats.Reads.Standby++
	}
	d.Answered, d.Wary = true, d.Wary && !d.Ran
}

// retractable reports whether the primary can take over without the client noticing.
func retractable(b *backend.Backend, client *wire.Scanner) bool {
	_, kept := b.Journal.Request()
	if d := &b.Detour; d.Answered && b.Tracker.Status() != wire.TxOpen || !d.Wary {
		return false
	}
	return b.Tracker.AtRest() && client.AtBoundary() || kept && !b.Journal.Forwarded
}

// fallBack gives a standby's connection back, and has the primary serve the client. Of a block it has had the BEGIN at most, or nothing is left to
// run in it; that BEGIN is sent again.
func (f *Frontend) fallBack(why reads.Reason, c pool.Condition) {
	b, co := f.backend, f.checkout
	d, cancelled := b.Detour, false
	if f.phase == phase.Active && !(b.Tracker.AtRest() && f.scanner.AtBoundary()) {
		sent, _ := b.Journal.Request()
		cancelled = b.Journal.Cancelled
		b.Statements.Drop() // the client's names are as before its unanswered messages
		f.remember(&f.own, b)
		f.rewind(sent)
		f.own.way = nil
	}
	f.giveBack(c)
	if !d.Answered {
		f.stats.Reads.Stays(why)
	}
	switch {
	case !d.Answered && cancelled:
		f.refuse(pgerr.Canceled())
	case !d.Answered:
		f.checkOut(f.route.waitUntil(f.loop.Now()))
	default:
		r := &failover{client: &f.client, why: "Its standby could not go on with it.", outcome: replay.RolledBack, recorded: true}
		if f.failover = r; cancelled {
			f.failBlock(pgerr.Canceled())
			return
		}
		r.history, r.begin = new(replay.History), begins[co.detour.survey.isolation]
		f.failBlock(r.outcome.Tell(r.why))
	}
}

var syncAlone = wire.AppendSync(nil)

var begins = [...][]byte{
	sqltext.DefaultIsolation: wire.AppendQuery(nil, "BEGIN READ ONLY"),
	sqltext.ReadCommitted:    wire.AppendQuery(nil, "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY"),
	sqltext.RepeatableRead:   wire.AppendQuery(nil, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"),
}

// remember keeps the shape of a read from standbys if b has refused it. The statement of a Bind may not have been sent yet.
func (c *client) remember(o *own, b *backend.Backend) {
	if !b.Detour.Repeats || b.Detour.Block {
		return
	}
	sent, _ := b.Journal.Request()
	s := o.survey(slices.Concat(sent, c.conn.Stashed()), nil, &c.diverting.text)
	if s.text == nil && s.read {
		s.text = o.names.Known(s.name)
	}
	c.diverting.chooser.Refuse(c.route.Catalog.Last(), s.text)
}

// onlyPrepared reports whether a client that may divert p has had its server do nothing but prepare since the last Sync, and has all answers. Drivers
// that describe a statement with a Flush bind it in the same lease. A Sync of ours ends that, so that the read can be routed.
func (o *own) onlyPrepared(c *client, b *backend.Backend, p []byte, listens bool) bool {
	t := &b.Tracker
	sent, kept := b.Journal.Request()
	if b.Diverted || !t.NeedsSync() || !t.Answered() || t.Skipping() || t.Status() != wire.TxIdle || !kept || !b.AtBoundary() ||
		o.stays() || o.changes != nil || b.Hold.Wanted {
		return false
	}
	for m := range wire.Messages(sent) {
		if m.Type != wire.MsgParse && m.Type != wire.MsgDescribe && m.Type != wire.MsgClose && m.Type != wire.MsgFlush {
			return false
		}
	}
	s := o.survey(p, nil, &c.diverting.text)
	return c.tries(o, &s, listens)
}
