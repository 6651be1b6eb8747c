package frontend

import (
	"bytes"
	"encoding/binary"
	"maps"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client's RESET leads back to the settings of its startup packet (own.home), although a server connection begins with others. So SET statements
// are added behind it, to the text of a Query or as messages behind an Execute, and relayed as if they were the client's. It does not see their answers.

// way is what a client needs for that; nil while nothing is under way or prepared.
type way struct {
	// statements and portals are those that reset something, by their names.
	statements, portals map[string]*state.Return
	// before is what statements was before a message that is not answered yet, of the batch with that number.
	before map[string]*state.Return
	batch  uint32

	turned bool // the next message has its additions
	waits  bool // the next message waits until the server owes nothing
	hiding

	// A list is misspelt (state.Respell) in the session, in the block; asks: the request that respells it is due.
	misspelt, misspeltInBlock, asks bool
}

// ourName is that of the statement and the portal that are added.
const ourName = "fencepost home"

// homeward looks at the message that p begins with, behind before. It waits (ed.wait), or turned takes the place of p unless it is nil.
func (ed *edit) homeward(f *Frontend, p, before []byte) (turned []byte) {
	ed.f = f
	w, t := f.own.way, &f.backend.Tracker
	if w != nil {
		passes := w.turned
		w.turned, w.waits = false, false
		if passes || w.before != nil && w.batch != t.Batch() && ed.untilAnswered(before) {
			return nil
		}
	}
	if !lookedAt(p[0]) && p[0] != wire.MsgExecute || t.Skipping() || t.CopyingIn() || t.Pinned() {
		return nil
	}
	if ed.wait = len(p) < wire.HeaderSize; ed.wait {
		return nil
	}
	size := messageSize(p)
	body := messageBody(p, size)
	if p[0] == wire.MsgBind {
		if ed.wait, _ = incomplete(p); !ed.wait {
			w.bind(body)
		}
		return nil
	}
	if size < 0 || size > state.MaxRead {
		return nil
	}
	if ed.wait = len(body) < size; ed.wait {
		return nil
	}
	switch p[0] {
	case wire.MsgQuery:
		turned = ed.homewardQuery(body, before)
	case wire.MsgParse:
		turned = ed.homewardParse(body, before)
	case wire.MsgClose:
		if name, ok := bytes.CutPrefix(body, []byte{wire.ObjectStatement}); ok {
			name, _ = firstName(name)
			ed.restate(string(name), nil, before)
		}
	case wire.MsgExecute:
		turned = ed.homewardExecute(p[:wire.HeaderSize+size], before)
	}
	if turned == nil {
		return nil
	}
	return append(turned, p[wire.HeaderSize+size:]...)
}

func (ed *edit) homewardQuery(sql, before []byte) []byte {
	back := state.Home(sql, ed.f.own.home, true)
	if w := ed.f.own.way; w != nil {
		delete(w.statements, "")
		if name := state.Deallocates(sql); name != "" {
			ed.restate(name, nil, before)
		}
	}
	if back.Text == nil && back.Behind == nil {
		ed.f.own.way.respellBefore(ed, sql)
		return nil
	}
	if ed.untilAnswered(before) {
		return nil
	}
	w := ed.f.own.way
	if back.Text == nil { // DISCARD ALL takes the way of an Execute. Like the Query, that leaves no unnamed statement
		w.hiding = hiding{now: 3}
		return appendMessages(nil, &pgproto3.Parse{Query: string(bytes.TrimSuffix(sql, []byte{0}))}, &pgproto3.Bind{},
			&pgproto3.Close{ObjectType: wire.ObjectStatement}, &pgproto3.Execute{}, &pgproto3.Sync{})
	}
	w.hiding = hiding{behind: back.Added}
	w.sends(&back)
	return wire.AppendQuery(nil, string(back.Text))
}

func (ed *edit) homewardParse(body, before []byte) []byte {
	o := &ed.f.own
	parsed, ok := prepared.ReadParse(body)
	if !ok {
		return nil
	}
	back := state.Home(parsed.Text, o.home, false)
	var runs *state.Return
	if back.Text != nil || back.Behind != nil {
		runs = &state.Return{Behind: back.Behind, Misspells: back.Misspells}
	} else if len(parsed.Name) == 0 && o.way.respellBefore(ed, parsed.Text) {
		return nil
	}
	if ed.restate(string(parsed.Name), runs, before); ed.wait || back.Text == nil {
		return nil
	}
	o.way.turned = true
	turned := append([]byte{wire.MsgParse, 0, 0, 0, 0}, body[:len(body)-len(parsed.Text)]...)
	turned = append(append(turned, back.Text...), parsed.Text[bytes.IndexByte(parsed.Text, 0):]...)
	binary.BigEndian.PutUint32(turned[1:], uint32(len(turned)-1))
	return turned
}

// restate notes that a name stands for back, nil if it resets nothing, unless the next message fails. That may have to wait.
func (ed *edit) restate(name string, back *state.Return, before []byte) {
	o := &ed.f.own
	if back == nil && (o.way == nil || o.way.statements[name] == nil) || ed.untilAnswered(before) {
		return
	}
	w := o.way
	w.before, w.batch = w.statements, ed.f.backend.Tracker.Batch()
	w.statements = maps.Clone(w.before)
	if delete(w.statements, name); back != nil {
		noteReset(w.statements, name, back)
	}
}

// maxResets bounds the statements, and the portals, that are known to reset something. Drivers have one of each text.
const maxResets = 128

func noteReset(names map[string]*state.Return, name string, back *state.Return) {
	for other := range names {
		if len(names) < maxResets {
			break
		}
		delete(names, other)
	}
	names[name] = back
}

// firstName splits off the name that a message's body begins with, as far as PostgreSQL compares it.
func firstName(body []byte) (name, rest []byte) {
	name, rest, _ = bytes.Cut(body, []byte{0})
	return name[:min(len(name), wire.MaxName)], rest
}

// bind notes a Bind. One that fails ends its transaction, and the portal of that name with it.
func (w *way) bind(body []byte) {
	if w == nil {
		return
	}
	portal, rest := firstName(body)
	statement, _ := firstName(rest)
	if back := w.statements[string(statement)]; back != nil {
		noteReset(w.portals, string(portal), back)
	} else {
		delete(w.portals, string(portal))
	}
}

func (ed *edit) homewardExecute(execute, before []byte) (turned []byte) {
	w := ed.f.own.way
	portal, _ := firstName(execute[wire.HeaderSize:])
	back := w.portals[string(portal)]
	if back == nil || ed.untilAnswered(before) {
		return nil
	}
	delete(w.portals, string(portal))
	w.sends(back)
	turned = bytes.Clone(execute)
	if back.Behind == nil {
		return turned
	}
	free := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: ourName}
	turned = appendMessages(turned, free)
	for _, sql := range back.Behind {
		turned = appendMessages(turned, &pgproto3.Parse{Name: ourName, Query: sql}, &pgproto3.Bind{DestinationPortal: ourName, PreparedStatement: ourName},
			&pgproto3.Execute{Portal: ourName}, &pgproto3.Close{ObjectType: wire.ObjectPortal, Name: ourName}, free)
	}
	w.hiding = hiding{behind: []int{1 + 5*len(back.Behind)}}
	return turned
}

