package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// With the setting reads, a standby may serve a read of a client that has asked for the primary (docs/dev/decisions/0060-detours.md). For
// reads = "fresh", the barrier is the actor that waits until a standby has every commit that the client could know of.
//
//	request --survey--> barrier --Released--> lane --Granted--> standby --> answer
//	   |                   |                    |                  |
//	   +-------------------+--------------------+------------------+--(a reason)--> primary

// standbyCheckout is what a checkout needs for that.
type standbyCheckout struct {
	barrier.Await
	read surveyedRead
	// transaction counts if read.isTransaction.
	transaction readOnlyTransaction
	// arrivedBytes is how much the client had sent when the read went to the barrier.
	arrivedBytes int
}

func (c *checkout) forStandby() *standbyCheckout {
	if c.standby == nil {
		c.standby = new(standbyCheckout)
	}
	return c.standby
}

// standbyRead is the state of a lease in which a standby stands in for the primary.
type standbyRead struct {
	isActive bool
	// isTransaction says that the lease is for a READ ONLY transaction, and not for one statement.
	isTransaction bool
	progress      standbyProgress
	// hasRunStatement is set once the standby has been sent more than a BEGIN.
	hasRunStatement bool
	// canMove is set while the primary could take over, because the client has seen no result that ties it to the standby.
	canMove bool
	ending  transactionEnding // readonly.go

	// These are for heldanswer.go.
	confirmation    confirmation
	mayHaveSentShow bool
	// tendsSession is set if the standby runs a driver's ping or reset in place of a read (outage.go).
	tendsSession bool

	// hasSentSet is set once the client has sent a SET or RESET, and mayChangeSettings once it has sent anything that may change a
	// setting for the session. paramsBefore are its parameters before the lease.
	hasSentSet, mayChangeSettings bool
	paramsBefore                  backend.Params

	// transaction is the checkout's, if isTransaction.
	transaction *readOnlyTransaction
	// provedBytes counts the client's unsent bytes that had arrived when the barrier was last asked, and so need no further proof.
	// awaitsBarrier is set until the barrier has answered (admit.go).
	provedBytes   int
	awaitsBarrier bool
	// precedesRead is the only field that is set for a lease of the primary. See readFollowsReset.
	precedesRead bool
}

// standbyProgress says how far the lease's first request has come.
type standbyProgress uint8

const (
	nothingSent standbyProgress = iota
	requestSent
	answerBegun
)

func (s *standbyRead) isJudged() bool { return s.isTransaction && s.transaction.isJudged }

// leavesNoState reports whether the standby has run only statements that the catalog has found to leave nothing in a session.
func (s *standbyRead) leavesNoState() bool {
	isSingleRead := s.isActive && !s.isTransaction && !s.tendsSession
	return isSingleRead || s.isJudged()
}

func (s *standbyRead) noteSent(bytes int) {
	s.progress = max(s.progress, requestSent)
	s.provedBytes -= bytes
}

// standbyReads is what the sessions of a loop share for their reads.
type standbyReads struct {
	chooser catalog.Chooser
	// readersBeside is how many checkouts the standbys had at the last grant. The barrier spreads reads by it.
	readersBeside int
	// recentRefusals are what the barrier has answered without a wait. That holds for a moment, and saves reads the way to its loop.
	recentRefusals map[*barrier.Spec]recentRefusal
	// failedLate has checksums of the texts that a standby has failed after their first rows (refusals.go).
	failedLate map[uint32]bool
}

type recentRefusal struct {
	until time.Time
	why   reads.Reason
}

const refusalLasts = 5 * time.Millisecond

// tryStandby reports whether the stashed request is on its way to a standby. Its checkout is already filled in for the primary.
func (f *Frontend) tryStandby() bool {
	c, p := f.checkout, f.conn.Stashed()
	r := f.stashedRequest()
	read := survey(f.sessions.reader, r, len(p))
	if !f.seeksStandby(p, r, read) || f.retriesOnPrimary(r) {
		c.precedesRead = r.Len < len(p) && f.readFollowsReset(p, r)
		return false
	}
	c.forStandby().read = read
	c.standby.arrivedBytes = len(p)
	if f.reading == reads.Lagging {
		c.Pass = &catchup.Unproved
		c.Target = lane.Standby
		f.root.Send(f.lane, &c.Checkout)
		return true
	}
	f.askBarrier("")
	return true
}

