package queries

import (
	"hash/maphash"
	"slices"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Statements knows the prepared statements that a client has beyond its present lease.
type Statements interface {
	// AppendBeginning appends at most limit bytes of the text of one, or nothing if that is not known.
	AppendBeginning(dst, name []byte, limit int) []byte
	// TextHash returns a seeded hash of the text of a named one, if that is known. It spares reading the text for each Bind.
	TextHash(name []byte) (hash uint64, found bool)
}

// requests is what a Follower knows of its holder's messages.
type requests struct {
	// text gathers a message that comes in pieces. Without a table it is the beginning of the last statement, until its transaction
	// is over: that is read only if somebody asks.
	text []byte

	unnamed    *shape // nil: not parsed in this lease
	portal     step   // the unnamed one
	statements map[uint64]*shape
	portals    map[uint64]step // both by the hash of the name
}

const (
	keptText = 2 * MaxText
	maxGist  = 8 << 10
	maxNames = 4096 // statements, and portals
	maxHead  = 1024 // of a Bind, Execute or Close: room for its names
)

func (r *requests) forget() {
	if len(r.text) > 0 {
		r.dropText()
	}
	r.unnamed, r.portal, r.statements = nil, step{}, nil
	if len(r.portals) > 0 {
		clear(r.portals)
	}
}

func (r *requests) dropText() {
	if clear(r.text); cap(r.text) > 2*keptText {
		r.text = nil
	}
	r.text = r.text[:0]
}

// hinted is the shape that a hint has for this lease, if any.
func (l *Follower) hinted(h *request.Hint) *shape {
	if h == nil || h.Key != l.poolKey {
		return nil
	}
	if s, _ := h.Shape.(*shape); s != nil && s.listed {
		return s
	}
	return nil
}

func (l *Follower) hint(h *request.Hint, s *shape) {
	if h != nil {
		*h = request.Hint{Key: l.poolKey, Shape: s}
	}
}

// Sent takes each piece of each message on its way to the server. known is nil if the client's statements end with the lease.
func (l *Follower) Sent(m *wire.Fragment, known Statements) {
	beginning := request.Message{Type: m.Type, Size: int32(m.Len), Body: m.Body}
	if l.table == nil {
		if m.First {
			l.keep(beginning, known)
		}
		return
	}
	limit := maxHead
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse:
		limit = maxRead + maxHead
	case wire.MsgBind, wire.MsgExecute, wire.MsgClose, wire.MsgSync, wire.MsgFunctionCall:
	default:
		return
	}
	if m.First && m.Last {
		l.SentWhole(&beginning, known, nil)
		return
	}
	if m.First { // To grow piece by piece would leave four times as much garbage.
		l.text = slices.Grow(l.text, min(int(beginning.Size), limit))
	}
	l.text = append(l.text, m.Body[:min(len(m.Body), limit-len(l.text))]...)
	if m.Last {
		beginning.Body = l.text
		l.SentWhole(&beginning, known, nil)
		l.dropText()
	}
}

// keep is Sent without a table, for the beginning of a message.
func (l *Follower) keep(m request.Message, known Statements) {
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse:
		text := m.Text()
		l.dropText()
		l.text = append(l.text, text[:min(len(text), keptText)]...)
	case wire.MsgBind:
		bind, _ := m.Bind()
		if len(bind.Statement) == 0 && len(l.text) > 0 {
			return // the text is that of its Parse
		}
		l.dropText()
		if known != nil {
			l.text = known.AppendBeginning(l.text, bind.Statement, keptText)
		}
	}
}

// SentWhole is Sent for a message in one piece. hint is that of its text, if it has one; it may be nil.
func (l *Follower) SentWhole(m *request.Message, known Statements, hint *request.Hint) {
	t := l.table
	if t == nil {
		l.keep(*m, known)
		return
	}
	switch m.Type {
	case wire.MsgQuery:
		l.query(m.Body, hint)
	case wire.MsgFunctionCall:
		l.push(step{t.other(l.pool), part})
		l.push(step{kind: queryEnd})
	case wire.MsgSync:
		l.deaf = l.deaf && len(l.open)-l.head >= maxOpen
		l.push(step{kind: batchEnd})
	case wire.MsgParse:
		l.parse(*m, known, hint)
	case wire.MsgBind:
		if m.BindsUnnamed() && l.unnamed != nil {
			l.portal = step{l.unnamed, execute}
			return
		}
		bind, _ := m.Bind()
		bound := step{l.statement(request.Significant(bind.Statement), known), execute}
		if len(bind.Portal) == 0 {
			l.portal = bound
		} else {
			remember(&l.portals, l.hash(bind.Portal), bound)
		}
	case wire.MsgExecute:
		l.execute(m.Portal())
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			delete(l.statements, l.hash(object.Name))
		}
	}
}

