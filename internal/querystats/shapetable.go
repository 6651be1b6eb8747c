// Package querystats counts statements by shape, which is a statement's text without its constants (see package sqltext). It includes two
// times that only a pooler can see: the wait for a server connection, and the time for which a transaction holds the connection after the
// statement (docs/dev/decisions/0045-holders-and-queries.md).
//
// The package is pure. Each event loop has a ShapeTable, and each server connection has a LeaseTracker. The tracker follows the messages of
// the connection's current holder, and records them in the table. MergeRows combines the rows of several tables. An ordinary request causes
// an allocation only if its shape or its application is new.
package querystats

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"fencepost/internal/cacheline"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The bounds of a table.
const (
	MaxShapes         = 2000
	MaxShapeTextBytes = 1024 // bytes of a shape's text

	shapesKeptOnEviction = MaxShapes * 3 / 4 // the shapes that remain after a full table has evicted
	maxApplications      = 32                // per shape
	maxPools             = 256               // pools that have an overflow shape of their own
)

// OverflowLabel is the name under which shapes, or the applications of a shape, are reported if they have no row of their own.
const OverflowLabel = "other"

// PoolKey names a pool.
type PoolKey struct{ Database, User string }

// ShapeCounts are the statistics of a shape, which is a statement's text without its constants.
type ShapeCounts struct {
	Calls  uint64        // successful executions, as in pg_stat_statements
	Errors uint64        // executions that failed, were refused or were cut off
	Waited time.Duration // time waited for a server connection
	Server time.Duration // time from the request to the end of its answer
	Idle   time.Duration // time idle in a transaction after the statement
}

// ConnectionHeldTime returns how long the counted statements have kept server connections from other clients.
func (c *ShapeCounts) ConnectionHeldTime() time.Duration { return c.Server + c.Idle }

func (c *ShapeCounts) add(o *ShapeCounts) {
	c.Calls += o.Calls
	c.Errors += o.Errors
	c.Waited += o.Waited
	c.Server += o.Server
	c.Idle += o.Idle
}

// shapeStats holds the statistics of one shape in one pool. A LeaseTracker may still point to a shapeStats that the table has evicted. The
// shape is inserted again when the tracker records something for it.
type shapeStats struct {
	pool       PoolKey
	key        uint64 // the pool's hash XOR id
	id         uint64 // the shape's hash; 0 for an overflow shape
	text       string
	isControl  bool // a control statement: transaction control or SET, which is hardly why a batch is slow
	isBoundary bool // the statement begins or ends a transaction
	isInTable  bool
	// failuresInARow counts the errors since the statement's last success.
	failuresInARow int32
	// failureScore grows by the pgerr.MinSuccessesPerError of each error, and shrinks by one with each success. It therefore rises if the
	// statement fails more often than a healthy one would (see brokenFailureScore).
	failureScore int32

	total, ofEvictedApplications ShapeCounts // ofEvictedApplications is the part of total whose applications have been evicted.
	applications                 []applicationStats
}

// applicationStats holds the counts of one application for a shape. It stores a copy of the name inline, because the caller's string is a
// substring of all the client's parameters and would keep them in memory.
type applicationStats struct {
	nameBytes [wire.MaxName]byte
	nameLen   uint8
	ShapeCounts
}

func newApplicationStats(name string, c *ShapeCounts) applicationStats {
	a := applicationStats{ShapeCounts: *c}
	a.nameLen = uint8(copy(a.nameBytes[:], name))
	return a
}

func (a *applicationStats) name() string { return string(a.nameBytes[:a.nameLen]) }

// ShapeTable holds one event loop's query statistics by shape, which is a statement's text without its constants. Seed must be set before
// the first use.
type ShapeTable struct {
	Seed maphash.Seed

	byKey                  map[uint64]*shapeStats
	shapes, overflowShapes []*shapeStats
	// textCache maps recent statement texts to their shapes, so that a text need not be parsed again. It stores only the texts' hashes.
	textCache       [1024]textCacheEntry
	answeredScratch []answeredRun // reusable memory for LeaseTracker.RecordAnswers
	textScratch     []byte        // reusable memory for the text of a statement
}

