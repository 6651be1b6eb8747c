package lane

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"fencepost/actors/lane/placement"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// waiters are the checkouts that have no answer yet, wherever they are.
type waiters struct {
	asked []*Checkout
	turn  uint64 // of the last checkout
	next  int    // round robin over standbys

	parked []*Checkout // wait for the shard to wake, in no queue yet
}

// record has a checkout in the list of those that get an answer if the lane ends. Queues and fences do not do for that: on its
// way between them it is in none.
func (w *waiters) record(co *Checkout) {
	co.place = len(w.asked)
	w.asked = append(w.asked, co)
}

// answered takes a checkout that is over off the list. One that the lane before this one refused is not on it.
func (w *waiters) answered(co *Checkout) {
	i, last := co.place, len(w.asked)-1
	if i > last || w.asked[i] != co {
		return
	}
	w.asked[i] = w.asked[last]
	w.asked[i].place = i
	w.asked[last] = nil
	w.asked = w.asked[:last]
}

// checkout places a new checkout.
func (l *Lane) checkout(co *Checkout) {
	if l.view.Resting {
		parkUntilShardWakes(l, co)
		return
	}
	co.Owner = co
	l.waiters.turn++
	co.Turn = l.waiters.turn
	co.hasKind = false
	if co.OrStandby {
		l.redirectNewToStandby(co)
	}
	hp := queueFor(l, co)
	if hp == nil {
		return
	}
	co.at, co.unplaced = hp, hp == l.unplaced
	if l.place.Refuses(co.Target) {
		l.refuse(hp, co)
		return
	}
	hp.run(hp.machine.Checkout(l.now(), &co.Waiter))
	if co.Queued() && !co.HasStatement {
		co.at.trackIfPing(co)
	}
	if hp.overtaking != nil {
		hp.overtaking.addCandidate(co)
	}
	if co.unplaced {
		l.reportWaiting()
		l.probeCandidates()
	}
}

// queueFor is the host pool a checkout waits in; nil if it was answered instead.
func queueFor(l *Lane, co *Checkout) *hostPool {
	if co.Clearance != nil {
		return pickStandbyPool(l, co)
	}
	return l.aim(co.Target)
}

// aim is the host pool a checkout waits in: where its target and the view allow it, at a standby by the balance.
func (l *Lane) aim(t Target) *hostPool {
	p := l.place.Place(t)
	switch {
	case p.Unplaced:
		return l.unplaced
	case p.Reader:
		return l.hostPool(l.place.Reader)
	case p.Standbys == 0:
		return l.write
	}
	n := p.Standbys
	if p.Primary {
		n++ // as the last of them
	}
	host := func(i int) *hostPool {
		if i %= n; i < p.Standbys {
			return l.hostPool(l.place.Standbys[i])
		}
		return l.write
	}
	first := firstTried(l, n)
	best, now := host(first), l.now()
	for i := 1; i < n; i++ { // one that refuses logins has an empty queue, and would look best
		hp, refuses := host(first+i), best.machine.Refuses(now)
		if refuses && !hp.machine.Refuses(now) || l.view.Balance == shard.LeastWaiting && !hp.machine.Refuses(now) && hp.load() < best.load() {
			best = hp
		}
	}
	return best
}

// turnAway is for a checkout whose server refuses logins: another that may serve it takes it, else it hears the server's error.
func (hp *hostPool) turnAway(co *Checkout) {
	l := hp.lane
	if next := l.aim(co.Target); co.Clearance == nil && next != hp && !next.machine.Refuses(l.now()) {
		l.requeue(co)
		return
	}
	l.refuseWith(co, pgerr.LoginRefused(hp.refusal))
}

