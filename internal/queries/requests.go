package queries

import (
	"bytes"
	"hash/maphash"
	"time"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Statements knows the prepared statements that a client has beyond its present lease.
type Statements interface {
	// AppendText appends the text of one, or nothing if that is not known.
	AppendText(dst, name []byte) []byte
}

// requests is what a Lease knows of its holder's messages.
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
	r.dropText()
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

// Hint remembers the shape of a text for a caller who knows that text when it comes again. The zero value is ready.
type Hint struct {
	poolKey uint64
	shape   *shape
}

// SentWhole is Sent for a message in one piece. hint is that of its text, if it has one; it may be nil.
func (l *Lease) SentWhole(m *wire.Fragment, now time.Duration, known Statements, hint *Hint) {
	switch {
	case l.table == nil:
		l.keep(m, known)
	case m.Type != wire.MsgDescribe:
		l.message(m.Type, m.Body, now, known, hint)
	}
}

// hinted is the shape that a hint has for this lease, if any.
func (l *Lease) hinted(h *Hint) *shape {
	if h == nil || h.shape == nil || h.poolKey != l.poolKey || !h.shape.listed {
		return nil
	}
	return h.shape
}

func (l *Lease) hint(h *Hint, s *shape) {
	if h != nil {
		*h = Hint{l.poolKey, s}
	}
}

// Sent takes each piece of each message on its way to the server. known is nil if the client's statements end with the lease.
func (l *Lease) Sent(m *wire.Fragment, now time.Duration, known Statements) {
	if l.table == nil {
		l.keep(m, known)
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
		l.message(m.Type, m.Body, now, known, nil)
		return
	}
	if l.text = append(l.text, m.Body[:min(len(m.Body), limit-len(l.text))]...); m.Last {
		l.message(m.Type, l.text, now, known, nil)
		l.dropText()
	}
}

// keep is Sent without a table.
func (l *Lease) keep(m *wire.Fragment, known Statements) {
	if !m.First {
		return
	}
	_, text := cut(m.Body)
	switch m.Type {
	case wire.MsgQuery:
		text = m.Body
		fallthrough
	case wire.MsgParse:
		l.dropText()
		l.text = append(l.text, text[:min(len(text), keptText)]...)
	case wire.MsgBind:
		if name, _ := cut(text); len(name) > 0 || len(l.text) == 0 {
			if l.dropText(); known != nil {
				l.text = known.AppendText(l.text, name)
			}
		}
	}
}

// cut takes a string off the front of a message's body.
func cut(body []byte) (s, rest []byte) {
	if len(body) > 0 && body[0] == 0 { // most names
		return body[:0], body[1:]
	}
	if n := bytes.IndexByte(body, 0); n >= 0 {
		return body[:n], body[n+1:]
	}
	return body, nil
}

func (l *Lease) message(typ byte, body []byte, now time.Duration, known Statements, hint *Hint) {
	if l.head == len(l.open) && now != l.mark {
		l.Settle(now)
	}
	t := l.table
	switch typ {
	case wire.MsgQuery:
		l.query(body, hint)
	case wire.MsgFunctionCall:
		l.push(step{t.other(l.pool), part})
		l.push(step{kind: queryEnd})
	case wire.MsgSync:
		l.deaf = l.deaf && len(l.open)-l.head >= maxOpen
		l.push(step{kind: batchEnd})
	case wire.MsgParse:
		name, text := cut(body)
		s := l.hinted(hint)
		if s == nil {
			s = t.findAgain(l.pool, l.poolKey, text)
			l.hint(hint, s)
		}
		if len(name) == 0 {
			l.unnamed = s
		} else if known == nil {
			remember(&l.statements, l.hash(name), s)
		}
		l.push(step{s, parse})
	case wire.MsgBind:
		portal, rest := cut(body)
		name, _ := cut(rest)
		if s := (step{l.statement(name, known), execute}); len(portal) == 0 {
			l.portal = s
		} else {
			remember(&l.portals, l.hash(portal), s)
		}
	case wire.MsgExecute:
		l.execute(body)
	case wire.MsgClose:
		if name, _ := cut(body); len(name) > 0 && name[0] == wire.ObjectStatement {
			delete(l.statements, l.hash(name[1:]))
		}
	}
}

// query takes the statements of a Query. One that stands alone is remembered, for the next with other numbers.
func (l *Lease) query(text []byte, hint *Hint) {
	t, slot := l.table, &recalled{shape: l.hinted(hint)}
	if slot.shape == nil && len(text) <= maxGist {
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
	l.push(step{kind: queryEnd})
}

// statement finds the shape that a Bind names.
func (l *Lease) statement(name []byte, known Statements) (s *shape) {
	t := l.table
	switch {
	case len(name) == 0 && l.unnamed != nil:
		return l.unnamed
	case known == nil:
		s = l.statements[l.hash(name)]
	default:
		text := known.AppendText(t.text[:0], name)
		s = t.findAgain(l.pool, l.poolKey, text)
		if clear(text); cap(text) <= 64<<10 {
			t.text = text
		}
	}
	if s == nil {
		return t.other(l.pool)
	}
	return s
}

// execute counts the first Execute of a portal as a call, as pg_stat_statements does.
func (l *Lease) execute(body []byte) {
	s := l.portal
	if name, _ := cut(body); len(name) == 0 {
		l.portal.kind = fetch
	} else if s = l.portals[l.hash(name)]; s.shape != nil {
		l.portals[l.hash(name)] = step{s.shape, fetch}
	}
	if s.shape == nil { // a cursor of SQL's, or none
		s = step{l.table.other(l.pool), fetch}
	}
	l.push(s)
}

func (l *Lease) hash(name []byte) uint64 { return maphash.Bytes(l.table.Seed, name) }

// remember begins anew with a full map: what is forgotten counts as Other.
func remember[V any](m *map[uint64]V, key uint64, v V) {
	if *m == nil || len(*m) >= maxNames {
		*m = map[uint64]V{}
	}
	(*m)[key] = v
}

func (l *Lease) push(s step) {
	if l.deaf = l.deaf || len(l.open)-l.head >= maxOpen; l.deaf {
		return
	}
	if len(l.open) == cap(l.open) && l.head > len(l.open)/2 { // a pipeline that never rests
		n := copy(l.open, l.open[l.head:])
		clear(l.open[n:])
		l.open, l.head = l.open[:n], 0
	}
	l.open = append(l.open, s)
}