// textCacheEntry maps the hash of a statement's text to its shape.
type textCacheEntry struct {
	textHash uint64
	shape    *shapeStats
}

// cacheEntry returns the entry of textCache for a text. On a cache miss the entry's shape is nil, and the caller may set it.
func (t *ShapeTable) cacheEntry(poolKey uint64, text []byte) *textCacheEntry {
	return t.cacheEntryByHash(poolKey, maphash.Bytes(t.Seed, text))
}

// cacheEntryByHash is like cacheEntry, for a text whose hash is already known.
func (t *ShapeTable) cacheEntryByHash(poolKey, textHash uint64) *textCacheEntry {
	h := textHash ^ poolKey
	slot := &t.textCache[h%uint64(len(t.textCache))]
	if slot.textHash != h || slot.shape != nil && !slot.shape.isInTable {
		*slot = textCacheEntry{textHash: h}
	}
	return slot
}

func (t *ShapeTable) hashPool(p PoolKey) uint64 { return maphash.Comparable(t.Seed, p) }

// statementReader reads the statements in the text of a message. A text without its terminating zero byte counts as truncated.
type statementReader struct {
	sqltext.Lexer
	isTruncated bool
}

// maxParsedBytes is how much of a text is read.
const maxParsedBytes = 256 << 10

func newStatementReader(text []byte) statementReader {
	r := statementReader{Lexer: sqltext.NewLexer(text[:min(len(text), maxParsedBytes)])}
	r.isTruncated = len(r.Text()) == min(len(text), maxParsedBytes)
	return r
}

// nextShape returns the shape of the next statement in r, and adds it to the table if it is new. It returns nil if no statement is left.
func (t *ShapeTable) nextShape(p PoolKey, poolKey uint64, r *statementReader) *shapeStats {
	again := *r
	id := uint64(r.NextShapeHash(r.isTruncated))
	if id == 0 {
		return nil
	}
	if s := t.byKey[poolKey^id]; s != nil {
		return s
	}
	s := cacheline.NewPadded(shapeStats{pool: p, key: poolKey ^ id, id: id, text: again.NextShapeText(r.isTruncated, MaxShapeTextBytes)})
	verb, _, _ := strings.Cut(s.text, " ")
	s.isControl = slices.Contains(controlVerbs, verb)
	s.isBoundary = isTransactionBoundary(s.text)
	return t.getOrInsert(s)
}

var controlVerbs = []string{"begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release", "set"}

// cachedShape returns the shape of the first statement in text, using textCache. It is for a text that is likely to have occurred before,
// byte for byte.
func (t *ShapeTable) cachedShape(p PoolKey, poolKey uint64, text []byte) *shapeStats {
	slot := t.cacheEntry(poolKey, text)
	if slot.shape == nil {
		r := newStatementReader(text)
		slot.shape = t.nextShape(p, poolKey, &r)
	}
	return slot.shape
}

// overflowShape returns the entry, labelled OverflowLabel, that counts a pool's statements which have no shape of their own in the table.
// Clients can make up pools, so the pools beyond maxPools share one entry with an empty PoolKey.
func (t *ShapeTable) overflowShape(p PoolKey) *shapeStats {
	if t.byKey[t.hashPool(p)] == nil && len(t.overflowShapes) >= maxPools {
		p = PoolKey{}
	}
	key := t.hashPool(p)
	if s := t.byKey[key]; s != nil {
		return s
	}
	s := cacheline.NewPadded(shapeStats{pool: p, key: key, text: OverflowLabel})
	t.addToIndex(s)
	t.overflowShapes = append(t.overflowShapes, s)
	return s
}

func (t *ShapeTable) addToIndex(s *shapeStats) {
	if t.byKey == nil {
		t.byKey = map[uint64]*shapeStats{}
	}
	t.byKey[s.key], s.isInTable = s, true
}

// getOrInsert returns the table's entry for the same pool and shape as s. If the table has no such entry, s is inserted.
func (t *ShapeTable) getOrInsert(s *shapeStats) *shapeStats {
	if s.id == 0 {
		return t.overflowShape(s.pool)
	}
	if same := t.byKey[s.key]; same != nil {
		return same
	}
	if len(t.shapes) >= MaxShapes {
		t.evictLightest()
	}
	t.addToIndex(s)
	t.shapes = append(t.shapes, s)
	return s
}

