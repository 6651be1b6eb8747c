// Package sequences lets a client that has called nextval() keep its connection for a moment after its transaction (lastval_wait), in
// case its next statement asks for the value. Nothing could take that value to another connection. Such holds stop once they have made
// other clients wait in vain for long enough (docs/dev/decisions/0041-sequences.md).
package sequences

import (
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/mono"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Hold is what a lease knows about that.
type Hold struct {
	relay.NoFeature
	*relay.Lease
	waste *Waste

	state holdState
	// since is when the state became holding.
	since mono.Time
	// freshUntil is when a dropped hold would have ended, or 0.
	freshUntil mono.Time
	// singleRequest is set for a lease on a connection where other clients' values were left in place. The client's second request
	// waits for the answer to the first, and so gets a lease of its own.
	singleRequest bool
	// wasAskedFor is set if a hold has ended because the client has asked for its value.
	wasAskedFor bool
	// unreadRequests counts up to maxUnreadRequests.
	unreadRequests uint8
}

type holdState uint8

const (
	noHold holdState = iota
	// holdWanted: the transaction has called nextval(), and is not over yet.
	holdWanted
	holding
)

// Join puts the feature in force, in this memory.
func (h *Hold) Join(l *relay.Lease, waste *Waste) *Hold {
	*h = Hold{Lease: l, waste: waste}
	l.Join(h)
	return h
}

// IsWanted reports whether the client has the connection for this reason, or will after its transaction. h may be nil.
func (h *Hold) IsWanted() bool { return h != nil && h.state != noHold }

// BlocksClient implements Feature.
func (h *Hold) BlocksClient(bool) bool { return h.singleRequest && h.Server.Running() }

// Drop is for a client that keeps its connection anyway.
func (h *Hold) Drop() {
	if h.state == holdWanted {
		h.freshUntil = h.Now().Add(h.Route.LastvalWait)
	}
	*h = Hold{Lease: h.Lease, waste: h.waste, freshUntil: h.freshUntil}
}

// HasFreshValue reports whether such a client has called nextval() within lastval_wait, and has not read the value yet. h may be nil.
func (h *Hold) HasFreshValue() bool { return h != nil && h.freshUntil != 0 && h.Now() < h.freshUntil }

// NeedsFreshValue reports whether the request that p begins with asks for that value, or may prepare to. h may be nil.
func (h *Hold) NeedsFreshValue(p []byte) bool {
	if !h.HasFreshValue() {
		return false
	}
	next := h.ReadRequest(p)
	return next.RunsNothing() || next.ReadsSequences(h.Knowledge().Catalog)
}

// sequenceSource is a table or function through which clients call nextval(). The name 0 stands for all those whose values nobody
// has asked for yet.
type sequenceSource struct {
	database *watch.Watch
	name     uint32
}

// Waste is how long the connections of an event loop were held in vain. The zero value is ready.
type Waste struct {
	bySource map[sequenceSource]time.Duration
}

// maxWaste is how long connections may be held in vain for one source while other clients wait. The count begins anew whenever a
// client does ask for the value.
const maxWaste = 3 * time.Second

// wasteAccount returns the source whose count a hold after a nextval() through name adds to.
func (h *Hold) wasteAccount(name uint32) sequenceSource {
	source := sequenceSource{h.Route.Catalog, name}
	if _, wasAskedFor := h.waste.bySource[source]; !wasAskedFor && name != relay.UnknownSequence {
		source.name = 0
	}
	return source
}

func (h *Hold) isWorthHolding(name uint32) bool {
	if name == 0 || h.Route.LastvalWait == 0 {
		return false
	}
	return h.waste.bySource[h.wasteAccount(name)] < maxWaste
}

// NoteUse notes a statement that is being sent.
func (h *Hold) NoteUse(use relay.SequenceUse) {
	session := h.Session
	if !use.AsksForValue {
		session.LastSequence = use.Source
		session.PreferLastFor = client.MaxPreferLast
		h.state = noHold
		if !h.HasForeignSequenceValues() && h.isWorthHolding(use.Source) {
			h.state = holdWanted
		}
		return
	}
	if use.DefinesReader { // The catalog will lack that reader for a moment, so earlier waits in vain must not count against it.
		client.Remember(&h.waste.bySource, sequenceSource{h.Route.Catalog, relay.UnknownSequence}, 0)
	}
	if session.LastSequence != 0 {
		client.Remember(&h.waste.bySource, sequenceSource{h.Route.Catalog, session.LastSequence}, 0)
	}
	if use.ReturnsValue {
		h.freshUntil = 0
	}
	// After an INSERT that only uses the value, there may be more rows that do.
	if use.ReturnsValue && h.IsWanted() {
		h.state = noHold
		h.wasAskedFor = true
	}
}

// LeavesValues decides whether other clients' values may stay on the connection for the next request, which saves a
// DISCARD SEQUENCES. inTransaction says that a deferred BEGIN goes before that request.
func (h *Hold) LeavesValues(next *request.Request, inTransaction bool) bool {
	known := h.Knowledge()
	if !known.IsTrusted || h.Mode == shared.Session {
		return false
	}
	reach := next.Reach(known.Catalog)
	if reach.Does&catalog.ReadsSequences != 0 {
		return false
	}
	// The discard wastes the numbers that a sequence with CACHE has reserved. So where there is one, it waits until somebody needs it.
	if known.CachedSequences() && !h.anybodyAsksForValues(known) {
		return !next.HasUnreadText()
	}
	// Otherwise the values stay only for one statement whose code is all known, and after which the lease ends.
	isAlone := next.IsOnePlainStatement() && next.Len == len(h.Conn.Stashed()) && !inTransaction
	isKnown := reach.Does&catalog.Opaque == 0
	h.singleRequest = isAlone && isKnown && !h.isWorthHolding(reach.Sequence)
	return h.singleRequest
}

// anybodyAsksForValues reports whether a client or the catalog has shown a call of currval() or lastval().
func (h *Hold) anybodyAsksForValues(known relay.Knowledge) bool {
	return h.Route.Catalog != nil && h.Route.Catalog.NumbersAsked.Load() || known.All().Does&catalog.ReadsSequences != 0
}

// KeepsConnection is called after a transaction. It reports whether the client keeps its connection for now.
func (h *Hold) KeepsConnection() bool {
	// The rest of a pipeline may have waited for this transaction's answers, and may ask again.
	if h.wasAskedFor && len(h.Conn.Stashed()) > 0 {
		h.state = holdWanted
	}
	h.wasAskedFor = false
	if h.state == holdWanted {
		h.state = holding
		h.since = h.Now()
		h.Backend.WakeHolderAfter(h.Route.LastvalWait)
	}
	return h.state == holding
}

// IsHeld reports whether the client has its connection only in case its next request asks for the value.
func (h *Hold) IsHeld() bool {
	return h.IsWanted() && h.Server.Idle()
}

// maxUnreadRequests is how many requests of one lease may use a hold although it is not known whether they ask for the value. Each of
// them can begin a new hold, so without a bound a busy client could keep the connection for good.
func (h *Hold) maxUnreadRequests(known relay.Knowledge) uint8 {
	if known.IsOutdated && h.anybodyAsksForValues(known) { // Many rows may refer to one, each by a default that calls currval().
		return 64
	}
	return 8
}

// Serves reports whether the request that p begins with runs on the held connection. If it does not ask for the value, the hold ends, and
// the request takes its turn in the queue.
func (h *Hold) Serves(p []byte) bool {
	next, known := h.ReadRequest(p), h.Knowledge()
	if next.RunsNothing() || next.ReadsSequences(known.Catalog) {
		return true
	}
	hasUnreadText, willGrow := next.HasUnreadText(), request.ExpectsNoAnswerYet(p)
	if willGrow && !hasUnreadText && len(p) < wire.HeaderSize+sqltext.MaxRead {
		return false // Its rest may yet ask for the value. The hold's time limit stands.
	}
	isPipeline := next.Len < len(p) // one of its later requests may ask
	isUnread := hasUnreadText || willGrow || isPipeline || next.ShowsNoStatementYet()
	mayAsk := isUnread || h.unknownCodeMayAsk(known)
	// An extra connection that a lock blocks is lost to the quick transactions, so a mere possibility is not enough to get one.
	isUnfounded := mayAsk && lane.IsExtra(h.Backend) && !h.anybodyAsksForValues(known)
	if mayAsk && !isUnfounded && h.unreadRequests < h.maxUnreadRequests(known) {
		h.unreadRequests++
		return true
	}
	h.endInVain()
	return false
}

// unknownCodeMayAsk reports whether a request gets the held connection for the sake of a default, view or function that the catalog
// lacks. Such a request skips the fence, so with fence = "always" there must be a sign that such code exists.
func (h *Hold) unknownCodeMayAsk(known relay.Knowledge) bool {
	return known.IsOutdated && (h.Route.Spec.Fence != lane.FenceAlways || h.anybodyAsksForValues(known))
}

// Expire is called when lastval_wait has passed. A request that is under way came in time, and may be the Parse of the statement that
// asks for the value. So the wait begins anew after that request.
func (h *Hold) Expire() {
	isInUse := h.state == holding && !h.Server.AtRest()
	if isInUse && h.unreadRequests < h.maxUnreadRequests(h.Knowledge()) {
		h.unreadRequests++
		h.state = holdWanted
		return
	}
	h.endInVain()
}

// endInVain ends a hold that was in vain. It does nothing unless one has begun.
func (h *Hold) endInVain() {
	if h.state != holding {
		return
	}
	h.state = noHold
	if lane.Wanted(h.Backend) {
		account := h.wasteAccount(h.Session.LastSequence)
		client.Remember(&h.waste.bySource, account, h.waste.bySource[account]+h.Now().Sub(h.since))
	}
}
