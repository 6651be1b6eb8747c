package frontend

import (
	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file takes a read to a standby and back. Package standby decides which reads those are. For
// reads = "fresh", the barrier is the actor that waits until a standby has every commit that the client could know of.
//
//	request --survey--> barrier --Released--> lane --Granted--> standby --> answer
//	   |                   |                    |                  |
//	   +-------------------+--------------------+------------------+--(a reason)--> primary

func (f *Frontend) readsMayUseStandbys() bool { return standby.MayUseStandbys(&f.Client, &f.session) }

// planner needs an attempt.
func (f *Frontend) planner() *standby.Planner {
	return &standby.Planner{Client: &f.Client, Session: &f.session, Recent: &f.sessions.standbyReads, Plan: &f.attempt.standby, Listens: f.listening != nil, Resets: f.reset != nil}
}

// tryStandby reports whether the stashed request is on its way to a standby. Its checkout is already filled in for the primary.
func (f *Frontend) tryStandby() bool {
	a := f.attempt
	switch {
	case !f.planner().Choose(f.stashedRequest()):
		return false
	case f.Reading == reads.Lagging:
		a.Clearance = &catchup.Unproved
		a.Target = lane.Standby
		f.lane.Send(f.Root, &a.Checkout)
	default:
		f.planner().AskBarrier(f.req, "")
	}
	return true
}

// standbyChosen goes on with a read that has been to the barrier, or to a standby's pool in vain. If why is 0, the barrier has named
// standbys for it. Otherwise it goes to the primary.
func (f *Frontend) standbyChosen(req uint64, why reads.Reason) {
	if f.awaitsBarrier() && req == f.req {
		f.releasedInTransaction(why)
		return
	}
	if f.phase != phase.Waiting || req != f.req {
		return
	}
	a, now := f.attempt, f.Now()
	if a.Redirected {
		a.OrStandby = a.OrStandby && why != reads.Serializable
		f.waitForPrimary()
		return
	}
	if comesFromBarrier := a.Clearance == nil; comesFromBarrier {
		f.planner().NoteBarrier(now.Sub(a.Enqueued), why)
	}
	if why == 0 {
		a.Clearance = &a.standby.Clearance
		a.Target = lane.Standby
		a.Enqueued = now
	} else {
		f.Stats.Reads.Stays(why)
		a.Clearance = nil
		a.Target = f.Target
	}
	f.lane.Send(f.Root, &a.Checkout)
}

// standbyDeclined takes the lane's word that it has no fitting connection to a standby.
func (f *Frontend) standbyDeclined(m *lane.Declined) {
	if m.Moved != "" { // the standby's address leads to another server than the barrier has asked
		f.Root.Send(f.Deps.Barrier, &barrier.Moved{Shard: f.Route.Spec.Shard, Host: m.Moved})
	}
	f.standbyChosen(m.Req, m.Why)
}

// beginStandbyRead is called when the lane has granted a standby's connection. It reports false if the request has gone on without it.
func (f *Frontend) beginStandbyRead() bool {
	a, l := f.attempt, f.lease
	if a.Redirected && !f.acceptRedirection() {
		return false
	}
	l.standby = l.featureMemory.standby.Join(&l.Lease, f.planner(), &a.Checkout)
	l.AdoptConnection(!l.standby.IsTransaction || l.standby.IsJudged())
	l.Backend.StandIn(f)
	if why := l.standby.WhyUnfit(a.Clearance); why != 0 {
		f.giveBack(pool.Clean)
		f.standbyChosen(f.req, why)
		return false
	}
	f.session.Greeting = nil
	return true
}

// admitToStandby reports whether the standby gets the request that p begins with now. Otherwise the request waits, or the transaction
// has left the standby. In both cases the caller must stash p.
func (f *Frontend) admitToStandby(p []byte) bool {
	l := f.lease
	admission, why := l.standby.Admit(p)
	switch admission {
	case standby.ForPrimary:
		f.fallBack(why, l.ConditionWithoutInspection())
	case standby.Unproved: // The session stays in phase Active.
		f.req++
		f.requested = f.Now()
		f.planner().AskBarrier(f.req, l.Backend.Host())
	}
	return admission == standby.Admitted
}

// awaitsBarrier reports whether a request inside a transaction waits there.
func (f *Frontend) awaitsBarrier() bool {
	return f.lease != nil && f.lease.standby != nil && f.lease.standby.AwaitsBarrier
}

// releasedInTransaction takes the barrier's answer for that request.
func (f *Frontend) releasedInTransaction(why reads.Reason) {
	l := f.lease
	f.Stats.Reads.Wait.Observe(f.Now().Sub(f.requested))
	if why := l.standby.Released(why); why != 0 {
		f.fallBack(why, l.ConditionWithoutInspection())
		return
	}
	f.stashPending = true
}

// canFallBack reports whether the lease is of a standby from which the primary can take over without the client noticing.
func (f *Frontend) canFallBack() bool {
	return f.lease.standby != nil && f.lease.standby.CanFallBack(f.isBetweenRequests())
}

// canLeaveStandbyNow is canFallBack for a session in any phase that has a lease.
func (f *Frontend) canLeaveStandbyNow() bool {
	return f.phase == phase.Active && !f.terminated && f.canFallBack()
}

// fallBack gives the standby's connection back, and has the primary serve the client. A transaction of which the client has had
// an answer moves there (move.go).
func (f *Frontend) fallBack(why reads.Reason, condition pool.Condition) {
	read := f.lease.standby
	if isCountedAsWhole := read.HasAnswered && !read.IsJudged(); !isCountedAsWhole {
		f.Stats.Reads.Stays(why)
	}
	f.retry(leftStandby, condition)
}

// SendsUnplanned implements Recruiter.
func (f *Frontend) SendsUnplanned(m request.Message, facts sqltext.Facts) {
	l := f.lease
	if l.standby == nil {
		standby.CountUnplanned(&l.Lease, m, facts)
	}
	l.WhyUnplanned = 0
}

// readFollowsUnsyncedParse reports whether p is a read that could go to a standby, although the client holds a connection to the
// primary. That happens with drivers that send Parse and Flush, and bind the statement when they have the answer.
func (f *Frontend) readFollowsUnsyncedParse(p []byte) bool {
	if !f.readsMayUseStandbys() || f.loss != nil || !f.scanner.AtBoundary() {
		return false
	}
	// A Bind may wait for a Parse of Fencepost's own. If a standby has failed it, it would go back and forth for ever.
	if !f.lease.hasOnlyPrepared() || f.attempt.isRetry {
		return false
	}
	// asyncpg without its cache parses a statement twice, and decodes the rows by the first description. Only the locks of this
	// connection's open transaction keep that description true.
	sent, _ := f.lease.Journal.Request()
	if request.CountParses(sent)+request.CountParses(p) > 1 {
		return false
	}
	return f.planner().WouldSeekStandby(&f.lease.Lease, p)
}

// hasOnlyPrepared reports whether the client has had the primary do nothing but prepare statements, has all answers, and would give
// the connection back at a Sync.
func (l *lease) hasOnlyPrepared() bool {
	b, server := l.Backend, l.Server
	awaitsOnlySync := server.NeedsSync() && server.Answered() && !server.Skipping()
	if !awaitsOnlySync || !b.AtBoundary() || l.InTransaction() {
		return false
	}
	if l.standby != nil || l.outlastsTransaction() || l.Session.Changes != nil {
		return false
	}
	sent, kept := l.Journal.Request()
	return kept && len(sent) > 0 && request.OnlyPrepares(sent)
}

var syncAlone = wire.AppendSync(nil)

// syncBeforeRead ends the lease with a Sync of Fencepost's own, so that the stashed read gets a checkout of its own.
func (f *Frontend) syncBeforeRead() {
	f.ask(relay.OwnMessages(relay.NothingAtStake, syncAlone), func(f *Frontend, _ []byte) { f.resume() })
}

// whyStandbyDiffers says why the lease's standby could give a read another result than the primary, or returns 0.
func (f *Frontend) whyStandbyDiffers() reads.Reason {
	ofPrimary, ofStandby := f.attempt.PrimarySurroundings, &f.lease.Backend.Login().Origin.Surroundings
	switch {
	case ofPrimary == nil:
	case ofStandby.HasOtherDefaults(ofPrimary):
		return reads.Defaults
	case ofStandby.HasOtherCollations(ofPrimary):
		return reads.Collations
	case ofStandby.HasOtherClock(ofPrimary):
		return reads.Clock
	}
	return f.lease.standby.WhyCustomDefaultsDiffer()
}

// leaveStandby sends a read to the primary before anything of it has gone to the standby.
func (f *Frontend) leaveStandby(why reads.Reason) {
	if f.phase == phase.Asking {
		f.fallBack(why, pool.Clean)
		return
	}
	f.giveBack(pool.Clean)
	f.standbyChosen(f.req, why)
}
