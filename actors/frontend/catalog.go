package frontend

import (
	"errors"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The catalog has no connection of its own. A session that finds it out of date looks before its request, and others wait for that look;
// one that finds it getting old looks behind its transaction.

const (
	maxCatalog  = 256 << 20 // bytes of the answers to a look
	maxBuiltNow = 32 << 10  // more are analysed on a goroutine, which ends with that
	awaitStep   = 2 * time.Millisecond
)

var errLookGivenUp = errors.New("its session or its server connection ended")

// watch is that of the server that b leads to.
func (r *Route) watch(b *backend.Backend) *watch.Watch {
	if b.Writes {
		return r.Catalog
	}
	return r.Catalog.Standby()
}

// looking is a look under way.
type looking struct {
	*catalog.Look
	watch  *watch.Watch
	ticket watch.Ticket
}

// answered returns the next query. Without one the look is over.
func (l looking) answered(answers []byte) string {
	next, err := l.Answered(answers)
	build := func() { l.watch.Done(l.ticket, l.Build(), l.Cost(), nil) }
	switch {
	case err != nil:
		l.watch.Done(l.ticket, nil, l.Cost(), err)
	case next != "":
	case len(answers) > maxBuiltNow:
		go build()
	default:
		build()
	}
	return next
}

// look begins a look if one is due, and reports whether it has.
func (f *Frontend) look(e errand, then func(*Frontend)) bool {
	w := f.route.watch(f.backend)
	ticket, due := w.Take(f.loop.Now())
	if !due {
		return false
	}
	look, sql := w.Begin()
	l := looking{look, w, ticket}
	var step func(f *Frontend, answers []byte)
	ask := func(sql string) {
		f.ask(&question{errand: e, messages: wire.AppendQuery(nil, sql), limit: maxCatalog, then: step,
			dropped: func() { w.Done(ticket, nil, 0, errLookGivenUp) }})
	}
	step = func(f *Frontend, answers []byte) {
		if sql := l.answered(answers); sql != "" {
			ask(sql)
		} else {
			then(f)
		}
	}
	ask(sql)
	return true
}

// await goes on with a request when the look that is under way has ended, or takes too long.
func (f *Frontend) await() {
	if w, now := f.route.watch(f.backend), f.loop.Now(); w.Known(now) != nil || !w.Awaited(now) {
		if f.phase == phase.Asking && backend.Outmoded(f.backend, w) {
			f.waitAgain()
		} else {
			f.carry()
		}
		return
	}
	f.ask(&question{errand: before})
	f.backend.Wake(awaitStep)
}

// reverified goes on with a request, on this connection if logins still begin as it did.
func (f *Frontend) reverified(answers []byte) {
	if f.verified(f.backend, answers) {
		f.carry()
	} else {
		f.waitAgain()
	}
}

// Woken implements backend.Sleeper.
func (f *Frontend) Woken() {
	if f.asked.on(before) && f.asked.messages == nil {
		f.await()
	} else if f.own.endHold(&f.client, f.backend); f.phase == phase.Active {
		f.proceed()
	}
	f.endTurn()
}

// defines notes what a statement may do to the catalog.
func (c *client) defines(b *backend.Backend, does catalog.Effects) {
	b.Defined, b.MayDefine = b.Defined || does&catalog.Defines != 0, b.MayDefine || does&catalog.MayDefine != 0
	if w := c.route.Catalog; w != nil && (b.Defined || b.MayDefine) {
		backend.CountIn(b, &w.Defining)
	}
}

// inTwoPhases follows DDL through PREPARE TRANSACTION. No tag says which transaction a COMMIT PREPARED ends, so from then on each is suspect.
func (c *client) inTwoPhases(b *backend.Backend, ends backend.EndsSeen) {
	w := c.route.Catalog
	if w == nil {
		return
	}
	if ends&backend.Prepared != 0 && (b.Defined || b.MayDefine || b.Dropped) {
		w.PreparedDDL.Store(true)
	}
	if ends&backend.CommittedPrepared != 0 && w.PreparedDDL.Load() {
		w.Suspect(c.loop.Now())
	}
}

// defined tells the watch of a transaction that is over and may have changed the catalog.
func (c *client) defined(b *backend.Backend) {
	if w := c.route.Catalog; b.Dropped && w != nil {
		w.Dropped.Add(1)
		b.Dropped = !b.Tracker.Idle()
	}
	switch {
	case b.Defined:
		c.route.Catalog.Outdate()
		b.Judged++
	case !b.MayDefine:
		return
	case c.route.Catalog.Suspect(c.loop.Now()):
		b.Judged++
	}
	if b.Tracker.Idle() { // else it may be a later one of the pipeline
		b.Defined, b.MayDefine = false, false
		backend.CountIn(b, nil)
	}
}

// overtaken reports, once, whether another client's DDL has passed since the statements on b were judged: one that has waited for a
// migration's lock fires the trigger that this has made. Its answer may even come before the migration's. A question for all that end
// beside DDL would last as long as an index is built, so those get the cheap reset only.
func (c *client) overtaken(b *backend.Backend) bool {
	w := c.route.Catalog
	if w == nil {
		return false
	}
	if w.Defining.Load() > 0 {
		b.Left |= backend.Unlisted
	}
	judged := b.Judged
	b.Judged = w.Outdatings()
	return b.Judged != judged
}

// knowledge is the catalog by which a client's statements are judged.
type knowledge struct {
	*catalog.Catalog
	trusted bool
}

func (c *client) knowledge(b *backend.Backend) knowledge {
	w := c.route.watch(b)
	if known := w.Known(c.loop.Now()); known != nil {
		return knowledge{known, !c.route.AlwaysIsolate && !b.Defined}
	}
	return knowledge{w.Last(), false}
}

// widen makes r what a statement can do for certain. Of a catalog that is not trusted only what speaks against the statement counts.
func (k knowledge) widen(r catalog.Reach, facts sqltext.Facts) catalog.Reach {
	switch facts.Kind {
	case sqltext.Empty, sqltext.Show, sqltext.Set, sqltext.Begin, sqltext.Commit, sqltext.Rollback: // what a commit runs was reached before
		return catalog.Reach{}
	}
	if !k.trusted {
		r.Add(k.unknown())
	}
	return r
}

// unknown is the reach of code that the catalog may lack.
func (k knowledge) unknown() catalog.Reach {
	return catalog.Reach{Does: catalog.Opaque | catalog.Folds | catalog.Draws, Settings: k.All().Settings}
}

// unread is the reach of a text that is too long to be read.
func (k knowledge) unread() catalog.Reach {
	all := k.All()
	return catalog.Reach{Does: all.Does&^(catalog.ReadsSequences|catalog.Sticks|catalog.SetsComputed) | catalog.Opaque | catalog.Draws, Settings: all.Settings}
}

// doings are what code with these effects may do, in the words of a text.
func doings(of catalog.Effects) (does sqltext.Does) {
	if of&catalog.Sets != 0 {
		does |= sqltext.Sets
	}
	if of&(catalog.Keeps|catalog.Unlistens) != 0 {
		does |= sqltext.Keeps
	}
	if of&(catalog.SetsAny|catalog.Opaque) != 0 {
		does |= sqltext.Hidden | sqltext.Keeps
	}
	if of&(catalog.SetsComputed|catalog.Sticks) != 0 {
		does |= sqltext.Sticks
	}
	return does
}
