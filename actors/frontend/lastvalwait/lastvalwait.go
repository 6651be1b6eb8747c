// Package lastvalwait lets a client that has called nextval() keep its server connection for a moment after its transaction (lastval_wait),
// in case its next statement calls currval() or lastval(). Their values cannot be moved to another connection. Keeping the connection is
// called a hold. No more holds begin once unused holds have made other clients wait for long enough (docs/dev/decisions/0041-sequences.md).
package lastvalwait

import (
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/monotime"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// BackendHold is the relay.Feature that keeps a lease's server connection after a call of nextval().
type BackendHold struct {
	relay.BaseFeature
	*relay.Lease
	waste *WastedHoldTime

	state holdState
	// heldSince is when the state became holding.
	heldSince monotime.Time
	// valueFreshUntil is when the hold that DropForPinnedClient has dropped would have ended, or 0.
	valueFreshUntil monotime.Time
	// valueWasRead is set if a hold has ended because the client has read its sequence value.
	valueWasRead bool
	// unanalysedRequests counts the requests that have used or renewed a hold although it was not known whether they read the sequence
	// value. Its limit is maxUnanalysedRequests.
	unanalysedRequests uint8
}

type holdState uint8

const (
	noHold holdState = iota
	// holdWanted: the transaction has called nextval(), and is not over yet.
	holdWanted
	holding
)

// JoinLease resets h, adds it to the features of l, and returns it.
func (h *BackendHold) JoinLease(l *relay.Lease, waste *WastedHoldTime) *BackendHold {
	*h = BackendHold{Lease: l, waste: waste}
	l.AddFeature(h)
	return h
}

// IsActiveOrPending reports whether the connection is being held for lastval_wait, or will be after the open transaction. h may be nil.
func (h *BackendHold) IsActiveOrPending() bool { return h != nil && h.state != noHold }

// DropForPinnedClient stops keeping the connection for lastval_wait, because the client is pinned and keeps it anyway. If the wait was
// about to begin, it remembers when the wait would have ended, for HasRecentNextval.
func (h *BackendHold) DropForPinnedClient() {
	if h.state == holdWanted {
		h.valueFreshUntil = h.Now().Add(h.Route.LastvalWait)
	}
	*h = BackendHold{Lease: h.Lease, waste: h.waste, valueFreshUntil: h.valueFreshUntil}
}

// HasRecentNextval reports whether a pinned client has called nextval() within lastval_wait, and has not read the value yet. h may be nil.
func (h *BackendHold) HasRecentNextval() bool {
	return h != nil && h.valueFreshUntil != 0 && h.Now() < h.valueFreshUntil
}

// RequestNeedsRecentNextval reports whether HasRecentNextval is true, and the request at the start of p may read the sequence value or
// prepare a statement that does. h may be nil.
func (h *BackendHold) RequestNeedsRecentNextval(p []byte) bool {
	if !h.HasRecentNextval() {
		return false
	}
	next := h.AnalyseRequest(p)
	return next.OnlyManagesStatements() || next.MayCallCurrval(h.CurrentCatalog().Catalog)
}

// sequenceSource identifies a table or function through which clients call nextval(). If the field name is 0, it stands for all those
// tables and functions of the database after which no client has called currval() or lastval() yet.
type sequenceSource struct {
	database *catalogcache.Watch
	name     uint32
}

// WastedHoldTime adds up, for each sequenceSource, how long one event loop's connections were held without use while other clients waited.
// The zero value is ready to use.
type WastedHoldTime struct {
	bySource map[sequenceSource]time.Duration
}

// maxWastedHoldTime is how long, in total, connections may be kept in vain after nextval() while other clients wait. It applies to each
// table or function that calls nextval() (sequenceSource). The total starts again from zero whenever a client reads a sequence value from
// that source.
const maxWastedHoldTime = 3 * time.Second

// wastedTimeKey returns the key in WastedHoldTime that is charged for a hold. The parameter name identifies the table or function through
// which nextval() was called.
func (h *BackendHold) wastedTimeKey(name uint32) sequenceSource {
	source := sequenceSource{h.Route.CatalogWatch, name}
	if _, wasAskedFor := h.waste.bySource[source]; !wasAskedFor && name != relay.UnknownSequence {
		source.name = 0
	}
	return source
}

func (h *BackendHold) isWorthHolding(name uint32) bool {
	if name == 0 || h.Route.LastvalWait == 0 {
		return false
	}
	return h.waste.bySource[h.wastedTimeKey(name)] < maxWastedHoldTime
}

// NoteSequenceUse is called for a statement that is being sent and may use a sequence. After nextval(), it decides whether the client will
// keep its connection beyond the transaction. A statement that returns the value of currval() or lastval() ends that hold.
func (h *BackendHold) NoteSequenceUse(use relay.SequenceUse) {
	session := h.Session
	if !use.CallsCurrval {
		session.LastNextvalSource = use.NextvalSourceID
		session.PreferLastBackendLeases = client.MaxPreferLastBackendLeases
		h.state = noHold
		if !use.IsUnreadable && h.isWorthHolding(use.NextvalSourceID) {
			h.state = holdWanted
		}
		return
	}
	// The catalog will lack the new caller of currval() for a moment, so time wasted earlier must not prevent holds for it.
	if use.DefinesCurrvalCaller {
		client.PutBounded(&h.waste.bySource, sequenceSource{h.Route.CatalogWatch, relay.UnknownSequence}, 0)
	}
	if session.LastNextvalSource != 0 {
		client.PutBounded(&h.waste.bySource, sequenceSource{h.Route.CatalogWatch, session.LastNextvalSource}, 0)
	}
	if use.ReturnsCurrval {
		h.valueFreshUntil = 0
	}
	// The hold goes on after an INSERT that uses the value without returning it, because more such rows may follow.
	if use.ReturnsCurrval && h.IsActiveOrPending() {
		h.state = noHold
		h.valueWasRead = true
	}
}

// MayKeepCachedNumbers reports whether a sequence may have cached numbers, which DISCARD SEQUENCES would waste, and the client's next
// request needs no discard. inTransaction is true if a BEGIN that Fencepost has held back is sent before that request.
func (h *BackendHold) MayKeepCachedNumbers(next *request.Request, inTransaction bool) bool {
	known := h.CurrentCatalog()
	if !known.MayHaveCachedSequences() || next.HasUnanalysedSQL() || h.catalogMayLackReader(known) {
		return false
	}
	effects := next.IndirectSideEffects(known.Catalog)
	mayCallNextval := effects.SequenceKey != 0 || inTransaction || !next.IsOneSelectOrDML()
	if h.Session.AsksForSequenceValues && mayCallNextval {
		return false
	}
	return !h.NeedsSequenceDiscard(&effects)
}

// catalogMayLackReader reports whether any statement may read a sequence value, although the catalog does not show that.
func (h *BackendHold) catalogMayLackReader(known relay.CatalogSnapshot) bool {
	switch {
	case h.Route.SessionIsolation == shared.IsolateAlways:
		return true
	case h.Route.SessionIsolation == shared.IsolateBySQLText:
		return h.DatabaseUsesLastval(known)
	}
	// DDL may have attached an existing function to a table.
	return known.IsOutdated && (h.DatabaseUsesLastval(known) || known.UnionOfAllEffects().Flags&catalog.RunsOpaqueCode != 0)
}

// HoldAfterTransaction is called after a transaction. It reports whether the client keeps its connection, in case it calls currval() or
// lastval() next. If the hold begins now, it starts the timer for lastval_wait.
func (h *BackendHold) HoldAfterTransaction() bool {
	// The rest of a pipeline may have waited for this transaction's answers, and may read the value again.
	if h.valueWasRead && len(h.Conn.Stashed()) > 0 {
		h.state = holdWanted
	}
	h.valueWasRead = false
	if h.state == holdWanted {
		h.state = holding
		h.heldSince = h.Now()
		h.Backend.WakeHolderAfter(h.Route.LastvalWait)
	}
	return h.state == holding
}

// IsHoldingIdleBackend reports whether the client keeps an idle connection only in case its next request reads the sequence value.
func (h *BackendHold) IsHoldingIdleBackend() bool {
	return h.IsActiveOrPending() && h.Server.Idle()
}

// maxUnanalysedRequests returns how many requests of one lease may run on the connection kept after nextval(), although it is not known
// whether they call currval() or lastval(). Each such request can start the wait again, so without a limit a busy client could keep the
// connection forever.
func (h *BackendHold) maxUnanalysedRequests(known relay.CatalogSnapshot) uint8 {
	// Many inserted rows may refer to one parent row, each through a column default that calls currval().
	if known.IsOutdated && h.DatabaseUsesLastval(known) {
		return 64
	}
	return 8
}

// TryServeOnHeldBackend reports whether the request at the start of p should run on the held connection, because it may read the sequence
// value. If it returns false, the hold has usually ended, and the request must queue for a connection as usual. The hold goes on only if
// more of the request must arrive before the decision.
func (h *BackendHold) TryServeOnHeldBackend(p []byte) bool {
	next, known := h.AnalyseRequest(p), h.CurrentCatalog()
	if next.OnlyManagesStatements() || next.MayCallCurrval(known.Catalog) {
		return true
	}
	hasUnreadText, willGrow := next.HasUnanalysedSQL(), request.ExpectsNoAnswerYet(p)
	if willGrow && !hasUnreadText && len(p) < wire.HeaderSize+sqltext.MaxAnalyzedBytes {
		return false // The rest of the request may still read the value. The hold goes on until its time limit.
	}
	isPipeline := next.Len < len(p) // A later request of the pipeline may read the value.
	isUnread := hasUnreadText || willGrow || isPipeline || next.ShowsNoStatementYet()
	mayAsk := isUnread || h.unknownCodeMayCallLastval(known)
	// A connection that quick_pool_size reserves for quick transactions is lost to them if it blocks on a lock. The mere possibility of a
	// currval() is therefore not enough to keep such a connection.
	isUnfounded := mayAsk && lane.IsQuickPoolConn(h.Backend) && !h.DatabaseUsesLastval(known)
	if mayAsk && !isUnfounded && h.unanalysedRequests < h.maxUnanalysedRequests(known) {
		h.unanalysedRequests++
		return true
	}
	h.endUnusedHold()
	return false
}

// unknownCodeMayCallLastval reports whether a request should get the held connection because a default, view or function that is missing
// from the catalog may call lastval(). A request on a held connection skips the fence, so with fence = "always" there must also be a sign
// that the database uses lastval().
func (h *BackendHold) unknownCodeMayCallLastval(known relay.CatalogSnapshot) bool {
	return known.IsOutdated && (h.Route.Spec.Fence != lane.FenceAlways || h.DatabaseUsesLastval(known))
}

// Expire is called when lastval_wait has passed, and normally ends the hold. A request that is in progress has arrived in time, and may be
// the Parse of the statement that reads the sequence value. In that case the wait starts again after the request, as often as
// maxUnanalysedRequests allows.
func (h *BackendHold) Expire() {
	isInUse := h.state == holding && !h.Server.IsBetweenRequests()
	if isInUse && h.unanalysedRequests < h.maxUnanalysedRequests(h.CurrentCatalog()) {
		h.unanalysedRequests++
		h.state = holdWanted
		return
	}
	h.endUnusedHold()
}

// endUnusedHold ends a hold during which the sequence value was not read, and counts its time as wasted if other clients are waiting. It
// does nothing unless a hold has begun.
func (h *BackendHold) endUnusedHold() {
	if h.state != holding {
		return
	}
	h.state = noHold
	if lane.Wanted(h.Backend) {
		account := h.wastedTimeKey(h.Session.LastNextvalSource)
		client.PutBounded(&h.waste.bySource, account, h.waste.bySource[account]+h.Now().Sub(h.heldSince))
	}
}
