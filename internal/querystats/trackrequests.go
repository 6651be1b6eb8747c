package querystats

import (
	"hash/maphash"
	"slices"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// PreparedStatements gives access to a client's prepared statements that outlive its current lease.
type PreparedStatements interface {
	// AppendTextPrefix appends at most limit bytes of the named statement's text, or nothing if the text is not known.
	AppendTextPrefix(dst, name []byte, limit int) []byte
	// TextHash returns a seeded hash of a named statement's text, if the text is known. The hash saves reading the text for each Bind.
	TextHash(name []byte) (hash uint64, found bool)
}

// requestState is what a LeaseTracker remembers of the messages that the holder has sent.
type requestState struct {
	// text accumulates a message that arrives in fragments. Without a ShapeTable, it instead holds the beginning of the last statement
	// until that statement's transaction ends. The statement is then parsed only on demand.
	text []byte

	unnamedStatement *shapeStats // nil if none was parsed in this lease
	unnamedPortal    pendingStep // the step that the next Execute of the unnamed portal will be
	statements       map[uint64]*shapeStats
	portals          map[uint64]pendingStep // statements and portals are keyed by hashName
}

const (
	keptTextBytes       = 2 * MaxShapeTextBytes
	maxCacheKeyBytes    = 8 << 10
	maxNames            = 4096 // bounds the tracked statements, and separately the portals
	maxMessageHeadBytes = 1024 // bytes kept of a Bind, Execute or Close: enough for its names
)

func (r *requestState) reset() {
	if len(r.text) > 0 {
		r.dropText()
	}
	r.unnamedStatement = nil
	r.unnamedPortal = pendingStep{}
	r.statements = nil
	if len(r.portals) > 0 {
		clear(r.portals)
	}
}

func (r *requestState) dropText() {
	clear(r.text)
	if cap(r.text) > 2*keptTextBytes {
		r.text = nil
	}
	r.text = r.text[:0]
}

// shapeFromHint returns the statistics entry that h caches for a statement's shape (its text without constants). It returns nil unless the
// entry belongs to this tracker's pool and is still in the table. h may be nil.
func (l *LeaseTracker) shapeFromHint(h *request.QueryStatsShapeSlot) *shapeStats {
	if h == nil || h.Key != l.poolKey {
		return nil
	}
	if s, _ := h.Shape.(*shapeStats); s != nil && s.isInTable {
		return s
	}
	return nil
}

func (l *LeaseTracker) storeHint(h *request.QueryStatsShapeSlot, s *shapeStats) {
	if h != nil {
		*h = request.QueryStatsShapeSlot{Key: l.poolKey, Shape: s}
	}
}

// RecordSentFragment must be called for each fragment of each message that is sent to the server, unless the message is passed to
// RecordSentMessage. The parameter known is nil if the client's prepared statements end with the lease.
func (l *LeaseTracker) RecordSentFragment(m *wire.Fragment, known PreparedStatements) {
	beginning := request.Message{Type: m.Type, BodySize: int32(m.Len), Body: m.Body}
	if l.table == nil {
		if m.First {
			l.keepLatestText(beginning, known)
		}
		return
	}
	limit := maxMessageHeadBytes
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse:
		limit = maxParsedBytes + maxMessageHeadBytes
	case wire.MsgBind, wire.MsgExecute, wire.MsgClose, wire.MsgSync, wire.MsgFunctionCall:
	default:
		return
	}
	if m.First && m.Last {
		l.RecordSentMessage(&beginning, known, nil)
		return
	}
	if m.First { // Growing the buffer for each fragment would leave four times as much garbage.
		l.text = slices.Grow(l.text, min(int(beginning.BodySize), limit))
	}
	l.text = append(l.text, m.Body[:min(len(m.Body), limit-len(l.text))]...)
	if m.Last {
		beginning.Body = l.text
		l.RecordSentMessage(&beginning, known, nil)
		l.dropText()
	}
}

// keepLatestText keeps the beginning of the statement that m contains or binds. It takes the place of RecordSentMessage when there is no
// ShapeTable. m may be only the beginning of a message.
func (l *LeaseTracker) keepLatestText(m request.Message, known PreparedStatements) {
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse:
		text := m.SQLText()
		l.dropText()
		l.text = append(l.text, text[:min(len(text), keptTextBytes)]...)
	case wire.MsgBind:
		bind, _ := m.AsBind()
		if len(bind.Statement) == 0 && len(l.text) > 0 {
			return // keep the text from the unnamed statement's Parse
		}
		l.dropText()
		if known != nil {
			l.text = known.AppendTextPrefix(l.text, bind.Statement, keptTextBytes)
		}
	}
}

