package request

import (
	"bytes"
	"hash/maphash"
	"unsafe"

	"fencepost/internal/cacheline"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Applications send the same few texts again and again, often with different numbers or with a different comment at the end. This file
// caches the analysis of such texts, so that each is analysed once (docs/dev/decisions/0044-sql-is-read-once.md).

const (
	// maxKeyBytes is the length of the longest text that is cached.
	maxKeyBytes = 32 << 10
	// maxCacheBytes bounds the total size of the cached texts. A full cache is emptied.
	maxCacheBytes = 4 << 20
	// maxEvictionCredit is how many attempts of other texts to take its slot a cached text survives without being used itself.
	maxEvictionCredit = 64
)

// AnalysedSQL is what is known of the SQL in a Query or Parse. It has no pointer into the message, so it stays valid when the message moves.
type AnalysedSQL struct {
	// sqlLen is the position of the zero byte that ends the SQL, or 0 if that is not known.
	sqlLen int
	Facts  sqltext.Facts
	cached *sqlCacheEntry // nil if the text is not cached
}

// QueryStatsShapeSlot is the part of a cache entry in which package querystats stores the shape of the SQL (the statement without its
// constants and comments), so that querystats need not read the SQL again.
type QueryStatsShapeSlot struct {
	Key   uint64
	Shape any
}

// sqlCacheEntry holds the analysis of all texts that have the same cache key.
type sqlCacheEntry struct {
	key   []byte
	hash  uint64
	facts sqltext.Facts
	// sideEffects was computed from the catalog whose ID is sideEffectsCatalog. A pointer in place of the ID would keep the catalog in
	// memory after it was replaced.
	sideEffects        catalog.SideEffects
	sideEffectsCatalog catalog.InstanceID
	shape              QueryStatsShapeSlot
	writeFacts         *sqltext.WriteFacts // nil until AnalysedSQL.AnalyseWrites is called
	evictionCredit     uint8
}

// sqlCache is a direct-mapped cache of analysed texts: a text's hash selects the only slot that can hold it.
type sqlCache struct {
	seed  maphash.Seed
	slots [1024]*sqlCacheEntry
	// recentHashes has the hashes of recent texts. A text is cached only when it occurs for the second time, so that texts which never
	// repeat displace nothing.
	recentHashes [4096]uint32
	keyBytes     int
	keyBuffer    []byte // memory for the key of a Query
	analyser     sqltext.SessionReportInterner
}

// AnalyseSQL reads the SQL of a Query or Parse that is about to be sent. Call it once for each message, because a second call would
// make the text look like one that repeats.
func (r *Reader) AnalyseSQL(m Message) AnalysedSQL { return r.sqlCache.analyseMessage(m, true) }

// analyseMessage analyses the SQL of a message, unless the analysis is cached. If mayRemember is false, it adds nothing to the cache.
func (c *sqlCache) analyseMessage(m Message, mayRemember bool) AnalysedSQL {
	text := m.SQLText()
	if !m.IsComplete() {
		return AnalysedSQL{Facts: sqltext.AnalyzePrefix(text)}
	}
	return c.analyseCompleteSQL(text, m.Type == wire.MsgQuery, mayRemember)
}

// AnalysePreparedSQL is like AnalyseSQL, for the text of a prepared statement that is being bound. A text longer than
// sqltext.MaxAnalyzedBytes is not analysed.
func (r *Reader) AnalysePreparedSQL(text []byte) AnalysedSQL {
	if len(text) > sqltext.MaxAnalyzedBytes {
		return AnalysedSQL{Facts: sqltext.UnanalyzedFacts()}
	}
	return r.sqlCache.analyseCompleteSQL(text, false, true)
}

func (c *sqlCache) analyseCompleteSQL(text []byte, isQuery, mayRemember bool) AnalysedSQL {
	if len(text) > maxKeyBytes {
		return AnalysedSQL{Facts: sqltext.Analyze(text, nil)}
	}
	sql, _, _ := cutString(text)
	sqlLen := len(sql)
	sql = sqltext.TrimTrailingComment(sql)
	key := sql
	if isQuery { // a Query has its numbers in the text, and the cache key leaves them out
		c.keyBuffer = sqltext.AppendCacheKey(c.keyBuffer[:0], sql)
		key = c.keyBuffer
	}
	hash := hashOf(c.seed, key)
	if cached := *c.slot(hash); cached != nil && cached.hash == hash && bytes.Equal(cached.key, key) {
		cached.evictionCredit = maxEvictionCredit
		return AnalysedSQL{Facts: cached.facts, cached: cached, sqlLen: sqlLen}
	}

	facts := c.analyser.Analyze(sql)
	if !facts.Has(sqltext.SingleDML) && !OnlyControlsTransaction(facts) {
		// Other kinds of statements are rare and may contain passwords, so they are not cached. Their facts can have offsets into the text,
		// so they must come from the untrimmed text.
		if lostComment := len(text) > len(sql)+1; lostComment {
			facts = c.analyser.Analyze(text)
		}
		return AnalysedSQL{Facts: facts}
	}
	if !mayRemember || !c.shouldCache(hash) {
		return AnalysedSQL{Facts: facts}
	}
	cached := cacheline.NewPadded(sqlCacheEntry{key: bytes.Clone(key), hash: hash, facts: facts, evictionCredit: maxEvictionCredit})
	c.insert(cached)
	return AnalysedSQL{Facts: facts, cached: cached}
}

func (c *sqlCache) slot(hash uint64) **sqlCacheEntry { return &c.slots[hash%uint64(len(c.slots))] }

// shouldCache records an occurrence of a text that is not cached, and reports whether to cache the text.
func (c *sqlCache) shouldCache(hash uint64) bool {
	seen := &c.recentHashes[(hash>>32)%uint64(len(c.recentHashes))]
	if *seen != uint32(hash) {
		*seen = uint32(hash)
		return false
	}
	// Without the eviction credit, two frequent texts that share a slot would keep evicting each other, with an allocation each time.
	if holder := *c.slot(hash); holder != nil && holder.evictionCredit > 0 {
		holder.evictionCredit--
		return false
	}
	return true
}

func (c *sqlCache) insert(text *sqlCacheEntry) {
	slot := c.slot(text.hash)
	if *slot != nil {
		c.keyBytes -= len((*slot).key)
	}
	if c.keyBytes+len(text.key) > maxCacheBytes {
		clear(c.slots[:])
		c.keyBytes = 0
	}
	c.keyBytes += len(text.key)
	*slot = text
}

// OnlyControlsTransaction reports whether a text begins or ends a transaction and leaves the session alone. A SHOW may accompany a BEGIN.
func OnlyControlsTransaction(facts sqltext.Facts) bool {
	switch facts.Kind {
	case sqltext.KindBegin, sqltext.KindCommit, sqltext.KindRollback:
		return facts.Session == nil
	}
	return false
}

// FindSideEffects stores the result of IndirectEffectsOf for text in its first argument, and caches it if possible. t must be the analysis of
// text. hasTypes is true if text is from a Parse that declares parameter types.
func (t *AnalysedSQL) FindSideEffects(effects *catalog.SideEffects, c *catalog.Catalog, text []byte, hasTypes bool) {
	identity := c.InstanceID()
	switch cached := t.cached; {
	case cached == nil || identity == nil:
		*effects = c.IndirectEffectsOf(sqltext.TrimNulAndTrailingComment(text))
	case cached.sideEffectsCatalog == identity:
		*effects = cached.sideEffects
	default:
		cached.sideEffects = c.IndirectEffectsOf(sqltext.TrimNulAndTrailingComment(text))
		cached.sideEffectsCatalog = identity
		*effects = cached.sideEffects
	}
	if hasTypes {
		addParameterTypes(effects, c, text)
	}
}

// AnalyseWrites returns the result of sqltext.AnalyzeWrites for text, and caches it if possible. t must be the analysis of text.
func (t *AnalysedSQL) AnalyseWrites(text []byte) sqltext.WriteFacts {
	if t.cached == nil {
		return sqltext.AnalyzeWrites(text, t.Facts)
	}
	if t.cached.writeFacts == nil {
		t.cached.writeFacts = new(sqltext.AnalyzeWrites(text, t.Facts))
	}
	return *t.cached.writeFacts
}

// QueryStatsShapeSlot returns the place where package querystats may cache the shape of the SQL (the statement without its constants and comments).
// It returns nil if the SQL is not cached.
func (t *AnalysedSQL) QueryStatsShapeSlot() *QueryStatsShapeSlot {
	if t.cached == nil {
		return nil
	}
	return &t.cached.shape
}

// hashOf hashes a text in one go. maphash.Bytes works in pieces, which doubles its cost for a long text.
func hashOf(seed maphash.Seed, text []byte) uint64 {
	const piece = 128
	if len(text) <= piece {
		return maphash.Bytes(seed, text)
	}
	return maphash.Comparable(seed, unsafe.String(unsafe.SliceData(text), len(text)))
}