// RepeatUnnamed stands for SentWhole with a Parse of the present unnamed statement, a Bind and an Execute.
func (l *Follower) RepeatUnnamed() {
	if l.table != nil && l.unnamed != nil {
		l.portal = step{l.unnamed, fetch}
		l.push(step{l.unnamed, execute})
	}
}

func (l *Follower) parse(m request.Message, known Statements, hint *request.Hint) {
	s := l.hinted(hint)
	if s == nil {
		s = l.table.findAgain(l.pool, l.poolKey, m.Text())
		l.hint(hint, s)
	}
	if m.IsUnnamedParse() {
		l.unnamed = s
	} else if known == nil {
		parsed, _ := m.Parse()
		remember(&l.statements, l.hash(parsed.Name), s)
	}
	l.push(step{s, parse})
}

// query takes the statements of a Query. One that stands alone is remembered, for the next with other numbers.
func (l *Follower) query(text []byte, hint *request.Hint) {
	if s := l.hinted(hint); s != nil {
		l.push(step{s, part})
	} else {
		l.readQuery(text, hint)
	}
	l.push(step{kind: queryEnd})
}

// readQuery takes the statements of a Query whose hint has no shape.
func (l *Follower) readQuery(text []byte, hint *request.Hint) {
	t, slot := l.table, &recalled{}
	if len(text) <= maxGist {
		t.text = sqltext.AppendGist(t.text[:0], text)
		slot = t.recall(l.poolKey, t.text)
		clear(t.text)
	}
	if slot.shape != nil {
		l.push(step{slot.shape, part})
	} else {
		r := read(text)
		for n := 0; ; n++ {
			s := t.find(l.pool, l.poolKey, &r)
			if s == nil {
				break
			}
			if l.push(step{s, part}); n > 0 {
				s = nil
			}
			slot.shape = s
		}
	}
	l.hint(hint, slot.shape)
}

// statement finds the shape that a Bind names.
func (l *Follower) statement(name []byte, known Statements) (s *shape) {
	t := l.table
	switch {
	case len(name) == 0 && l.unnamed != nil:
		return l.unnamed
	case known == nil:
		s = l.statements[l.hash(name)]
	default:
		s = l.knownStatement(name, known)
	}
	if s == nil {
		return t.other(l.pool)
	}
	return s
}

// knownStatement finds the shape of a statement that the client has beyond this lease, or returns nil.
func (l *Follower) knownStatement(name []byte, known Statements) *shape {
	hash, hasHash := known.TextHash(name)
	if !hasHash {
		return l.readStatement(name, known)
	}
	if s := l.table.recallHash(l.poolKey, hash).shape; s != nil {
		return s
	}
	s := l.readStatement(name, known) // it may give the place of that hash to another
	l.table.recallHash(l.poolKey, hash).shape = s
	return s
}

// readStatement is knownStatement by the statement's text.
func (l *Follower) readStatement(name []byte, known Statements) *shape {
	t := l.table
	text := known.AppendBeginning(t.text[:0], name, maxRead+maxHead)
	s := t.findAgain(l.pool, l.poolKey, text)
	clear(text)
	if cap(text) <= 64<<10 {
		t.text = text
	}
	return s
}

// execute counts the first Execute of a portal as a call, as pg_stat_statements does.
func (l *Follower) execute(name []byte) {
	s := l.portal
	if len(name) == 0 {
		l.portal.kind = fetch
	} else if s = l.portals[l.hash(name)]; s.shape != nil {
		l.portals[l.hash(name)] = step{s.shape, fetch}
	}
	if s.shape == nil { // a cursor of SQL's, or none
		s = step{l.table.other(l.pool), fetch}
	}
	if last := len(l.open) - 1; last >= l.head && l.open[last] == (step{s.shape, parse}) && !l.deaf {
		l.open[last] = s // An error of the Parse, and its time, count for the same shape.
		return
	}
	l.push(s)
}

func (l *Follower) hash(name []byte) uint64 {
	return maphash.Bytes(l.table.Seed, request.Significant(name))
}

// remember begins anew with a full map: what is forgotten counts as Other.
func remember[V any](m *map[uint64]V, key uint64, v V) {
	if *m == nil || len(*m) >= maxNames {
		*m = map[uint64]V{}
	}
	(*m)[key] = v
}

func (l *Follower) push(s step) {
	if len(l.open) == cap(l.open) {
		l.makeRoom()
	}
	if !l.deaf {
		l.open = append(l.open, s)
	}
}

// makeRoom is for a deep pipeline, and for one that never rests.
func (l *Follower) makeRoom() {
	switch {
	case len(l.open)-l.head >= maxOpen:
		l.deaf = true
	case l.head > len(l.open)/2:
		n := copy(l.open, l.open[l.head:])
		clear(l.open[n:])
		l.open, l.head = l.open[:n], 0
	}
}