// RecordSentMessage is like RecordSentFragment, for a message in one piece. hint is the cached shape of the message's SQL, and may be nil.
func (l *LeaseTracker) RecordSentMessage(m *request.Message, known PreparedStatements, hint *request.QueryStatsShapeSlot) {
	t := l.table
	if t == nil {
		l.keepLatestText(*m, known)
		return
	}
	switch m.Type {
	case wire.MsgQuery:
		l.trackQuery(m.Body, hint)
	case wire.MsgFunctionCall:
		l.pushStep(pendingStep{t.overflowShape(l.pool), stepQueryStatement})
		l.pushStep(pendingStep{kind: stepQueryEnd})
	case wire.MsgSync:
		l.isSkipping = l.isSkipping && len(l.pending)-l.head >= maxPendingSteps
		l.pushStep(pendingStep{kind: stepSync})
	case wire.MsgParse:
		l.trackParse(*m, known, hint)
	case wire.MsgBind:
		if m.BindsUnnamedToUnnamedPortal() && l.unnamedStatement != nil {
			l.unnamedPortal = pendingStep{l.unnamedStatement, stepExecute}
			return
		}
		bind, _ := m.AsBind()
		bound := pendingStep{l.shapeOfBind(request.TruncateName(bind.Statement), known), stepExecute}
		if len(bind.Portal) == 0 {
			l.unnamedPortal = bound
		} else {
			putBounded(&l.portals, l.hashName(bind.Portal), bound)
		}
	case wire.MsgExecute:
		l.trackExecute(m.ExecutePortalName())
	case wire.MsgClose:
		if object, _ := m.AsDescribeOrClose(); object.IsStatement() {
			delete(l.statements, l.hashName(object.Name))
		}
	}
}

// RecordUnnamedReexecution is a shortcut for calling RecordSentMessage with a repeated Parse of the current unnamed statement, a Bind and
// an Execute.
func (l *LeaseTracker) RecordUnnamedReexecution() {
	if l.table != nil && l.unnamedStatement != nil {
		l.unnamedPortal = pendingStep{l.unnamedStatement, stepFetch}
		l.pushStep(pendingStep{l.unnamedStatement, stepExecute})
	}
}

func (l *LeaseTracker) trackParse(m request.Message, known PreparedStatements, hint *request.QueryStatsShapeSlot) {
	s := l.shapeFromHint(hint)
	if s == nil {
		s = l.table.cachedShape(l.pool, l.poolKey, m.SQLText())
		l.storeHint(hint, s)
	}
	if m.IsUnnamedParse() {
		l.unnamedStatement = s
	} else if known == nil {
		parsed, _ := m.AsParse()
		putBounded(&l.statements, l.hashName(parsed.Name), s)
	}
	l.pushStep(pendingStep{s, stepParse})
}

// trackQuery queues each statement of a Query as awaiting its answer. If there is only one statement, its shape (its text without
// constants) is cached for later queries that differ only in their numbers.
func (l *LeaseTracker) trackQuery(text []byte, hint *request.QueryStatsShapeSlot) {
	if s := l.shapeFromHint(hint); s != nil {
		l.pushStep(pendingStep{s, stepQueryStatement})
	} else {
		l.trackUnhintedQuery(text, hint)
	}
	l.pushStep(pendingStep{kind: stepQueryEnd})
}

// trackUnhintedQuery queues each statement of a Query as awaiting its answer. It is the slow path of trackQuery, for a Query whose shape is
// not cached in hint.
func (l *LeaseTracker) trackUnhintedQuery(text []byte, hint *request.QueryStatsShapeSlot) {
	t, slot := l.table, &textCacheEntry{}
	if len(text) <= maxCacheKeyBytes {
		t.textScratch = sqltext.AppendCacheKey(t.textScratch[:0], text)
		slot = t.cacheEntry(l.poolKey, t.textScratch)
		clear(t.textScratch)
	}
	if slot.shape != nil {
		l.pushStep(pendingStep{slot.shape, stepQueryStatement})
	} else {
		r := newStatementReader(text)
		for n := 0; ; n++ {
			s := t.nextShape(l.pool, l.poolKey, &r)
			if s == nil {
				break
			}
			l.pushStep(pendingStep{s, stepQueryStatement})
			if n > 0 {
				s = nil
			}
			slot.shape = s
		}
	}
	l.storeHint(hint, slot.shape)
}

