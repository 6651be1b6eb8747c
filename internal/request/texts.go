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

// Applications send the same few texts again and again, often with other numbers or with another comment at the end. This file
// remembers what such texts do, so that each is analysed once (docs/dev/decisions/0044-sql-is-read-once.md).

const (
	// maxKeyBytes is the length of the longest text that is remembered.
	maxKeyBytes = 32 << 10
	// maxCacheBytes bounds all remembered texts together. A full cache is emptied.
	maxCacheBytes = 4 << 20
	// maxCredit is how often a remembered text keeps its slot against other texts without being used itself.
	maxCredit = 64
)

// Text is what is known of the SQL in a Query or Parse. It has no pointer into the message, so it stays valid when the message moves.
type Text struct {
	// sqlLen is the position of the zero byte that ends the SQL, or 0 if that is not known.
	sqlLen int
	Facts  sqltext.Facts
	cached *cachedText // nil if the text is not remembered
}

// Hint is room in which package queries notes the shape of a remembered text, so that it need not read that text again.
type Hint struct {
	Key   uint64
	Shape any
}

// cachedText stands for all texts that have the same key.
type cachedText struct {
	key   []byte
	hash  uint64
	facts sqltext.Facts
	// reach comes from the catalog that reachBy names. A pointer to that catalog would keep it in memory after it was replaced.
	reach   catalog.Reach
	reachBy catalog.Identity
	hint    Hint
	changes *sqltext.Changes // nil until it is asked for
	credit  uint8
}

// textCache has one slot for each group of hashes.
type textCache struct {
	seed  maphash.Seed
	slots [1024]*cachedText
	// seen has the hashes of recent texts. A text is remembered only when it comes for the second time, so that texts which never
	// repeat displace nothing.
	seen     [4096]uint32
	keyBytes int
	gist     []byte // memory for the key of a Query
	analyser sqltext.Memory
}

// ReadText reads the SQL of a Query or Parse that is about to be sent. Call it once for each message, because a second call would
// make the text look like one that repeats.
func (r *Reader) ReadText(m Message) Text { return r.texts.read(m, true) }

// read analyses a text unless it is remembered. With mayRemember false it leaves the cache as it is.
func (c *textCache) read(m Message, mayRemember bool) Text {
	text := m.Text()
	if !m.IsWhole() {
		return Text{Facts: sqltext.ReadBeginning(text)}
	}
	return c.readWhole(text, m.Type == wire.MsgQuery, mayRemember)
}

// ReadPrepared is ReadText for the text of a statement that is being bound. A long one is not read again.
func (r *Reader) ReadPrepared(text []byte) Text {
	if len(text) > sqltext.MaxRead {
		return Text{Facts: sqltext.Unread()}
	}
	return r.texts.readWhole(text, false, true)
}

func (c *textCache) readWhole(text []byte, isQuery, mayRemember bool) Text {
	if len(text) > maxKeyBytes {
		return Text{Facts: sqltext.Read(text, nil)}
	}
	sql, _, _ := cutString(text)
	sqlLen := len(sql)
	sql = sqltext.WithoutLastComment(sql)
	key := sql
	if isQuery { // a Query has its numbers in the text, and the gist leaves them out
		c.gist = sqltext.AppendGist(c.gist[:0], sql)
		key = c.gist
	}
	hash := hashOf(c.seed, key)
	if cached := *c.slot(hash); cached != nil && cached.hash == hash && bytes.Equal(cached.key, key) {
		cached.credit = maxCredit
		return Text{Facts: cached.facts, cached: cached, sqlLen: sqlLen}
	}

	facts := c.analyser.Read(sql)
	if !facts.Is(sqltext.Plain) && !OnlyControlsTransaction(facts) {
		// Such texts are rare and may contain passwords, so they are not remembered. Their facts can have offsets into the text.
		if lostComment := len(text) > len(sql)+1; lostComment {
			facts = c.analyser.Read(text)
		}
		return Text{Facts: facts}
	}
	if !mayRemember || !c.admits(hash) {
		return Text{Facts: facts}
	}
	cached := cacheline.New(cachedText{key: bytes.Clone(key), hash: hash, facts: facts, credit: maxCredit})
	c.remember(cached)
	return Text{Facts: facts, cached: cached}
}

func (c *textCache) slot(hash uint64) **cachedText { return &c.slots[hash%uint64(len(c.slots))] }

// admits notes that a text has come which is not remembered, and reports whether it should be from now on.
func (c *textCache) admits(hash uint64) bool {
	seen := &c.seen[(hash>>32)%uint64(len(c.seen))]
	if *seen != uint32(hash) {
		*seen = uint32(hash)
		return false
	}
	// Without credit, two busy texts that share a slot would take turns, with an allocation each time.
	if holder := *c.slot(hash); holder != nil && holder.credit > 0 {
		holder.credit--
		return false
	}
	return true
}

func (c *textCache) remember(text *cachedText) {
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

// OnlyControlsTransaction reports whether a text begins or ends a transaction and does nothing else.
func OnlyControlsTransaction(facts sqltext.Facts) bool {
	switch facts.Kind {
	case sqltext.Begin, sqltext.Commit, sqltext.Rollback:
		return facts.Session == nil
	}
	return false
}

// FindReach sets reach to ReachOf the text that t was read from. hasTypes says that it is the text of a Parse that declares parameter types.
func (t *Text) FindReach(reach *catalog.Reach, c *catalog.Catalog, text []byte, hasTypes bool) {
	identity := c.Identity()
	switch cached := t.cached; {
	case cached == nil || identity == nil:
		*reach = c.Reach(sqltext.Uncommented(text))
	case cached.reachBy == identity:
		*reach = cached.reach
	default:
		cached.reach = c.Reach(sqltext.Uncommented(text))
		cached.reachBy = identity
		*reach = cached.reach
	}
	if hasTypes {
		addParameterTypes(reach, c, text)
	}
}

// Changes is sqltext.ReadChanges for the text that t was read from.
func (t *Text) Changes(text []byte) sqltext.Changes {
	if t.cached == nil {
		return sqltext.ReadChanges(text, t.Facts)
	}
	if t.cached.changes == nil {
		t.cached.changes = new(sqltext.ReadChanges(text, t.Facts))
	}
	return *t.cached.changes
}

// Hint returns the hint of the text, or nil if the text is not remembered.
func (t *Text) Hint() *Hint {
	if t.cached == nil {
		return nil
	}
	return &t.cached.hint
}

// hashOf hashes a text in one go. maphash.Bytes works in pieces, which doubles its cost for a long text.
func hashOf(seed maphash.Seed, text []byte) uint64 {
	const piece = 128
	if len(text) <= piece {
		return maphash.Bytes(seed, text)
	}
	return maphash.Comparable(seed, unsafe.String(unsafe.SliceData(text), len(text)))
}