func appendMessages(out []byte, messages ...pgproto3.FrontendMessage) []byte {
	for _, m := range messages {
		out, _ = m.Encode(out) // it fails for a gigabyte
	}
	return out
}

// sends notes that the next message runs back.
func (w *way) sends(back *state.Return) {
	w.turned = true
	w.misspelt, w.misspeltInBlock = w.misspelt || back.Misspells, w.misspeltInBlock || back.Misspells
}

// untilAnswered has the next message wait while the server owes anything, so that the next answer is known to be that message's. It reports
// whether it waits. The client has a way afterwards.
func (ed *edit) untilAnswered(before []byte) bool {
	f := ed.f
	if f.own.way == nil {
		f.own.way = &way{statements: map[string]*state.Return{}, portals: map[string]*state.Return{}}
	}
	if f.own.way.waits = owes(f); f.own.way.waits {
		ed.stall(before)
	}
	return ed.wait
}

func owes(f *Frontend) bool {
	t := &f.backend.Tracker
	return !t.Pinned() && !t.CopyingIn() && (t.Outstanding() > 0 || !f.backend.AtBoundary())
}

// holdsBack reports whether the client's next message still waits. w may be nil, as for busy and pass.
func (w *way) holdsBack(f *Frontend) bool { return w != nil && (w.asks || w.waits && owes(f)) }

// busy reports whether something of ours is among what was sent, or is due.
func (w *way) busy() bool { return w != nil && (w.asks || w.before != nil || w.hides()) }

// pass returns what the client gets of the server's answers.
func (w *way) pass(p []byte) []byte {
	if w == nil || w.before == nil && !w.hides() {
		return p
	}
	return w.filter(p, func(failed bool) {
		if w.before != nil && failed {
			w.statements = w.before
		}
		w.before = nil
	})
}

// respellBefore has a block's first statement that takes a snapshot anyway wait for the request that respells. It reports whether it waits.
func (w *way) respellBefore(ed *edit, sql []byte) bool {
	if t := &ed.f.backend.Tracker; w != nil && w.misspeltInBlock && t.AtRest() && t.Status() == wire.TxOpen && state.Plain(sql) {
		w.asks, ed.f.stalled, ed.wait = true, true, true
	}
	return ed.wait
}

// respell sends the request that gives lists the client's spelling, to a server at rest. It reports false if none is due.
func respell(f *Frontend) bool {
	b, w := f.backend, f.own.way
	idle := b.Tracker.Status() == wire.TxIdle
	if idle {
		clear(w.portals)
		w.asks, w.misspelt = w.asks || w.misspelt, false
	}
	if !w.asks {
		if idle && len(w.statements) == 0 {
			f.own.way = nil
		}
		return false
	}
	sql, names := state.Respell(f.own.home, !idle)
	if idle && f.mode != Session {
		runs(f, &state.Report{Does: state.Sets, Names: names})
	}
	f.phase, w.misspeltInBlock = inspecting, false
	b.Tracker.Sent(wire.MsgQuery)
	b.Write(wire.AppendQuery(nil, sql))
	return true
}

// respelt goes on with the client behind that request.
func respelt(f *Frontend, answers []byte) {
	if f.own.repeat(f.backend, answers) {
		respell(f)
		return
	}
	if e := firstError(answers); e != nil {
		f.fail(e)
		return
	}
	f.own.way.asks, f.stalled = false, false
	if out := unasked(answers); len(out) > 0 {
		f.conn.Write(out)
	}
	f.params, f.phase = f.backend.Params, active
	if f.done(); f.phase != ended {
		f.conn.Resume()
	}
}

// unasked are those of the answers to a request of our own that are for the client.
func unasked(answers []byte) (out []byte) {
	var sc wire.Scanner
	for len(answers) > 0 {
		m, n, err := sc.Next(answers)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		if m.Type == wire.MsgNotificationResponse || m.Type == wire.MsgParameterStatus {
			out = append(out, answers[:n]...)
		}
		answers = answers[n:]
	}
	return out
}