// requeue puts a checkout that is in no queue in the one it belongs to, at its turn.
func (l *Lane) requeue(co *Checkout) {
	hp := queueFor(l, co)
	if hp == nil {
		return
	}
	co.at, co.unplaced = hp, co.unplaced || hp == l.unplaced
	if l.place.Refuses(co.Target) {
		l.refuse(hp, co)
		return
	}
	hp.step(pool.Rejoin{Waiter: &co.Waiter})
	if co.Queued() && !co.HasStatement {
		co.at.trackIfPing(co)
	}
}

// abandon forgets a checkout. Without an answer: its frontend does not wait for one.
func (l *Lane) abandon(co *Checkout) {
	l.waiters.answered(co)
	l.waiters.removeParked(co)
	if co.Queued() {
		co.at.noteWaiterGaveUp(co)
		co.at.step(pool.Abandon{Waiter: &co.Waiter})
		return
	}
	for _, hp := range l.hostPools {
		hp.unfence(func(e *entry) bool { return e.fence.co == co })
	}
}

// placeView is what the placing needs of a view.
func placeView(v *shard.View) placement.View {
	return placement.View{Elected: v.Elected, Standbys: v.Standbys, Promoted: v.Promoted, Silent: v.Silent, Draining: v.Draining, Late: v.Late, Failover: v.State == health.Failover,
		Outranked: v.Outranked, Rivals: v.Rivals, ReadOnly: v.ReadOnly, Refuse: v.Refuse, Reader: v.Reader, Closing: v.Closing, Grants: grantView(v),
		ElectedStart: v.ElectedStart}
}

// sync acts on the shard's present view. Everything the lane does begins with it, so that nothing is granted or opened
// by a view that is no longer the published one. anew: the shard is another one than that of the view before.
func (l *Lane) sync(anew bool) {
	v := l.spec.Shard.View()
	old := l.view
	l.view = v // also if lanes do the same under it: proofs are weighed against the published one (grant.Doubt)
	l.viewSince = monotime.FromTime(v.Since)
	if !anew && v.ActsLike(old) {
		if !v.Asking { // a standstill may have come and gone between the two views
			l.all((*hostPool).proceed)
		}
		return
	}
	oldPlace := l.place
	l.place = placeView(v)
	// The pool of the elected host is made before anything moves: the later steps rely on it.
	l.write = l.hostPool(v.Elected)
	if old.Elected != v.Elected {
		l.reportedAt = time.Time{} // a write that waits is news to the shard again
	}
	for _, e := range placement.Move(&oldPlace, &l.place, l.spec.Session, l.snapshot()) {
		l.move(e)
	}
	if !v.Asking {
		l.all((*hostPool).proceed)
	}
	l.hostPool(v.WarmHost())
	if v.Elected != "" { // Without a primary, the identifier may be a mistake in the settings.
		l.params.forgetOtherClusters(v.SystemID)
	}
	l.logins.outdate(old)
	l.logins.aim()
	l.probeCandidates()
	if l.place.Refuses(ReadWrite) {
		l.refuseWrites()
	}
	resumeParkedCheckouts(l)
}

// snapshot is what the lane holds, for a move.
func (l *Lane) snapshot() (pools []*placement.Pool) {
	l.all(func(hp *hostPool) {
		p := &placement.Pool{Owner: hp, Host: hp.host, Writers: hp.writers}
		for _, w := range hp.machine.Waiters() {
			co := w.Owner.(*Checkout)
			p.Waiting = append(p.Waiting, placement.Waiter{Owner: co, Target: co.Target, Turn: co.Turn})
		}
		hp.entries(func(e *entry) {
			c := placement.Connection{Owner: e, Known: e.known(), Writes: e.writing(), Reads: e.held() && !e.writing(), Standby: e.held() && e.lease.standby,
				Kept: e.b.PinReasons() != 0, Listens: l.key.Listens}
			if e.fence != nil && e.fence.co != nil {
				co := e.fence.co
				c.FencedFor = &placement.Waiter{Owner: co, Target: co.Target, Turn: co.Turn}
			}
			p.Connections = append(p.Connections, c)
		})
		pools = append(pools, p)
	})
	return pools
}

