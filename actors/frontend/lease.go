package frontend

import (
	"time"

	"fencepost/actors/frontend/autoprepare"
	"fencepost/actors/frontend/lastvalwait"
	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/resetrewrite"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// lease is the session's current use of a server connection. Its memory belongs to the event loop, which reuses it for a later grant. A
// pointer to a lease that has ended may be read only until the current callback returns.
type lease struct {
	relay.Lease
	leaseState
	// featureStorage is memory for the features, so that they do not allocate for each transaction. Each field is reset when its feature
	// joins the lease.
	featureStorage struct {
		sequence   lastvalwait.BackendHold
		standby    standby.RoutedRead
		beforeRead standby.ReadAfterResetDelay
		receipts   receipts.Collector
		reuse      autoprepare.ParseTracker
	}
	// guardWait and guardQuery are memory for awaitGuard, for the same reason.
	guardWait  runningInternalQuery
	guardQuery relay.InternalQuery
}

// leaseState is the part of a lease that package relay does not see. It is zeroed for each new lease.
type leaseState struct {
	// number is unique among the leases of an event loop. Messages that may arrive after the lease has ended carry this number.
	number uint64
	// otherLane is lane.Granted.Lane. See leaseLane.
	otherLane *eventloop.ActorAddress
	// These are the features that the Frontend calls directly, for example when the connection is lost. Each is nil unless it has joined
	// the lease.
	sequenceHold *lastvalwait.BackendHold
	standbyRead  *standby.RoutedRead
	receipts     *receipts.Collector
	autoPrepare  *autoprepare.ParseTracker

	timeout     queryTimeout
	clientStall clientStall
	// reconnectedAt is lane.Granted.ReconnectedAt.
	reconnectedAt monotime.Time
	// isTimingTransaction is set while the time since Frontend.txBegan counts as a transaction in the statistics.
	isTimingTransaction bool
	// pinsAreChecked is set by checkPins, and cleared when the next request is answered. checkedPins is the latest result of checkPins.
	pinsAreChecked bool
	checkedPins    state.Pins
	// checkoutWait is how long the present transaction has waited for the connection. It is 0 in session mode, and for all but the first
	// transaction of the lease.
	checkoutWait time.Duration
	// unsentAfterPrelude counts the bytes at the end of Backend.RequestAfterPrelude that could not be sent yet, and are back in the
	// client's stash. A retry must not put them there a second time.
	unsentAfterPrelude int
}

// joinFeatures adds the features to the lease that the settings and the client's state call for. A new feature that every lease of a
// database needs belongs here. Features that depend on the connection have joined earlier, in granted and setUpLease.
func (f *Frontend) joinFeatures() {
	l := f.lease
	if f.attempt.standbyPlan.IsResetBeforeRead {
		l.featureStorage.beforeRead.JoinLease(&l.Lease)
	}
	if f.listening != nil {
		f.listening.JoinLease(&l.Lease)
	}
	if f.reset != nil {
		f.reset.JoinLease(&l.Lease)
	}
	if f.responder != nil {
		f.responder.JoinLease(&l.Lease)
	}
	if f.Route.PrepareUnnamed && f.Mode != shared.SessionMode {
		l.autoPrepare = l.featureStorage.reuse.JoinLease(&l.Lease, &f.sessions.reuseLog)
	}
}

// OnPossibleSettingReset adds the feature of package resetrewrite, before SQL that may reset a setting of the client's startup packet. It
// implements relay.FeatureActivator.
func (f *Frontend) OnPossibleSettingReset() {
	if f.reset == nil {
		f.reset = resetrewrite.New(&f.lease.Lease)
	}
}

// OnSequenceUse implements relay.FeatureActivator.
func (f *Frontend) OnSequenceUse(use relay.SequenceUse) { f.sequenceHold().NoteSequenceUse(use) }

// sequenceHold returns the feature that keeps the server connection after a call of nextval(), for lastval_wait. The first call adds it to
// the lease.
func (f *Frontend) sequenceHold() *lastvalwait.BackendHold {
	l := f.lease
	if l.sequenceHold == nil {
		l.sequenceHold = l.featureStorage.sequence.JoinLease(&l.Lease, &f.sessions.waste)
	}
	return l.sequenceHold
}

// continuesAfterTransaction reports whether the lease may go on when the present transaction is over.
func (l *lease) continuesAfterTransaction() bool {
	return l.Session.KeepsBackendBetweenTxns() || l.sequenceHold.IsActiveOrPending() || l.AwaitsBindOfLongUnnamed()
}

// checkIn ends the lease and returns the connection to the lane.
func (f *Frontend) checkIn(condition pool.Condition) {
	b, owner := f.lease.Backend, f.leaseLane()
	f.LogDebugStep(b, "client returned its server connection")
	needsCleanup := f.lease.AbandonGuard() || b.Session.MayBeListening()
	if condition == pool.Clean && needsCleanup {
		condition = pool.Dirty
	}
	f.lease.RecordEffectsBeforeCheckin()
	f.endLease()
	f.session.PreparedNames.Released(b.ID())
	f.checkin.Backend = b
	f.checkin.Condition = condition
	f.checkin.ForLogin = f.startup != nil
	owner.Send(f.Root, &f.checkin)
}

func (f *Frontend) endLease() {
	l := f.lease
	f.lease = nil
	l.Release()
	if f.reset != nil && !f.reset.MustOutliveLease() {
		f.reset = nil
	}
	f.sessions.spares.putLease(l)
}