// askBarrier asks which standbys have every commit up to now. host is the one that the read needs, or "" if any will do.
func (f *Frontend) askBarrier(host string) {
	await := &f.checkout.standby.Await
	await.Host = host
	await.Req = f.req
	await.From = f.self
	await.Spec = f.route.Barrier
	await.Beside = f.standbyReads.readersBeside * len(f.deps.Lanes)
	f.root.Send(f.deps.Barrier, await)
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
	c, now := f.checkout, f.loop.Now()
	if c.Redirected {
		c.OrStandby = c.OrStandby && why != reads.Serializable
		f.waitForPrimary()
		return
	}
	if comesFromBarrier := c.Pass == nil; comesFromBarrier {
		waited := now.Sub(c.Enqueued)
		f.stats.Reads.Wait.Observe(waited)
		if why != 0 && waited < c.standby.Spec.Wait/2 {
			remember(&f.standbyReads.recentRefusals, c.standby.Spec, recentRefusal{now.Add(refusalLasts), why})
		}
	}
	if why == 0 {
		c.Pass = &c.standby.Pass
		c.Target = lane.Standby
		c.Enqueued = now
	} else {
		f.stats.Reads.Stays(why)
		c.Pass = nil
		c.Target = f.target
	}
	f.root.Send(f.lane, &c.Checkout)
}

// standbyDeclined takes the lane's word that it has no fitting connection to a standby.
func (f *Frontend) standbyDeclined(m *lane.Declined) {
	if m.Moved != "" { // the standby's address leads to another server than the barrier has asked
		f.root.Send(f.deps.Barrier, &barrier.Moved{Shard: f.route.Spec.Shard, Host: m.Moved})
	}
	f.standbyChosen(m.Req, m.Why)
}

// beginStandbyRead notes that a standby serves the checkout's read. It returns a reason if this connection must not.
func (l *lease) beginStandbyRead(c *checkout, client backend.StandbyClient) reads.Reason {
	b, read := l.backend, c.standby.read
	l.standbyReads.readersBeside = c.Beside
	l.standby = standbyRead{isActive: true, isTransaction: read.isTransaction, hasRunStatement: !read.isOnlyBegin}
	l.standby.tendsSession = read.tendsSession
	l.standby.hasSentSet = read.tendsSession
	l.journal.KeepAtLeast(maxStandbyRequest)
	l.expectConfirmations(c.Pass, c.standby.Spec)
	b.StandIn(client)
	l.standby.transaction = &c.standby.transaction
	l.standby.provedBytes = c.standby.arrivedBytes
	// The settings that a new client begins with are for the primary to say, so the standby must agree with its greeting.
	if greeting := l.session.greeting; greeting != nil && !l.lagsWithoutPrimary() {
		began := b.Began()
		began.Reports = began.Reports.As(greeting.pool.Began.Reports, backend.ReadOnly)
		if began != greeting.pool.Began {
			return reads.Pinned
		}
	}
	if b.Login().Triggered.Pins {
		return reads.Pinned
	}
	isRepeatableByDefault := c.Pass.RepeatableRead || b.Login().Origin.RepeatableRead
	if read.isTransaction && isRepeatableByDefault && !l.standby.transaction.acceptsRepeatableDefault() {
		return reads.RepeatableRead
	}
	l.session.greeting = nil
	return 0
}

// endStandbyRead takes back the values that the standby has reported because it has reloaded its own configuration. The client would
// otherwise write with them on the primary.
func (l *lease) endStandbyRead() {
	session := l.session
	if l.standby.mayChangeSettings || session.Params == l.standby.paramsBefore {
		return
	}
	heard := session.Told
	session.Params = l.standby.paramsBefore
	l.conn.Write(l.deps.Names.Tell(heard, session.Told))
}

// noteStandbyAnswer notes that bytes of the standby's answer leave for the client.
func (l *lease) noteStandbyAnswer(seen *backend.Seen) {
	isNewRead := l.standby.progress != answerBegun
	l.standby.progress = answerBegun
	if l.standby.isTransaction {
		isNewRead = l.standby.transaction.noteAnswer()
	}
	if isNewRead && !l.isRedirected {
		l.stats.Reads.Standby++
	}
	if l.standby.hasRunStatement && !l.standby.isJudged() {
		l.standby.canMove = false
	}
	if seen.Failed {
		l.noteLateRefusal()
	}
}

