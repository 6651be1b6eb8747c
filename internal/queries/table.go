// Package queries counts statements by shape (sqltext.Shape), with what only a pooler sees of them: the wait for a server connection, and the
// time for which a transaction holds one afterwards (docs/dev/decisions/0045-holders-and-queries.md).
//
// It is pure. Each event loop has a Table, and each server connection a Follower, which follows the messages of its present holder and books
// what it sees in the table. Merge joins the rows of several tables. Nothing allocates but a shape or an application that is new.
package queries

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
	MaxShapes = 2000
	MaxText   = 1024 // bytes of a shape's text

	keptShapes      = MaxShapes * 3 / 4 // when a table is full
	maxApplications = 32                // of one shape
	maxPools        = 256               // with an Other of their own
)

// Other stands for the shapes, or the applications of a shape, that have no row.
const Other = "other"

// Pool names a pool.
type Pool struct{ Database, User string }

// Counts are what is known of a shape.
type Counts struct {
	Calls  uint64        // that succeeded, as in pg_stat_statements
	Errors uint64        // failed, refused or cut off
	Waited time.Duration // for a server connection
	Server time.Duration // from the request to the end of its answer
	Idle   time.Duration // in a transaction, after it
}

// Held is for how long it has kept server connections from others.
func (c *Counts) Held() time.Duration { return c.Server + c.Idle }

func (c *Counts) add(o *Counts) {
	c.Calls += o.Calls
	c.Errors += o.Errors
	c.Waited += o.Waited
	c.Server += o.Server
	c.Idle += o.Idle
}

// shape is one shape in one pool. Leases may point to one that its table has dropped: it comes back when they book something.
type shape struct {
	pool       Pool
	key        uint64 // of the pool and id
	id         uint64 // 0 for Other
	text       string
	framing    bool // it begins or ends a transaction, or sets something: hardly the reason why a batch is slow
	isBoundary bool // it begins or ends a transaction
	listed     bool
	// failuresInARow counts the errors since its last success.
	failuresInARow int32
	// failureDebt grows by the pgerr.Rarity of each error, and shrinks by one with each success.
	failureDebt int32

	total, unnamed Counts // unnamed: of applications that were dropped
	applications   []application
}

// application has its name in place. The caller's string is a part of all of a client's parameters, and would keep them in memory.
type application struct {
	nameBytes [wire.MaxName]byte
	nameLen   uint8
	Counts
}

func newApplication(name string, c *Counts) application {
	a := application{Counts: *c}
	a.nameLen = uint8(copy(a.nameBytes[:], name))
	return a
}

func (a *application) name() string { return string(a.nameBytes[:a.nameLen]) }

// Table has the shapes of one event loop. Seed must be set before the first use.
type Table struct {
	Seed maphash.Seed

	byKey          map[uint64]*shape
	shapes, others []*shape
	// recent spares texts a second reading. It has their hashes, not the texts.
	recent   [1024]recalled
	answered []booking // memory for Follower.Answered
	text     []byte    // and for the text of a statement
}

// recalled is the shape of the text with a hash.
type recalled struct {
	text  uint64
	shape *shape
}

// recall returns the place of a text among the recent ones, which has no shape unless it is that text's.
func (t *Table) recall(poolKey uint64, text []byte) *recalled {
	return t.recallHash(poolKey, maphash.Bytes(t.Seed, text))
}

// recallHash is recall for a text whose hash is known.
func (t *Table) recallHash(poolKey, textHash uint64) *recalled {
	h := textHash ^ poolKey
	slot := &t.recent[h%uint64(len(t.recent))]
	if slot.text != h || slot.shape != nil && !slot.shape.listed {
		*slot = recalled{text: h}
	}
	return slot
}

func (t *Table) keyOf(p Pool) uint64 { return maphash.Comparable(t.Seed, p) }

// reader takes the statements of a message's text, which lacks its zero byte if it was cut.
type reader struct {
	sqltext.Lexer
	cut bool
}

// maxRead is how much of a text is read.
const maxRead = 256 << 10

func read(text []byte) reader {
	r := reader{Lexer: sqltext.Lex(text[:min(len(text), maxRead)])}
	r.cut = len(r.Text()) == min(len(text), maxRead)
	return r
}

// find returns the shape of the next statement, nil if there is none.
func (t *Table) find(p Pool, poolKey uint64, r *reader) *shape {
	again := *r
	id := uint64(r.Shape(r.cut))
	if id == 0 {
		return nil
	}
	if s := t.byKey[poolKey^id]; s != nil {
		return s
	}
	s := cacheline.New(shape{pool: p, key: poolKey ^ id, id: id, text: again.ShapeText(r.cut, MaxText)})
	verb, _, _ := strings.Cut(s.text, " ")
	s.framing = slices.Contains(framingVerbs, verb)
	s.isBoundary = isBoundary(s.text)
	return t.list(s)
}

