package frontend

import (
	"bytes"
	"hash/maphash"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/queries"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// readings are what a loop remembers of texts that come again, perhaps with other numbers or another comment at their end
// (docs/decisions/0044-sql-is-read-once.md).
type readings struct {
	seed   maphash.Seed
	slots  [1024]*reading
	seen   [4096]uint32 // hashes. A text is kept only at its second sight, so those that never repeat displace nothing
	bytes  int          // of the keys
	gist   []byte
	memory sqltext.Memory
}

// reading is that of the texts with one key.
type reading struct {
	key     []byte
	hash    uint64
	facts   sqltext.Facts
	reach   catalog.Reach
	reachBy catalog.Identity
	shape   queries.Hint
	credit  uint8 // how many more times it keeps its slot against other texts
}

const maxKeyBytes, maxKeysBytes, maxCredit = 32 << 10, 4 << 20, 64

// said is what is known of the text of a Query or Parse.
type said struct {
	facts sqltext.Facts
	kept  *reading // nil if the text is not remembered
}

// read reads the Query or Parse that p begins with.
func (t *readings) read(p []byte) said {
	if len(p) < wire.HeaderSize {
		return said{facts: sqltext.Unread()}
	}
	text, whole := textOf(p)
	if !whole || len(text) > maxKeyBytes {
		return said{facts: textFacts(p)}
	}
	sql := sqltext.Uncommented(text)
	key := sql
	if p[0] == wire.MsgQuery { // a Parse has parameters for its numbers
		t.gist = sqltext.AppendGist(t.gist[:0], sql)
		key = t.gist
	}
	h := maphash.Bytes(t.seed, key)
	slot := &t.slots[h%uint64(len(t.slots))]
	if r := *slot; r != nil && r.hash == h && bytes.Equal(r.key, key) {
		r.credit = maxCredit
		return said{r.facts, r}
	}
	facts := t.memory.Read(sql)
	switch seen := &t.seen[h>>32%uint64(len(t.seen))]; {
	case !facts.Is(sqltext.Plain) && !frames(facts): // the others are rare, may have passwords, and Channels have offsets
		if len(text) > len(sql)+1 {
			facts = t.memory.Read(text)
		}
	case *seen != uint32(h):
		*seen = uint32(h)
	case *slot != nil && (*slot).credit > 0: // two that share a slot would else take turns, with an allocation each time
		(*slot).credit--
	default:
		return said{facts, t.keep(slot, &reading{key: bytes.Clone(key), hash: h, facts: facts, credit: maxCredit})}
	}
	return said{facts: facts}
}

func (t *readings) keep(slot **reading, r *reading) *reading {
	if *slot != nil {
		t.bytes -= len((*slot).key)
	}
	if t.bytes += len(r.key); t.bytes > maxKeysBytes {
		clear(t.slots[:])
		t.bytes = len(r.key)
	}
	*slot = r
	return r
}

// frames reports whether a text begins or ends a block, and does nothing else.
func frames(f sqltext.Facts) bool {
	return f.Session == nil && (f.Kind == sqltext.Begin || f.Kind == sqltext.Commit || f.Kind == sqltext.Rollback)
}

// reach is prepared.Reach of the text that was read.
func (s *said) reach(c *catalog.Catalog, text []byte, types bool) catalog.Reach {
	var reach catalog.Reach
	switch r, by := s.kept, c.Identity(); {
	case r == nil || by == nil:
		reach = c.Reach(sqltext.Uncommented(text))
	case r.reachBy != by:
		r.reach, r.reachBy = c.Reach(sqltext.Uncommented(text)), by
		fallthrough
	default:
		reach = r.reach
	}
	if types {
		prepared.AddTypes(&reach, c, text)
	}
	return reach
}

// hint is where the text's shape is remembered; nil if it is not.
func (s *said) hint() *queries.Hint {
	if s.kept == nil {
		return nil
	}
	return &s.kept.shape
}
