package prepared

import (
	"encoding/binary"
	"hash/maphash"
	"maps"

	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Prefix begins the names of statements on servers.
const Prefix = sqltext.SharedStatementPrefix

// nothing is a name that no server has a statement of: a Close of it succeeds and a Bind of it fails.
const nothing = Prefix + "0"

// taken is a name that a Parse fails for. emptyText is what follows it in a Parse that makes it so.
const (
	taken     = "fencepost taken"
	emptyText = "\x00\x00\x00"
)

// Budget bounds the memory that the statements of all clients take together.
type Budget interface {
	// Fits reports whether there is room for so many more bytes.
	Fits(bytes int) bool
	// Spares is Fits for unnamed texts, which idle clients keep without need: they leave half of the room to named statements.
	Spares(bytes int) bool
	// SparesLong is Spares for the unnamed texts of a LongParse, which leave seven eighths of the room.
	SparesLong(bytes int) bool
	// Borrow returns empty memory for a text that is dropped as soon as it has been analysed, or nil if there is no room. Such texts have a
	// share of their own, which idle clients cannot fill. Return gives the memory back, on any goroutine.
	Borrow(bytes int) []byte
	Return(memory []byte)
	// Allocate returns empty memory for a long text, and Recycle takes such memory once nothing refers to it. Neither counts any bytes.
	Allocate(bytes int) []byte
	Recycle(memory []byte)
	// Add counts bytes, or gives them back if negative.
	Add(bytes int)
}

// Clock orders the Parses of all event loops. It only counts up; *atomic.Uint64 is one.
type Clock interface {
	Load() uint64
	Add(delta uint64) uint64
}

// The memory that a name and a statement take beside their characters: structs and entries of maps.
const (
	nameCost      = 160
	statementCost = 192
)

// Statement is a text with its parameter types, shared by all clients and server connections of an event loop that have it.
type Statement struct {
	text    string // what follows the name in a Parse: SQL, a zero byte, the parameter types that the client declared
	key     string
	refs    int
	owners  int // of refs: names of clients. It counts against the Budget while there are any
	closing int // of refs: unanswered Closes, which give the name back if the server skips them
	facts   sqltext.Facts
	reach   cachedSideEffects
	choice  standbyVerdict
	// lastJobBy is the catalog of the last Names.ReanalysisJob.
	lastJobBy catalog.InstanceID
	// textHash is 0 until Names.TextHash has needed it.
	textHash uint64
	// arrivingBytes is the length of a text that is not there yet (LongParse) or any more (dropOversizedText). Such a statement has no key.
	arrivingBytes int
}

func (s *Statement) isLong() bool { return len(s.text) > sqltext.MaxAnalyzedBytes }

// size is what the statement counts for in bounds on bytes.
func (s *Statement) size() int { return len(s.text) + s.arrivingBytes }

// cost is what one more name for the statement takes of the Budget.
func (s *Statement) cost(name int) int {
	if s.owners > 0 {
		return nameCost + name
	}
	return nameCost + name + statementCost + len(s.key) + s.arrivingBytes
}

// significant is the part of a statement's name that PostgreSQL compares.
func significant(name []byte) []byte { return request.TruncateName(name) }

// Store holds the statements of an event loop. Budget, Clock and Seed must be set before the first use.
type Store struct {
	Budget Budget
	Clock  Clock
	Seed   maphash.Seed

	byKey map[string]*Statement
	most  int // the largest length that byKey has had
	key   []byte
	spare [][]byte                     // memory for the unnamed texts of pipelines
	seen  *[recentTextSlots]recentText // from the first AutoPrepareUnnamed on
}

// intern finds or makes the statement of a text and holds it once more. env is what its analysis depends on beside the
// text.
func (s *Store) intern(env string, text []byte) *Statement {
	s.key = append(append(append(s.key[:0], env...), 0), text...)
	st := s.internKey(s.key, len(env)+1)
	if cap(s.key) > 64<<10 {
		s.key = nil
	}
	return st
}

// internKey is intern for a key that is already put together. The text begins at textStart.
func (s *Store) internKey(key []byte, textStart int) *Statement {
	if st := s.byKey[string(key)]; st != nil {
		st.refs++
		return st
	}
	kept := string(key)
	st := &Statement{key: kept, text: kept[textStart:], refs: 1, facts: sqltext.AnalyzePrepared(key[textStart:], nil)}
	s.add(st)
	return st
}

// internAnalysed is internKey for a long text.
func (s *Store) internAnalysed(found *textAnalysis, textStart int) *Statement {
	st := s.byKey[found.key]
	if st == nil {
		st = &Statement{key: found.key, text: found.key[textStart:], facts: found.facts}
		s.add(st)
	}
	st.refs++
	st.reach = found.sideEffects
	st.lastJobBy = nil
	return st
}

func (s *Store) add(st *Statement) {
	if s.byKey == nil {
		s.byKey = map[string]*Statement{}
	}
	s.byKey[st.key] = st
	s.most = max(s.most, len(s.byKey))
}

// Shrink releases spare memory. A map keeps the memory of its largest length, so one that is mostly empty is made anew.
func (s *Store) Shrink() {
	s.spare = nil
	if len(s.byKey) < s.most/4 {
		s.byKey = maps.Collect(maps.All(s.byKey))
		s.most = len(s.byKey)
	}
}

func (s *Store) release(st *Statement) {
	st.refs--
	if st.refs == 0 {
		delete(s.byKey, st.key)
	}
}

// dropOversizedText frees a text above MaxCacheBytes once no client has it, because no limit would cover it then. The statement
// keeps its size, so that each connection which has it closes it before the next named Parse.
func (s *Store) dropOversizedText(st *Statement) {
	if len(st.text) <= MaxCacheBytes || st.owners > 0 || st.closing > 0 {
		return
	}
	delete(s.byKey, st.key)
	st.arrivingBytes = len(st.text)
	st.key, st.text = "", ""
}

func appendMessage(out []byte, typ byte, body int) []byte {
	return binary.BigEndian.AppendUint32(append(out, typ), uint32(body+4))
}

func appendParse[T string | []byte](out []byte, name string, text T) []byte {
	return append(appendParseHead(out, name, len(text)), text...)
}

// appendParseHead appends a Parse up to the end of its name.
func appendParseHead(out []byte, name string, textLen int) []byte {
	out = appendMessage(out, wire.MsgParse, len(name)+1+textLen)
	return append(append(out, name...), 0)
}

func appendClose[T string | []byte](out []byte, name T) []byte {
	out = appendMessage(out, wire.MsgClose, 1+len(name)+1)
	return append(append(append(out, wire.ObjectStatement), name...), 0)
}

// appendFailing appends a Bind that no server can carry out.
func appendFailing(out []byte) []byte {
	out = appendMessage(out, wire.MsgBind, 1+len(nothing)+1+6)
	return append(append(append(out, 0), nothing...), 0, 0, 0, 0, 0, 0, 0)
}
