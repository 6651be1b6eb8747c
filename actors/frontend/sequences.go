package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// currval() and lastval() answer from the server connection, and nothing can take their values to another. Two rules follow
// (docs/dev/decisions/0041-sequences.md):
//
//   - No statement that may call them runs on a connection that has another client's values, or older ones of this client.
//   - A client that has called nextval() keeps its connection for a moment after its transaction (lastval_wait), in case its next
//     statement asks for the value. Such holds stop once they have made other clients wait in vain for long enough.

// sequenceHold is what a lease knows about that.
type sequenceHold struct {
	state holdState
	// since is when the state became holding.
	since moment
	// singleRequest is set for a lease on a connection where other clients' values were left in place. The client's second request
	// waits for the answer to the first, and so gets a lease of its own.
	singleRequest bool
	// wasAskedFor is set if a hold has ended because the client has asked for its value.
	wasAskedFor bool
	// unreadRequests counts up to lease.maxUnreadRequests.
	unreadRequests uint8
}

type holdState uint8

const (
	noHold holdState = iota
	// holdWanted: the transaction has called nextval(), and is not over yet.
	holdWanted
	holding
)

func (h *sequenceHold) isWanted() bool { return h.state != noHold }

// sequenceSource is a table or function through which clients call nextval(). The name 0 stands for all those whose values nobody
// has asked for yet.
type sequenceSource struct {
	database *watch.Watch
	name     uint32
}

// maxWaste is how long connections may be held in vain for one source while other clients wait. The count begins anew whenever a
// client does ask for the value.
const maxWaste = 3 * time.Second

// wasteAccount returns the source whose count a hold after a nextval() through name adds to.
func (c *client) wasteAccount(name uint32) sequenceSource {
	source := sequenceSource{c.route.Catalog, name}
	if _, wasAskedFor := c.wasted[source]; !wasAskedFor && name != unknownSequence {
		source.name = 0
	}
	return source
}

func (c *client) isWorthHolding(name uint32) bool {
	if name == 0 || c.route.LastvalWait == 0 {
		return false
	}
	wasted := c.wasted[c.wasteAccount(name)]
	// It is only a guess that nextval() was called. Where nobody has ever asked for a value, one wait in vain ends such holds.
	if name == unknownSequence && c.route.Catalog != nil && !c.route.Catalog.NumbersAsked.Load() {
		return wasted == 0
	}
	return wasted < maxWaste
}

// noteSequenceUse notes a statement that is being sent and may call nextval(), currval() or lastval().
func (l *lease) noteSequenceUse(facts sqltext.Facts, reach catalog.Reach) {
	readsValue := reach.Does&catalog.ReadsSequences != 0
	definesReader := facts.Is(sqltext.Defines) && facts.May(sqltext.Sequences)
	if (readsValue || definesReader) && l.route.Catalog != nil {
		l.route.Catalog.NumbersAsked.Store(true)
	}
	if definesReader { // The catalog will lack that reader for a moment, so earlier waits in vain must not count against it.
		remember(&l.wasted, sequenceSource{l.route.Catalog, unknownSequence}, 0)
	}
	session := l.session
	asksForEarlierValue := facts.May(sqltext.Sequences) || readsValue && reach.Sequence == 0
	switch {
	case asksForEarlierValue:
		if session.lastSequence != 0 {
			remember(&l.wasted, sequenceSource{l.route.Catalog, session.lastSequence}, 0)
		}
		// A SELECT gives the client the value. After an INSERT that uses it, there may be more rows that do.
		if facts.Kind == sqltext.Select && l.sequence.isWanted() {
			l.sequence.state = noHold
			l.sequence.wasAskedFor = true
		}
	case reach.Sequence != 0:
		session.lastSequence = reach.Sequence
		session.preferLastFor = maxPreferLast
		l.sequence.state = noHold
		if !l.hasForeignSequenceValues() && l.isWorthHolding(reach.Sequence) {
			l.sequence.state = holdWanted
		}
	}
}

func (l *lease) hasForeignSequenceValues() bool {
	return l.backend.ResidueForRequest().Has(backend.SequenceValues)
}

// mayReadForeignSequenceValue reports whether the next statement could get another client's value, and so must be refused. It also
// notes that this client asks for values, so that its next lease begins without foreign ones.
func (r *relayPass) mayReadForeignSequenceValue() bool {
	if r.reach.Does&catalog.ReadsSequences == 0 || !r.hasForeignSequenceValues() {
		return false
	}
	r.noteSequenceUse(sqltext.Facts{}, catalog.Reach{Does: catalog.ReadsSequences})
	return true
}