// MayMoveToPrimary implements backend.Client.
func (l *lease) MayMoveToPrimary() bool {
	_, kept := l.journal.Request()
	return l.standby.canMove && kept && !l.journal.AnswerHasBegun()
}

// HasSetParameter implements backend.Client.
func (l *lease) HasSetParameter() bool { return l.standby.hasSentSet }

// canFallBack reports whether the primary can take over from a lost standby without the client noticing.
func (f *Frontend) canFallBack() bool {
	l := f.lease
	isOver := l.standby.progress == answerBegun && !l.inTransaction()
	if isOver || !l.standby.canMove || l.backend.Farewell() {
		return false
	}
	return f.isBetweenRequests() || l.MayMoveToPrimary()
}

// canLeaveStandbyNow is canFallBack for a session in any phase that has a lease.
func (f *Frontend) canLeaveStandbyNow() bool {
	return f.phase == phase.Active && !f.terminated && f.canFallBack()
}

// fallBack gives the standby's connection back, and has the primary serve the client. A transaction of which the client has had
// an answer moves there (move.go).
func (f *Frontend) fallBack(why reads.Reason, condition pool.Condition) {
	l := f.lease
	wasCancelled := false
	if f.phase == phase.Active && !f.isBetweenRequests() {
		wasCancelled = l.journal.Cancelled()
		l.backend.Statements().Disown() // the client's statements are as before its unanswered messages
		sent, _ := l.journal.Request()
		f.rewind(sent)
		f.session.reset = nil
	}
	if l.standby.progress == answerBegun {
		if l.standby.isJudged() { // any other transaction has been counted as a whole
			f.stats.Reads.Stays(why)
		}
		f.beginMove(condition, wasCancelled)
		return
	}
	f.giveBack(condition)
	f.stats.Reads.Stays(why)
	if wasCancelled {
		f.refuse(pgerr.Canceled())
	} else {
		f.checkOut(f.route.waitUntil(f.loop.Now()))
	}
}

// readFollowsUnsyncedParse reports whether p is a read that could go to a standby, although the client holds a connection to the
// primary. That happens with drivers that send Parse and Flush, and bind the statement when they have the answer.
func (f *Frontend) readFollowsUnsyncedParse(p []byte) bool {
	if !f.readsMayUseStandbys() || f.loss != nil || !f.scanner.AtBoundary() {
		return false
	}
	// A Bind may wait for a Parse of Fencepost's own. If a standby has failed it, it would go back and forth for ever.
	if !f.lease.hasOnlyPrepared() || f.checkout.isRetry {
		return false
	}
	r := f.lease.readRequest(p)
	return f.seeksStandby(p, r, survey(f.sessions.reader, r, len(p)))
}

// hasOnlyPrepared reports whether the client has had the primary do nothing but prepare statements, has all answers, and would give
// the connection back at a Sync.
func (l *lease) hasOnlyPrepared() bool {
	b, tracker := l.backend, l.backend.Conversation()
	awaitsOnlySync := tracker.NeedsSync() && tracker.Answered() && !tracker.Skipping()
	if !awaitsOnlySync || !b.AtBoundary() || l.inTransaction() {
		return false
	}
	if l.standby.isActive || l.outlastsTransaction() || l.session.changes != nil {
		return false
	}
	sent, kept := l.journal.Request()
	return kept && len(sent) > 0 && request.OnlyPrepares(sent)
}

var syncAlone = wire.AppendSync(nil)

// syncBeforeRead ends the lease with a Sync of Fencepost's own, so that the stashed read gets a checkout of its own.
func (f *Frontend) syncBeforeRead() {
	f.ask(&ownQuery{purpose: nothingAtStake, messages: syncAlone, limit: maxAnswers, then: func(f *Frontend, _ []byte) { f.resume() }})
}

// MayMoveToPrimary implements backend.StandbyClient.
func (f *Frontend) MayMoveToPrimary() bool { return f.lease.MayMoveToPrimary() }

// HasSetParameter implements backend.StandbyClient.
func (f *Frontend) HasSetParameter() bool { return f.lease.HasSetParameter() }

// RetriesWithParse implements backend.StandbyClient.
func (f *Frontend) RetriesWithParse() bool { return f.lease.RetriesWithParse() }
