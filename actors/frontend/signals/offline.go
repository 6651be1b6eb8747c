package signals

import (
	"bytes"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// Offer implements relay.Responder.
func (c *caller) Offer(p []byte, status byte, isWanted func() bool) relay.Response {
	d := draft{caller: c, status: status}
	if action := d.read(p); action != relay.Respond {
		return relay.Response{Action: action}
	}
	if d.call == nil {
		return d.respond(d.answer)
	}
	d.run(isWanted)
	return relay.Response{Action: relay.Wait}
}

// draft is the answer to a request that prepares one statement at most, and makes one call at most. Nothing changes in the session
// before respond, so the whole request can still go to a server instead.
type draft struct {
	*caller
	status byte
	length int

	// answer lacks the call's result, which belongs at resultAt. That is 0 until the call is executed.
	answer   []byte
	resultAt int
	call     *call
	portal   string

	// parse is a copy of the request's Parse, which gives parsed the name parsedName.
	parse      []byte
	parsed     *statement
	parsedName string
	// closed are the names of the statements that the request drops.
	closed []string
}

// read takes the messages up to the end of a request, or up to a Flush after which the client waits.
func (d *draft) read(p []byte) relay.Action {
	for {
		m, hasHeader := request.First(p[d.length:])
		isTooLong := d.length+m.Len() > maxBytes || d.Route.MaxPacket > 0 && m.Len() > d.Route.MaxPacket
		switch {
		case hasHeader && (isTooLong || !m.HasValidSize()):
			return relay.Forward
		case !hasHeader || !m.IsWhole():
			return relay.ReadMore
		case !d.take(m, p[d.length:][:m.Len()]):
			return relay.Forward
		}
		d.length += m.Len()
		if m.Type == wire.MsgQuery || m.Type == wire.MsgSync {
			d.answer = wire.AppendReadyForQuery(d.answer, d.status)
			return relay.Respond
		}
		if m.Type == wire.MsgFlush && d.length == len(p) {
			return relay.Respond
		}
	}
}

// take adds the answer to a message. It reports false if only a server can give that.
func (d *draft) take(m request.Message, whole []byte) bool {
	hasOpenPortal := d.call != nil && d.resultAt == 0
	switch m.Type {
	case wire.MsgSync, wire.MsgFlush:
		return d.length > 0 && !hasOpenPortal
	case wire.MsgQuery:
		return d.length == 0 && !d.Route.NoSimple && d.takeQuery(m)
	case wire.MsgParse:
		return d.length == 0 && d.takeParse(m, whole)
	case wire.MsgBind:
		return d.call == nil && d.takeBind(m)
	case wire.MsgDescribe:
		return d.takeDescribe(m)
	case wire.MsgClose:
		return !hasOpenPortal && d.takeClose(m)
	case wire.MsgExecute:
		d.execute()
		return hasOpenPortal && string(m.Portal()) == d.portal
	}
	return false
}

func (d *draft) takeQuery(m request.Message) bool {
	d.call = readStatement(m.Text()).bind(m)
	if d.call == nil {
		return false
	}
	d.closed = []string{""}
	d.describeRow(d.call.statement, d.call.format)
	d.execute()
	return true
}

func (d *draft) takeParse(m request.Message, whole []byte) bool {
	parse, isWellFormed := m.Parse()
	d.parsed = readStatement(parse.Text)
	if d.parsed == nil || !isWellFormed || !d.canDefine(parse.Name) {
		return false
	}
	d.parse = bytes.Clone(whole)
	d.parsedName = string(parse.Name)
	d.add(&pgproto3.ParseComplete{})
	return true
}

func (d *draft) takeBind(m request.Message) bool {
	bind, _ := m.Bind()
	d.call = d.named(bind.Statement).bind(m)
	if d.call == nil {
		return false
	}
	d.portal = string(bind.Portal)
	d.add(&pgproto3.BindComplete{})
	return true
}

func (d *draft) takeDescribe(m request.Message) bool {
	switch s, isPortal := d.object(m); {
	case s == nil:
		return false
	case isPortal:
		d.describeRow(s, d.call.format)
	default:
		d.add(&pgproto3.ParameterDescription{ParameterOIDs: s.types})
		d.describeRow(s, pgtype.TextFormatCode)
	}
	return true
}

func (d *draft) takeClose(m request.Message) bool {
	s, isPortal := d.object(m)
	if !isPortal {
		object, _ := m.Object()
		d.closed = append(d.closed, string(object.Name))
	}
	d.add(&pgproto3.CloseComplete{})
	return s != nil
}

// object returns the statement that a Describe or Close is about, or nil.
func (d *draft) object(m request.Message) (s *statement, isPortal bool) {
	switch object, isWellFormed := m.Object(); {
	case !isWellFormed:
	case object.IsStatement():
		return d.named(object.Name), false
	case object.Kind == wire.ObjectPortal && d.call != nil && string(object.Name) == d.portal:
		return d.call.statement, true
	}
	return nil, false
}

func (d *draft) named(name []byte) *statement {
	switch {
	case d.closed != nil:
		return nil
	case d.parsed != nil && string(request.Significant(name)) == d.parsedName:
		return d.parsed
	}
	return d.prepared(name)
}

func (d *draft) describeRow(s *statement, format int16) {
	column := pgproto3.FieldDescription{Name: []byte(s.Column), DataTypeOID: pgtype.BoolOID, DataTypeSize: 1, TypeModifier: -1, Format: format}
	d.add(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{column}})
}

func (d *draft) execute() {
	d.resultAt = len(d.answer)
	d.answer = wire.AppendCommandComplete(d.answer, "SELECT 1")
}

func (d *draft) add(m pgproto3.BackendMessage) {
	d.answer, _ = m.Encode(d.answer) // It fails only for a gigabyte.
}

// run makes the call. It takes a copy of the draft, so that the drafts of other requests need no allocation.
func (d draft) run(isWanted func() bool) {
	target, hasOtherRole := d.sideTarget(), d.hasOtherRole()
	sessionUser := d.Deps.Names.SessionUserOf(d.session.Told)
	check := func() permission {
		p := d.checker.check(target)
		// The side connection has the login's rights, because it has neither the client's settings nor those of connect_query.
		if hasOtherRole || sessionUser != p.sessionUser {
			p.mayCancel, p.mayTerminate = false, false
		}
		return p
	}
	d.deliver(d.call, check, isWanted, d.finish)
}

func (d *draft) finish(o outcome) relay.Response {
	if o.isForeign {
		d.foreignID = d.call.id
	}
	switch {
	case o.err != nil:
		return relay.Response{Action: relay.Refuse, Err: o.err}
	case o.target == 0:
		return relay.Response{Action: relay.Forward}
	}
	answer := d.call.appendResult(bytes.Clone(d.answer[:d.resultAt]), o)
	return d.respond(append(answer, d.answer[d.resultAt:]...))
}

// respond does to the client's statements and to the statistics what relaying the request would have done.
func (d *draft) respond(answer []byte) relay.Response {
	if d.parse != nil {
		if e := d.define(d.parse); e != nil {
			return relay.Response{Action: relay.Refuse, Err: e}
		}
	}
	if d.call != nil {
		d.Stats.Queries++
	}
	d.Counts.CountAnsweredHere(d.Client, d.session, d.Conn.Stashed()[:d.length], answer)
	for _, name := range d.closed {
		d.forget([]byte(name))
	}
	return relay.Response{Action: relay.Respond, Answer: answer, Len: d.length}
}