// evictLightest moves the counts of the lightest shapes (see heaviestFirst) to their pools' overflow shapes. It evicts many shapes at once,
// so that the cost of sorting is spread over many insertions.
func (t *ShapeTable) evictLightest() {
	heaviestFirst(t.shapes, shapesKeptOnEviction, func(s **shapeStats) *ShapeCounts { return &(*s).total })
	for _, s := range t.shapes[shapesKeptOnEviction:] {
		other := t.overflowShape(s.pool)
		for i := range s.applications {
			other.addCounts(s.applications[i].name(), &s.applications[i].ShapeCounts)
		}
		other.total.add(&s.ofEvictedApplications)
		other.ofEvictedApplications.add(&s.ofEvictedApplications)
		t.removeFromIndex(s)
	}
	t.shapes = slices.Delete(t.shapes, shapesKeptOnEviction, len(t.shapes))
}

// heaviestFirst moves the n heaviest elements to the front of the slice. Half of them are chosen by the time for which they held
// connections, and the other half by their number of executions. That way slow statements cannot displace the frequent ones, nor the
// reverse.
func heaviestFirst[T any](all []T, n int, counts func(*T) *ShapeCounts) {
	type weighed struct {
		of   T
		held time.Duration
		runs uint64
	}
	order := make([]weighed, len(all))
	for i := range all {
		c := counts(&all[i])
		order[i] = weighed{all[i], c.ConnectionHeldTime(), c.Calls + c.Errors}
	}
	slices.SortFunc(order, func(a, b weighed) int { return cmp.Compare(b.held, a.held) })
	slices.SortFunc(order[min(n/2, len(all)):], func(a, b weighed) int { return cmp.Or(cmp.Compare(b.runs, a.runs), cmp.Compare(b.held, a.held)) })
	for i := range order {
		all[i] = order[i].of
	}
}

// redactShape returns the entry under which to count a statement that the server could not parse. Any word of such a statement may be a
// constant that lacks its quotes, and would then show in the statistics. Its entry s is therefore removed in favour of the pool's catch-all
// entry (overflowShape), unless s has been counted as valid SQL before.
func (t *ShapeTable) redactShape(s *shapeStats) *shapeStats {
	if s == nil || s.id == 0 || s.total.Calls+s.total.Errors > 0 {
		return s
	}
	if s.isInTable {
		t.shapes = slices.DeleteFunc(t.shapes, func(o *shapeStats) bool { return o == s })
		t.removeFromIndex(s)
	}
	return t.overflowShape(s.pool)
}

func (t *ShapeTable) removeFromIndex(s *shapeStats) {
	delete(t.byKey, s.key)
	s.isInTable = false
	s.total = ShapeCounts{}
	s.ofEvictedApplications = ShapeCounts{}
	s.applications = nil
}

// Reset forgets all counts.
func (t *ShapeTable) Reset() {
	for _, s := range slices.Concat(t.shapes, t.overflowShapes) {
		t.removeFromIndex(s)
	}
	t.byKey = nil
	t.shapes = nil
	t.overflowShapes = nil
	clear(t.textCache[:])
}

// addCounts adds c to a shape that is in the table, under the given application name. If the shape already has maxApplications, a new
// application replaces the one that has held connections for the shortest time.
func (s *shapeStats) addCounts(name string, c *ShapeCounts) {
	s.total.add(c)
	name = name[:min(len(name), wire.MaxName)]
	for i := range s.applications {
		if a := &s.applications[i]; string(a.nameBytes[:a.nameLen]) == name {
			a.add(c)
			return
		}
	}
	if len(s.applications) < maxApplications {
		s.applications = append(s.applications, newApplicationStats(name, c))
		return
	}
	lightest := &s.applications[0]
	for i := range s.applications {
		if a := &s.applications[i]; a.ConnectionHeldTime() < lightest.ConnectionHeldTime() {
			lightest = a
		}
	}
	s.ofEvictedApplications.add(&lightest.ShapeCounts)
	*lightest = newApplicationStats(name, c)
}