// move executes one effect of a move.
func (l *Lane) move(e placement.Effect) {
	var hp *hostPool
	if e.Pool != nil {
		hp = e.Pool.Owner.(*hostPool)
	}
	switch e.Kind {
	case placement.Withdraw:
		co := e.Waiter.Owner.(*Checkout)
		hp.step(pool.Abandon{Waiter: &co.Waiter})
	case placement.Unfence:
		e.Connection.Owner.(*entry).fence.co = nil
	case placement.EndSessions:
		if e.Connection == nil {
			hp.step(pool.Reconnect{})
			return
		}
		x := e.Connection.Owner.(*entry)
		l.root.Send(x.lease.to, &Superseded{Backend: x.b, Why: l.view.Why, AtBoundary: true})
	case placement.EndReads:
		e.Connection.Owner.(*entry).endReads()
	case placement.LetGo:
		e.Connection.Owner.(*entry).letGo()
	case placement.Cut:
		hp.cut()
	case placement.Supersede:
		x, why := e.Connection.Owner.(*entry), l.view.Why
		if l.view.State == health.Failover && x.b.Host() == l.view.Elected {
			why = l.view.StateWhy // the shard has dropped it; the view's is why it was elected
		}
		x.supersede(why)
	case placement.Replace:
		hp.writers = hp == l.write
		hp.closeDetachedWriters()
		hp.step(pool.Reconnect{})
	case placement.Retire:
		hp.step(pool.Retire{Slot: e.Connection.Owner.(*entry).slot})
	case placement.Demote:
		hp.step(pool.Configure{Config: l.limits(hp.host)})
		hp.step(pool.Abort{})
	case placement.Promote:
		hp.elected()
		hp.step(pool.Kick{})
		hp.step(pool.Configure{Config: l.limits(hp.host)})
	case placement.Requeue:
		l.requeue(e.Waiter.Owner.(*Checkout))
	}
}

// refuse answers a checkout with why it waited in vain: a pool that is busy, a server that cannot be reached, no primary.
func (l *Lane) refuse(hp *hostPool, co *Checkout) {
	l.refuseWith(co, l.whyLate(hp, co.Target, l.now().Sub(co.Enqueued)))
}

func (l *Lane) refuseWith(co *Checkout, e *pgerr.Error) {
	if co.Clearance != nil {
		declineRoutedRead(l, co, reads.NoStandbyConnection)
		return
	}
	waited := l.now().Sub(co.Enqueued)
	if co.Target == ReadWrite {
		l.spec.Shard.Stories.Refused(l.loop.Now(), co.Enqueued.ToTime())
	}
	l.stats.Refused++
	l.stats.WaitTime += waited
	l.stats.Wait.Observe(waited)
	l.waiters.answered(co)
	l.root.Send(co.From, &Refused{Req: co.Req, Err: e})
}

// refuseWrites answers all writes that wait, and the logins that do.
func (l *Lane) refuseWrites() {
	for _, w := range l.write.machine.Withdraw(func(w *pool.Waiter) bool { return w.Owner.(*Checkout).Target == ReadWrite }) {
		l.refuse(l.write, w.Owner.(*Checkout))
	}
	l.logins.refuse(func(a *login) bool { return l.logins.loginTarget(a.Attach) == ReadWrite }, l.whyLate(l.write, ReadWrite, 0))
}

