package frontend

import (
	"bytes"
	"encoding/binary"
	"maps"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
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
func (ed *edit) homeward(p, before []byte) (turned []byte) {
	w, t := ed.own.way, &ed.b.Tracker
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
	if size < 0 || size > sqltext.MaxRead {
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
	back := state.Home(sql, ed.facts, ed.own.home, true)
	if w := ed.own.way; w != nil {
		delete(w.statements, "")
		if name := ed.facts.Deallocates(); name != "" {
			ed.restate(name, nil, before)
		}
	}
	if back.Text == nil && back.Behind == nil {
		ed.own.way.respellBefore(ed)
		return nil
	}
	if ed.untilAnswered(before) {
		return nil
	}
	w := ed.own.way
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
	o := ed.own
	parsed, ok := prepared.ReadParse(body)
	if !ok {
		return nil
	}
	back := state.Home(parsed.Text, ed.facts, o.home, false)
	var runs *state.Return
	if back.Text != nil || back.Behind != nil {
		runs = &state.Return{Behind: back.Behind, Misspells: back.Misspells}
	} else if len(parsed.Name) == 0 && o.way.respellBefore(ed) {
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
	o := ed.own
	if back == nil && (o.way == nil || o.way.statements[name] == nil) || ed.untilAnswered(before) {
		return
	}
	w := o.way
	w.before, w.batch = w.statements, ed.b.Tracker.Batch()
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
	w := ed.own.way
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
	if ed.own.way == nil {
		ed.own.way = &way{statements: map[string]*state.Return{}, portals: map[string]*state.Return{}}
	}
	if ed.own.way.waits = owes(ed.b); ed.own.way.waits {
		ed.stall(before)
	}
	return ed.wait
}

func owes(b *backend.Backend) bool {
	t := &b.Tracker
	return !t.Pinned() && !t.CopyingIn() && (t.Outstanding() > 0 || !b.AtBoundary())
}

// busy reports whether something of ours is among what was sent, or is due. w may be nil, as for pass.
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
func (w *way) respellBefore(ed *edit) bool {
	if t := &ed.b.Tracker; w != nil && w.misspeltInBlock && t.AtRest() && t.Status() == wire.TxOpen && ed.facts.Is(sqltext.Plain) {
		w.asks, ed.stalled, ed.wait = true, true, true
	}
	return ed.wait
}

// misspelt reports whether the request that gives lists the client's spelling is due, on a server at rest.
func (o *own) misspelt(b *backend.Backend) bool {
	w := o.way
	if b.Tracker.Status() == wire.TxIdle {
		clear(w.portals)
		if w.asks, w.misspelt = w.asks || w.misspelt, false; !w.asks && len(w.statements) == 0 {
			o.way = nil
		}
	}
	return w.asks
}

// respell returns that request.
func (o *own) respell(c *client, b *backend.Backend) string {
	idle := b.Tracker.Status() == wire.TxIdle
	sql, names := state.Respell(o.home, !idle)
	if o.way.misspeltInBlock, o.way.asks = false, false; idle && c.mode != Session {
		o.runs(c, b, &sqltext.Report{Does: sqltext.Sets, Names: names}, catalog.Reach{})
	}
	if idle {
		sql = ownsql.ReadCommitted + ";" + sql
	}
	return sql
}