// shapeOfBind returns the statistics entry of the prepared statement that a Bind names. If the statement is not known, it returns the
// pool's catch-all entry (overflowShape).
func (l *LeaseTracker) shapeOfBind(name []byte, known PreparedStatements) (s *shapeStats) {
	t := l.table
	switch {
	case len(name) == 0 && l.unnamedStatement != nil:
		return l.unnamedStatement
	case known == nil:
		s = l.statements[l.hashName(name)]
	default:
		s = l.shapeOfPrepared(name, known)
	}
	if s == nil {
		return t.overflowShape(l.pool)
	}
	return s
}

// shapeOfPrepared returns the shape of a prepared statement that outlives this lease, or nil if it is not known.
func (l *LeaseTracker) shapeOfPrepared(name []byte, known PreparedStatements) *shapeStats {
	hash, hasHash := known.TextHash(name)
	if !hasHash {
		return l.shapeOfPreparedText(name, known)
	}
	if s := l.table.cacheEntryByHash(l.poolKey, hash).shape; s != nil {
		return s
	}
	s := l.shapeOfPreparedText(name, known) // this may reuse the cache entry of hash for another text
	l.table.cacheEntryByHash(l.poolKey, hash).shape = s
	return s
}

// shapeOfPreparedText is the slow path of shapeOfPrepared, which fetches the statement's text.
func (l *LeaseTracker) shapeOfPreparedText(name []byte, known PreparedStatements) *shapeStats {
	t := l.table
	text := known.AppendTextPrefix(t.textScratch[:0], name, maxParsedBytes+maxMessageHeadBytes)
	s := t.cachedShape(l.pool, l.poolKey, text)
	clear(text)
	if cap(text) <= 64<<10 {
		t.textScratch = text
	}
	return s
}

// trackExecute counts the first Execute of a portal as a call, as pg_stat_statements does.
func (l *LeaseTracker) trackExecute(name []byte) {
	s := l.unnamedPortal
	if len(name) == 0 {
		l.unnamedPortal.kind = stepFetch
	} else if s = l.portals[l.hashName(name)]; s.shape != nil {
		l.portals[l.hashName(name)] = pendingStep{s.shape, stepFetch}
	}
	if s.shape == nil { // a cursor that was declared in SQL, or a portal that does not exist
		s = pendingStep{l.table.overflowShape(l.pool), stepFetch}
	}
	if last := len(l.pending) - 1; last >= l.head && l.pending[last] == (pendingStep{s.shape, stepParse}) && !l.isSkipping {
		l.pending[last] = s // The Execute replaces its Parse, whose error and time would count for the same shape.
		return
	}
	l.pushStep(s)
}

func (l *LeaseTracker) hashName(name []byte) uint64 {
	return maphash.Bytes(l.table.Seed, request.TruncateName(name))
}

// putBounded stores v in a map, and first empties the map if it has maxNames entries. Statements that are forgotten in this way count under
// the overflow shape.
func putBounded[V any](m *map[uint64]V, key uint64, v V) {
	if *m == nil || len(*m) >= maxNames {
		*m = map[uint64]V{}
	}
	(*m)[key] = v
}

func (l *LeaseTracker) pushStep(s pendingStep) {
	if len(l.pending) == cap(l.pending) {
		l.compactPending()
	}
	if !l.isSkipping {
		l.pending = append(l.pending, s)
	}
}

// compactPending is called when the slice of pending steps is full. It stops tracking a pipeline that is too deep, and reclaims the
// answered steps of a pipeline that never drains.
func (l *LeaseTracker) compactPending() {
	switch {
	case len(l.pending)-l.head >= maxPendingSteps:
		l.isSkipping = true
	case l.head > len(l.pending)/2:
		n := copy(l.pending, l.pending[l.head:])
		clear(l.pending[n:])
		l.pending = l.pending[:n]
		l.head = 0
	}
}