// whyLate is why a checkout or login waited in vain in a host pool.
func (l *Lane) whyLate(hp *hostPool, t Target, waited time.Duration) *pgerr.Error {
	v := l.view
	wasMostlySilent := !v.Unanswered.IsZero() && l.loop.Now().Sub(v.Unanswered) >= waited/2
	switch m := hp.machine; {
	case l.paused:
		return pgerr.Paused(l.key.Database, waited)
	case hp == l.unplaced && t == Standby:
		return pgerr.NoStandby(l.spec.Shard.Name, v.NoReads.Tell(l.loop.Now()))
	case hp == l.unplaced && v.FindsAnotherCluster:
		return pgerr.InAnotherCluster(l.spec.Shard.Name, l.loop.Now().Sub(v.Since), v.State.String(), v.Explanation.Tell(l.loop.Now()), v.Hint)
	case hp == l.unplaced, l.place.Refuses(t):
		return pgerr.NoPrimary(l.spec.Shard.Name, l.loop.Now().Sub(v.Since), v.State.String(), v.Explanation.Tell(l.loop.Now()), v.Hint)
	case m.Failing() && hp.refusal != nil:
		return hp.whyNoLogin()
	case hp.hasOnlySlowLogins(waited):
		return pgerr.CannotConnect(errSlowLogin)
	case hp.allFencing():
		return pgerr.FenceUnanswered(waited)
	case t == ReadWrite && hp.unfit != "" && hp.busy() == 0:
		return pgerr.CannotConnect(errors.New(hp.host + ": " + hp.unfit))
	case hp == l.write && wasMostlySilent:
		return pgerr.PrimarySilent(hp.host, l.loop.Now().Sub(v.Unanswered), waited)
	case hp == l.write && l.hasWaitedForElection(waited):
		return pgerr.CannotConnect(errLateElection)
	}
	if limit := hp.sharedLimit(); limit != "" {
		return pgerr.QueryWaitTimeoutAt(limit, waited)
	}
	return pgerr.QueryWaitTimeout(waited)
}

// hasWaitedForElection reports whether the election took a part of a wait. The moment in which a reload's new shard finds its primary
// does not count.
func (l *Lane) hasWaitedForElection(waited time.Duration) bool {
	v := l.view
	wasElectedAtOnce := v.Since.Sub(l.spec.Shard.Created()) < waited/10
	return !v.Static && !wasElectedAtOnce && l.loop.Now().Sub(v.Since) < waited
}

// hasOnlySlowLogins reports whether the pool has no open connection, and its logins are to blame for a wait. A login that has only just
// begun is not: it replaces a connection that was in use until then.
func (hp *hostPool) hasOnlySlowLogins(waited time.Duration) bool {
	m := hp.machine
	if m.Size() != m.Count(pool.Dialling) || m.Elsewhere.Open > 0 {
		return false
	}
	now, isSlow := hp.lane.loop.Now(), false
	hp.entries(func(e *entry) { isSlow = isSlow || now.Sub(e.dialled) >= waited/10 })
	return isSlow
}

// whyNoLogin is what a client hears of the last login that failed.
func (hp *hostPool) whyNoLogin() *pgerr.Error {
	switch e := hp.refusal; {
	case !hp.rejected:
		return e
	case e.Code == pgerr.AdminShutdown || e.Code == pgerr.CrashShutdown: // of that login, not of the client's session
		return pgerr.CannotConnect(e)
	default:
		return pgerr.LoginRefused(e)
	}
}

var (
	errSlowLogin    = errors.New("the server has not answered the login yet")
	errLateElection = errors.New("the primary was elected during the wait, and no connection to it became free in time")
)

// kept ends a session that keeps its backend only now, after the lane had ended those that did.
func (e *entry) kept() {
	l, host := e.hp.lane, e.hp.host
	switch {
	case l.view.Static:
	case e.held() && e.slot.Retiring() && slices.Contains(l.place.Closing, host):
		e.letGo()
	case e.writing() && l.place.ReadOnly == host:
		l.root.Send(e.lease.to, &Superseded{Backend: e.b, Why: l.view.Why, AtBoundary: true})
	case e.held() && e.lease.standby && slices.Contains(l.place.Promoted, host):
		e.endReads()
	}
}

// firstTried is where standby_balance begins among n hosts, modulo n.
func firstTried(l *Lane, n int) int {
	switch l.view.Balance {
	case shard.RoundRobin:
		l.waiters.next++
		return l.waiters.next
	case shard.Random:
		return rand.IntN(n)
	}
	return 0
}
