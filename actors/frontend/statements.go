package frontend

import (
	"bytes"
	"encoding/binary"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// In transaction and statement mode every message about a prepared statement is made to mean the client's own: relay asks
// statement before it passes one on. What statements are where is kept by package prepared; this file reads the messages
// and puts others in their place.

// maxNamedStatement bounds the Parse of a named statement, which is looked at whole.
const maxNamedStatement = prepared.MaxClientBytes

// maxStatementNames bounds the names in front of a Bind.
const maxStatementNames = 32 << 10

// edit is what relay makes of a chunk in which messages are replaced. As long as none is, it stays empty and the chunk goes
// on as it is.
type edit struct {
	*client
	own *own
	b   *backend.Backend

	out     []byte // in place of chunk[:from]
	from    int
	noted   bool // statement has told the tracker of the message that comes next
	wait    bool // the message that comes next must not be sent yet
	stalled bool // … and not before the server has answered

	said                // of the last Query or Parse that was looked at
	reach catalog.Reach // of the statement that is run next
	read  bool          // said is of the message that comes next
}

// begin prepares for appending to out what goes between before and the next message.
func (ed *edit) begin(before []byte) {
	if ed.out == nil {
		ed.out = ed.sessions.scratch[:0]
	}
	ed.out = append(ed.out, before[ed.from:]...)
	ed.from = len(before)
}

// drop leaves out the next n bytes.
func (ed *edit) drop(n int) { ed.from += n }

// rest is what goes to the server in place of chunk.
func (ed *edit) rest(chunk []byte) []byte {
	if ed.from == 0 && len(ed.out) == 0 {
		return chunk
	}
	if ed.from < len(chunk) {
		ed.out = append(ed.out, chunk[ed.from:]...)
	}
	return ed.out
}

// aboutStatements reports whether messages of type typ can name statements.
func aboutStatements(typ byte) bool {
	return typ == wire.MsgParse || typ == wire.MsgBind || typ == wire.MsgDescribe || typ == wire.MsgClose
}

// lookedAt reports whether a message of type typ must be there as a whole before it is sent, as far as incomplete says.
func lookedAt(typ byte) bool { return typ == wire.MsgQuery || aboutStatements(typ) }

// incomplete reports whether more of the message that p begins with must come before it can be sent: the text of a Query that is
// read, the names in a message about statements, and the text of a Parse that is kept. An error ends the session.
func incomplete(p []byte) (bool, *pgerr.Error) {
	if len(p) < wire.HeaderSize {
		return true, nil
	}
	size := messageSize(p)
	body := messageBody(p, size)
	switch {
	case size < 0 || size > wire.ClientMessageLimit(p[0]) || len(body) == size:
		return false, nil // complete, or for the scanner and sent to refuse
	case p[0] == wire.MsgQuery:
		return size <= sqltext.MaxRead, nil
	case len(body) == 0:
		return true, nil
	case p[0] == wire.MsgParse && body[0] == 0 && !prepared.KeepsUnnamed(size):
		return false, nil
	case p[0] == wire.MsgParse && size > maxNamedStatement:
		return false, pgerr.StatementTooLong(maxNamedStatement)
	case p[0] == wire.MsgBind && bytes.Count(body[:min(len(body), maxStatementNames)], []byte{0}) >= 2:
		return false, nil
	case p[0] == wire.MsgBind && len(body) >= maxStatementNames:
		return false, pgerr.StatementTooLong(maxStatementNames)
	}
	return true, nil
}

func messageSize(p []byte) int { return int(binary.BigEndian.Uint32(p[1:])) - 4 }

func messageBody(p []byte, size int) []byte {
	return p[wire.HeaderSize:min(len(p), wire.HeaderSize+max(size, 0))]
}

// statement looks at the message that p begins with, behind before: names are replaced, and what the server lacks is put in
// front of it. The message waits (ed.wait) while it is incomplete, or while it is not known what its name means. An error
// ends the session.
func (ed *edit) statement(p, before []byte) *pgerr.Error {
	if p[0] == wire.MsgQuery {
		more, e := incomplete(p)
		ed.wait = more
		if more || e != nil {
			return e
		}
		k := ed.knowledge(ed.b)
		if text, whole := textOf(p); whole && len(text) <= sqltext.MaxRead {
			ed.reach = k.widen(ed.said.reach(k.Catalog, text, false), ed.facts)
		} else {
			ed.reach = k.unread()
		}
		switch {
		case ed.route.RefusePins && ed.facts.May(pinning) && ed.refuseQuery(pgerr.StatementPins(), p, before):
		case ed.readsForeign():
			if e := pgerr.NumbersNotKept(); !ed.refuseQuery(e, p, before) && !ed.b.Tracker.Skipping() {
				return e
			}
		case ed.own.names != nil && ed.own.names.Len() > 0:
			ed.deallocate(messageBody(p, messageSize(p)), before)
		}
		return e
	}
	t := &ed.b.Tracker
	if t.Skipping() || t.CopyingIn() {
		return nil // the server does not carry it out either
	}
	if more, e := incomplete(p); more || e != nil {
		ed.wait = more
		return e
	}
	size := messageSize(p)
	if size < 0 || size > wire.ClientMessageLimit(p[0]) {
		return nil
	}
	body := messageBody(p, size)
	ed.own.statements(ed.place)
	c := &ed.b.Statements
	c.Counts, c.Reading.Values = &ed.stats.Statements, ed.deps.Names.Reading(ed.b)
	switch p[0] {
	case wire.MsgParse:
		return ed.parse(body, size, before)
	case wire.MsgBind:
		return ed.bind(body, size, before)
	}
	if len(body) < 2 || body[0] != wire.ObjectStatement || bytes.IndexByte(body, 0) != len(body)-1 {
		return nil // a portal, or malformed
	}
	if p[0] == wire.MsgClose {
		return ed.close(body[1:len(body)-1], before)
	}
	return ed.describe(body[1:len(body)-1], before)
}

func (ed *edit) parse(body []byte, size int, before []byte) *pgerr.Error {
	c := &ed.b.Statements
	parsed, ok := prepared.ReadParse(body)
	unnamed := len(body) > 0 && body[0] == 0
	switch {
	case len(body) == size && !ok:
		return nil // the server refuses it before it looks at the name
	case ed.route.RefusePins && ok && ed.facts.May(pinning) && !ed.b.Tracker.Pinned():
		if unnamed {
			ed.own.names.Queried() // a Parse that fails drops it
		}
		ed.refuse(pgerr.StatementPins(), size, before)
		return nil
	case unnamed && ed.b.Tracker.Pinned():
		return nil
	case unnamed:
		text := parsed.Text
		if !prepared.KeepsUnnamed(size) {
			text = nil
		}
		ed.own.names.ParseUnnamed(c, text, ed.facts)
		ed.noted = true
		return nil
	case ed.unsure(before):
		return ed.uncertain()
	}
	ed.begin(before)
	ed.out = ed.own.names.Parse(ed.out, c, parsed, c.Reading.Values+ed.own.searchPath(ed.deps.Names), ed.sessions.statementLimit())
	ed.noted = true
	ed.drop(wire.HeaderSize + size)
	return nil
}

func (ed *edit) bind(body []byte, size int, before []byte) *pgerr.Error {
	portal, length := bytes.IndexByte(body, 0), -1
	if portal >= 0 {
		length = bytes.IndexByte(body[portal+1:], 0)
	}
	if length < 0 {
		return nil // malformed
	}
	name, k := body[portal+1:portal+1+length], ed.knowledge(ed.b)
	reach, read := ed.own.names.Reach(k.Catalog, name)
	if ed.reach = k.widen(reach, ed.own.names.Facts(name)); !read {
		ed.reach = k.unread()
	}
	switch {
	case ed.readsForeign() && (len(body) < size || ed.b.Tracker.Pinned()):
		return pgerr.NumbersNotKept()
	case ed.readsForeign():
		ed.refuse(pgerr.NumbersNotKept(), size, before)
		return nil
	case length == 0:
		e := ed.useUnnamed(before)
		if e == nil && !ed.wait && !ed.noted {
			ed.executes(ed.own.names.Facts(nil), body, size, before)
		}
		return e
	case ed.unsure(before):
		return ed.uncertain()
	}
	if ed.fromSQL(name) {
		ed.runs(sqltext.Facts{Session: &hidden})
		return nil
	}
	ed.begin(before)
	server, ready := ed.need(name, len(body) == size, wire.HeaderSize+size)
	if !ready {
		return nil
	}
	if !ed.noted && !ed.executes(ed.own.names.Runs, body, size, before) {
		return nil
	}
	ed.out = append(ed.out, wire.MsgBind)
	ed.out = binary.BigEndian.AppendUint32(ed.out, uint32(4+size-length+len(server)))
	ed.out = append(append(append(ed.out, body[:portal+1]...), server...), 0)
	ed.drop(wire.HeaderSize + portal + 1 + length + 1)
	return nil
}

// executes notes what the statement of a Bind may do to the session. It reports false if the Bind must wait.
func (ed *edit) executes(facts sqltext.Facts, body []byte, size int, before []byte) bool {
	r := facts.Session
	parameter := func(n int) []byte { return wire.BindParameter(body, n) }
	switch {
	case r == nil:
	case len(r.Parameters)+len(r.Locals) > 0 && len(body) < min(size, sqltext.MaxRead):
		ed.wait = true
	case len(r.Parameters) > 0:
		r = r.Bound(parameter)
	case r.Drops != "" && !ed.unsure(before) && ed.own.names.Has([]byte(r.Drops)):
		ed.begin(before)
		ed.out = ed.own.names.Deallocating(ed.out, &ed.b.Statements, r.Drops)
	}
	if ed.wait {
		return false
	}
	if !facts.Is(sqltext.Plain) {
		ed.b.Statements.MayUndo()
	}
	if r.May(sqltext.Clears) {
		ed.own.names.MayClearLater()
	}
	if r != nil && r.SetsReading(parameter) {
		ed.b.Statements.Reinterprets()
	}
	facts.Session = r
	ed.runs(facts)
	return true
}

// fromSQL reports whether a name may be one that the client has made by SQL's PREPARE: the server knows it as it is.
func (ed *edit) fromSQL(name []byte) bool {
	return (ed.own.Pins&state.Statements != 0 || ed.own.changes.May(sqltext.Leaves)) && !ed.own.names.Has(name) && !bytes.HasPrefix(name, []byte(prepared.Prefix))
}

func (ed *edit) describe(name, before []byte) *pgerr.Error {
	switch {
	case len(name) == 0:
		e := ed.useUnnamed(before)
		if e == nil && !ed.wait && !ed.noted && !ed.b.Tracker.Pinned() {
			ed.noted = ed.own.names.DescribeUnnamed(&ed.b.Statements)
		}
		return e
	case ed.unsure(before):
		return ed.uncertain()
	case ed.fromSQL(name):
		return nil
	}
	ed.begin(before)
	whole := wire.HeaderSize + 1 + len(name) + 1
	server, ready := ed.need(name, true, whole)
	if !ready {
		return nil
	}
	ed.out = append(ed.out, wire.MsgDescribe)
	ed.out = binary.BigEndian.AppendUint32(ed.out, uint32(4+1+len(server)+1))
	ed.out = append(append(append(ed.out, wire.ObjectStatement), server...), 0)
	ed.drop(whole)
	return nil
}

func (ed *edit) close(name, before []byte) *pgerr.Error {
	c := &ed.b.Statements
	switch {
	case len(name) == 0 && ed.b.Tracker.Pinned():
		return nil
	case len(name) == 0:
		ed.own.names.CloseUnnamed(c)
		ed.noted = true
		return nil
	case ed.unsure(before):
		return ed.uncertain()
	case ed.fromSQL(name):
		ed.own.runs(ed.client, ed.b, &sqltext.Report{Does: sqltext.Frees}, catalog.Reach{})
		return nil
	}
	ed.begin(before)
	ed.out = ed.own.names.Close(ed.out, c, name)
	ed.noted = true
	ed.drop(wire.HeaderSize + 1 + len(name) + 1)
	return nil
}

// deallocate looks at a Query, which drivers send to drop a statement that they have parsed: the server knows it under another name.
// In a failed block the server refuses it whatever the name.
func (ed *edit) deallocate(sql, before []byte) {
	t := &ed.b.Tracker
	if t.Skipping() || t.CopyingIn() || t.Pinned() {
		return
	}
	name := ed.facts.Deallocates()
	if name == "" || ed.unsure(before) {
		return
	}
	if t.Open(wire.MsgQuery) {
		ed.stalled, ed.wait = true, true
	} else if ed.own.names.Has([]byte(name)) && t.Status() != wire.TxFailed {
		ed.begin(before)
		ed.out = ed.own.names.Deallocate(ed.out, &ed.b.Statements, []byte(name))
		t.Sent(wire.MsgSync)
		ed.noted = true
		ed.drop(wire.HeaderSize + len(sql))
	}
}

// need puts in front of a message about a named statement what the server lacks. ready is false if it must wait, and if the client has no statement of that name: then the server will say so, or, where statements are not
// kept, the message is replaced, too, if it is whole.
func (ed *edit) need(name []byte, complete bool, whole int) (server string, ready bool) {
	c, limit := &ed.b.Statements, ed.sessions.statementLimit()
	if limit == 0 && complete && !ed.own.names.Has(name) {
		ed.stats.UnownedStatements++
		ed.out = ed.own.names.Refuse(ed.out, c, pgerr.StatementNotKept(string(name)))
		ed.noted = true
		ed.drop(whole)
		return "", false
	}
	var v prepared.Verdict
	ed.out, server, v = ed.own.names.Need(ed.out, c, name, limit)
	ed.follow(v)
	return server, v == prepared.Ready || v == prepared.Changed
}

// follow does what a verdict says about the next message.
func (ed *edit) follow(v prepared.Verdict) {
	switch v {
	case prepared.Unowned:
		ed.stats.UnownedStatements++
	case prepared.Wait:
		ed.stalled, ed.wait = true, true
	case prepared.Changed:
		ed.noted = true
	}
}

// useUnnamed is for a Bind or Describe of the unnamed statement.
func (ed *edit) useUnnamed(before []byte) *pgerr.Error {
	c := &ed.b.Statements
	switch {
	case ed.b.Tracker.Pinned():
		if !ed.own.names.MayHoldUnnamed() {
			return pgerr.StatementsUncertain()
		}
		return nil
	case ed.own.names.UnnamedUnsure(c):
		ed.stalled, ed.wait = true, true
		return nil
	case ed.own.names.UnnamedHere():
		return nil
	}
	ed.begin(before)
	var v prepared.Verdict
	ed.out, v = ed.own.names.NeedUnnamed(ed.out, c)
	ed.follow(v)
	return nil
}

// unsure reports whether a message with a name cannot be sent now: it waits for answers, or (uncertain) there is no telling.
func (ed *edit) unsure(before []byte) bool {
	if ed.b.Tracker.Pinned() {
		return true
	}
	if ed.own.names.Unsure(&ed.b.Statements) {
		ed.stall(before)
	}
	return ed.wait
}

// stall has the next message wait for answers to what was sent, which the server keeps until a Sync or a Flush.
func (ed *edit) stall(before []byte) {
	if ed.stalled, ed.wait = true, true; ed.b.Tracker.NeedsSync() {
		ed.begin(before)
		ed.out = prepared.AppendFlush(ed.out)
	}
}

func (ed *edit) uncertain() *pgerr.Error {
	if ed.b.Tracker.Pinned() {
		return pgerr.StatementsUncertain()
	}
	return nil
}

// runs notes what a statement that is sent may do to the session, by its facts and ed.reach.
func (ed *edit) runs(facts sqltext.Facts) {
	if facts.Session != nil || ed.reach.Does != 0 {
		ed.announce(ed.b, facts)
		ed.own.runs(ed.client, ed.b, facts.Session, ed.reach)
		ed.own.numbers(ed.client, ed.b, facts, ed.reach)
	}
}

// readsForeign reports whether the next statement may read a number that another client has drawn. The next lease will have none.
func (ed *edit) readsForeign() bool {
	if ed.reach.Does&catalog.ReadsSequences == 0 || ed.b.Foreign&^ed.b.Removing()&backend.Numbers == 0 {
		return false
	}
	ed.own.numbers(ed.client, ed.b, sqltext.Facts{}, catalog.Reach{Does: catalog.ReadsSequences})
	return true
}

// refuse has the next message, of this size, fail with e.
func (ed *edit) refuse(e *pgerr.Error, size int, before []byte) {
	ed.begin(before)
	ed.out = ed.own.statements(ed.place).Refuse(ed.out, &ed.b.Statements, e)
	ed.noted = true
	ed.drop(wire.HeaderSize + size)
}

// query notes a Query, which is not skipped.
func (ed *edit) query() {
	ed.b.Statements.MayUndo()
	ed.runs(ed.facts)
	if ed.facts.May(sqltext.Clears) {
		ed.own.statements(ed.place).MayClear() // its first Parse may follow at once
	}
	if ed.own.names != nil {
		ed.own.names.Queried()
	}
}

// refuseQuery is refuse for a Query: a message that fails and a Sync take its place. It reports false if that cannot be.
func (ed *edit) refuseQuery(e *pgerr.Error, p, before []byte) bool {
	size, t := messageSize(p), &ed.b.Tracker
	if size < 0 || len(p) < wire.HeaderSize+size || t.Skipping() || t.CopyingIn() || t.Pinned() {
		return false
	}
	ed.refuse(e, size, before)
	ed.out = wire.AppendSync(ed.out)
	t.Sent(wire.MsgSync)
	return true
}
