package frontend

import (
	"time"

	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/reset"
	"fencepost/actors/frontend/reuse"
	"fencepost/actors/frontend/sequences"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/state"
)

// lease is the session's present use of a server connection. Its memory belongs to the event loop, which uses it again for a later
// grant. A pointer to a lease that has ended may be read until the present callback returns, and not after that.
type lease struct {
	relay.Lease
	sessionsPart
	// featureMemory spares the features an allocation for each transaction. A part is cleared when its feature joins.
	featureMemory struct {
		sequence   sequences.Hold
		standby    standby.Read
		beforeRead standby.BeforeRead
		receipts   receipts.Taker
		reuse      reuse.Parse
	}
}

// sessionsPart is what only the session knows of a lease. It begins as zero.
type sessionsPart struct {
	// number tells this lease from all others on its loop. Messages that may arrive after its end carry it.
	number uint64
	// These are the features that the session itself deals with, for example when the connection is lost. Each is nil unless in force.
	sequence *sequences.Hold
	standby  *standby.Read
	receipts *receipts.Taker
	reuse    *reuse.Parse

	timeout queryTimeout
	silence silence
	// timesTransaction is set while the time since Frontend.txBegan counts as a transaction in the statistics.
	timesTransaction bool
	// pinsAreChecked is set from checkPins until the next request is answered. checkedPins is its last result.
	pinsAreChecked bool
	checkedPins    state.Pins
	// waited is how long the present transaction has waited for the connection.
	waited time.Duration
	// unsentAfterPrelude counts the bytes at the end of backend.PrecededRequest that are back in the client's stash.
	unsentAfterPrelude int
}

// joinFeatures puts in force what the settings and the client's state call for. A feature that every lease of a database needs gets its
// line here. Those that depend on the connection have joined before: see granted and prepare.
func (f *Frontend) joinFeatures() {
	l := f.lease
	if f.attempt.standby.PrecedesRead {
		l.featureMemory.beforeRead.Join(&l.Lease)
	}
	if f.listening != nil {
		f.listening.Join(&l.Lease)
	}
	if f.reset != nil {
		f.reset.Join(&l.Lease)
	}
	if f.responder != nil {
		f.responder.Join(&l.Lease)
	}
	if f.Route.PrepareUnnamed && f.Mode != shared.Session {
		l.reuse = l.featureMemory.reuse.Join(&l.Lease, &f.sessions.reuseLog)
	}
}

// MayReset implements Recruiter.
func (f *Frontend) MayReset() {
	if f.reset == nil {
		f.reset = reset.New(&f.lease.Lease)
	}
}

// UsesSequence implements Recruiter.
func (f *Frontend) UsesSequence(use relay.SequenceUse) { f.sequenceHold().NoteUse(use) }

// sequenceHold returns that feature, which joins at the first call.
func (f *Frontend) sequenceHold() *sequences.Hold {
	l := f.lease
	if l.sequence == nil {
		l.sequence = l.featureMemory.sequence.Join(&l.Lease, &f.sessions.waste)
	}
	return l.sequence
}

// outlastsTransaction reports whether the lease may go on when the present transaction is over.
func (l *lease) outlastsTransaction() bool {
	return l.Session.KeepsConnection() || l.sequence.IsWanted() || l.AwaitsBindOfLongUnnamed()
}

// giveBack ends the lease and returns the connection to the lane.
func (f *Frontend) giveBack(condition pool.Condition) {
	b := f.lease.Backend
	f.LogStep(b, "client returned its server connection")
	if condition == pool.Clean && b.Listens() {
		condition = pool.Dirty
	}
	f.lease.BeforeCheckin()
	f.endLease()
	f.session.Names.Released(b.ID())
	f.checkin.Backend = b
	f.checkin.Condition = condition
	f.checkin.ForLogin = f.startup != nil
	f.lane.Send(f.Root, &f.checkin)
}

func (f *Frontend) endLease() {
	l := f.lease
	f.lease = nil
	l.Release()
	if f.reset != nil && !f.reset.IsNeeded() {
		f.reset = nil
	}
	f.sessions.spares.keepLease(l)
}