// leavesSequenceValues decides whether other clients' values may stay on the connection for the next request, which saves a
// DISCARD SEQUENCES. inTransaction says that a deferred BEGIN goes before that request.
func (l *lease) leavesSequenceValues(next *request.Request, inTransaction bool) bool {
	known := l.knowledge()
	if !known.isTrusted || l.mode == Session {
		return false
	}
	reach := next.Reach(known.Catalog)
	if reach.Does&catalog.ReadsSequences != 0 {
		return false
	}
	// The discard wastes the numbers that a sequence with CACHE has reserved. So where there is one, it waits until somebody needs it.
	if known.CachedSequences() && !l.anybodyAsksForValues(known) {
		return !next.HasUnreadText()
	}
	// Otherwise the values stay only for one statement whose code is all known, and after which the lease ends.
	isAlone := next.IsOnePlainStatement() && next.Len == len(l.conn.Stashed()) && !inTransaction
	isKnown := reach.Does&catalog.Opaque == 0
	l.sequence.singleRequest = isAlone && isKnown && !l.isWorthHolding(reach.Sequence)
	return l.sequence.singleRequest
}

// anybodyAsksForValues reports whether a client or the catalog has shown a call of currval() or lastval().
func (l *lease) anybodyAsksForValues(known knowledge) bool {
	return l.route.Catalog != nil && l.route.Catalog.NumbersAsked.Load() || known.All().Does&catalog.ReadsSequences != 0
}

// holdsForSequence is called after a transaction. It reports whether the client keeps its connection for now.
func (l *lease) holdsForSequence() bool {
	// The rest of a pipeline may have waited for this transaction's answers, and may ask again.
	if l.sequence.wasAskedFor && len(l.conn.Stashed()) > 0 {
		l.sequence.state = holdWanted
		l.timesTransaction = true
	}
	l.sequence.wasAskedFor = false
	if l.sequence.state == holdWanted {
		l.sequence.state = holding
		l.sequence.since = l.now()
		l.backend.WakeHolderAfter(l.route.LastvalWait)
	}
	return l.sequence.state == holding
}

// isHeldForSequence reports whether the client has its connection only in case its next request asks for the value.
func (l *lease) isHeldForSequence() bool {
	return l.sequence.isWanted() && l.backend.Conversation().Idle()
}

// maxUnreadRequests is how many requests of one lease may use a hold although it is not known whether they ask for the value. Each of
// them can begin a new hold, so without a bound a busy client could keep the connection for good.
func (l *lease) maxUnreadRequests(known knowledge) uint8 {
	if known.isOutdated && l.anybodyAsksForValues(known) { // Many rows may refer to one, each by a default that calls currval().
		return 64
	}
	return 8
}

// stashUnlessHoldServes decides on the request that p begins with, during a hold. It reports false if the request is to run on the
// held connection. A request that does not ask for the value takes its turn in the queue.
func (f *Frontend) stashUnlessHoldServes(p []byte) bool {
	l := f.lease
	next, known := l.readRequest(p), l.knowledge()
	if next.RunsNothing() || next.ReadsSequences(known.Catalog) {
		return false
	}
	hasUnreadText, willGrow := next.HasUnreadText(), request.ExpectsNoAnswerYet(p)
	if willGrow && !hasUnreadText && len(p) < wire.HeaderSize+sqltext.MaxRead {
		f.conn.Stash(p) // Its rest may yet ask for the value. The hold's time limit stands.
		return true
	}
	isPipeline := next.Len < len(p) // one of its later requests may ask
	isUnread := hasUnreadText || willGrow || isPipeline || next.ShowsNoStatementYet()
	mayAsk := isUnread || known.isOutdated // A default, view or function that the catalog lacks may ask.
	if mayAsk && l.sequence.unreadRequests < l.maxUnreadRequests(known) {
		l.sequence.unreadRequests++
		return false
	}
	f.conn.Stash(p)
	l.endSequenceHold()
	f.stashPending = true
	f.proceed()
	return true
}

// endSequenceHold ends a hold that was in vain. It does nothing unless one has begun.
func (l *lease) endSequenceHold() {
	if l.sequence.state != holding {
		return
	}
	l.sequence.state = noHold
	if lane.Wanted(l.backend) {
		account := l.wasteAccount(l.session.lastSequence)
		remember(&l.wasted, account, l.wasted[account]+l.now().Sub(l.sequence.since))
	}
}