var framingVerbs = []string{"begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release", "set"}

// findAgain is find for a text that is likely to have come before, byte for byte.
func (t *Table) findAgain(p Pool, poolKey uint64, text []byte) *shape {
	slot := t.recall(poolKey, text)
	if slot.shape == nil {
		r := read(text)
		slot.shape = t.find(p, poolKey, &r)
	}
	return slot.shape
}

// other returns the Other of a pool. Clients can make up pools, so those beyond maxPools share one without a name.
func (t *Table) other(p Pool) *shape {
	if t.byKey[t.keyOf(p)] == nil && len(t.others) >= maxPools {
		p = Pool{}
	}
	key := t.keyOf(p)
	if s := t.byKey[key]; s != nil {
		return s
	}
	s := cacheline.New(shape{pool: p, key: key, text: Other})
	t.index(s)
	t.others = append(t.others, s)
	return s
}

func (t *Table) index(s *shape) {
	if t.byKey == nil {
		t.byKey = map[uint64]*shape{}
	}
	t.byKey[s.key], s.listed = s, true
}

// list returns the listed shape that is the same as s, which becomes it if there is none.
func (t *Table) list(s *shape) *shape {
	if s.id == 0 {
		return t.other(s.pool)
	}
	if same := t.byKey[s.key]; same != nil {
		return same
	}
	if len(t.shapes) >= MaxShapes {
		t.makeRoom()
	}
	t.index(s)
	t.shapes = append(t.shapes, s)
	return s
}

// makeRoom moves the lightest shapes to Other. Many go at once, so that the sorting costs each new shape little.
func (t *Table) makeRoom() {
	heaviestFirst(t.shapes, keptShapes, func(s **shape) *Counts { return &(*s).total })
	for _, s := range t.shapes[keptShapes:] {
		other := t.other(s.pool)
		for i := range s.applications {
			other.book(s.applications[i].name(), &s.applications[i].Counts)
		}
		other.total.add(&s.unnamed)
		other.unnamed.add(&s.unnamed)
		t.drop(s)
	}
	t.shapes = slices.Delete(t.shapes, keptShapes, len(t.shapes))
}

// heaviestFirst brings the n heaviest to the front: one half by their time, and one by their calls. So neither many slow statements nor many
// quick ones displace the other kind.
func heaviestFirst[T any](all []T, n int, counts func(*T) *Counts) {
	type weighed struct {
		of   T
		held time.Duration
		runs uint64
	}
	order := make([]weighed, len(all))
	for i := range all {
		c := counts(&all[i])
		order[i] = weighed{all[i], c.Held(), c.Calls + c.Errors}
	}
	slices.SortFunc(order, func(a, b weighed) int { return cmp.Compare(b.held, a.held) })
	slices.SortFunc(order[min(n/2, len(all)):], func(a, b weighed) int { return cmp.Or(cmp.Compare(b.runs, a.runs), cmp.Compare(b.held, a.held)) })
	for i := range order {
		all[i] = order[i].of
	}
}

// disown returns where a statement counts that the server could not parse. Anything in such a text may be a constant that lacks its quotes, so
// it is not kept, unless it has been SQL before.
func (t *Table) disown(s *shape) *shape {
	if s == nil || s.id == 0 || s.total.Calls+s.total.Errors > 0 {
		return s
	}
	if s.listed {
		t.shapes = slices.DeleteFunc(t.shapes, func(o *shape) bool { return o == s })
		t.drop(s)
	}
	return t.other(s.pool)
}

func (t *Table) drop(s *shape) {
	delete(t.byKey, s.key)
	s.listed, s.total, s.unnamed, s.applications = false, Counts{}, Counts{}, nil
}

// Reset forgets all counts.
func (t *Table) Reset() {
	for _, s := range slices.Concat(t.shapes, t.others) {
		t.drop(s)
	}
	t.byKey, t.shapes, t.others = nil, nil, nil
	clear(t.recent[:])
}

// book adds to a listed shape. An application too many takes the place of the lightest.
func (s *shape) book(name string, c *Counts) {
	s.total.add(c)
	name = name[:min(len(name), wire.MaxName)]
	for i := range s.applications {
		if a := &s.applications[i]; string(a.nameBytes[:a.nameLen]) == name {
			a.add(c)
			return
		}
	}
	if len(s.applications) < maxApplications {
		s.applications = append(s.applications, newApplication(name, c))
		return
	}
	lightest := &s.applications[0]
	for i := range s.applications {
		if a := &s.applications[i]; a.Held() < lightest.Held() {
			lightest = a
		}
	}
	s.unnamed.add(&lightest.Counts)
	*lightest = newApplication(name, c)
}
