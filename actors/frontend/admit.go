package frontend

import (
	"slices"

	"fencepost/actors/barrier/catchup"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file decides about the later requests of a READ ONLY transaction on a standby. One that judge.go accepts waits at the barrier
// like a single read, but for the standby that has the transaction. The session stays in phase Active, with the request in its stash.

// admitToStandby reports whether the standby gets the request that p begins with now. Otherwise the request waits, or the transaction
// has left the standby. In both cases the caller must stash p.
func (f *Frontend) admitToStandby(p []byte) bool {
	l := f.lease
	if !l.inTransaction() || len(p) == 0 || p[0] == wire.MsgTerminate {
		return true
	}
	var why reads.Reason
	switch {
	case !l.standby.isJudged():
		why = l.whyLeaveStandby(p)
	case request.IsStillArriving(p):
		return false
	default:
		why = f.judgeAndProve(p)
	}
	if why != 0 {
		f.fallBack(why, l.conditionWithoutInspection())
		return false
	}
	return !l.standby.awaitsBarrier
}

// judgeAndProve says why the primary must run the request. If only the proof is missing, it asks the barrier and returns 0.
func (f *Frontend) judgeAndProve(p []byte) reads.Reason {
	l := f.lease
	r := l.readRequest(p)
	why := unfitForStandby(f.sessions.reader, r)
	if why != 0 {
		return why
	}
	next, why := f.judgeRequest(l.standby.transaction, p, r)
	if why != 0 {
		return why
	}
	isProved := l.standby.provedBytes >= max(r.Len, 1)
	if isProved || !next.needsProof {
		l.standby.transaction.sent = next
		return 0
	}
	if f.reading == reads.Primary { // the settings were reloaded
		return reads.NoStandby
	}
	f.req++
	f.requested = f.now()
	l.standby.awaitsBarrier = true
	l.standby.provedBytes = len(p)
	f.askBarrier(l.backend.Host())
	return 0
}

// awaitsBarrier reports whether a request inside a transaction waits there.
func (f *Frontend) awaitsBarrier() bool { return f.lease != nil && f.lease.standby.awaitsBarrier }

// releasedInTransaction takes the barrier's answer for that request.
func (f *Frontend) releasedInTransaction(why reads.Reason) {
	l := f.lease
	l.standby.awaitsBarrier = false
	f.stats.Reads.Wait.Observe(f.now().Sub(f.requested))
	if why == 0 {
		why = l.whyPassFails(&f.checkout.standby.Pass)
	}
	if why != 0 {
		f.fallBack(why, l.conditionWithoutInspection())
		return
	}
	l.expectConfirmations(&f.checkout.standby.Pass, f.checkout.standby.Spec)
	f.stashPending = true
}

// whyPassFails checks the lease's connection against a pass, as the lane does before it grants one.
func (l *lease) whyPassFails(pass *catchup.Pass) reads.Reason {
	shard, host := l.route.Spec.Shard, l.backend.Host()
	doubted, _ := shard.InDoubt() // A doubt ends after the view that resolves it is published, so it must be read first.
	view := shard.Current()
	switch {
	case !pass.Holds(view.Elected, view.Epoch, doubted):
		return reads.NoPrimary
	case !slices.Contains(view.Standbys, host):
		return reads.NoStandby
	case pass.Admits(host, l.backend.Login().Proof) != catchup.Admitted:
		return reads.Behind
	}
	return 0
}
