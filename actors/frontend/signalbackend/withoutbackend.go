package signalbackend

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// OfferRequest implements relay.LocalResponder.
func (c *caller) OfferRequest(p []byte, isWanted func() bool) relay.ResponderDecision {
	response := c.buildResponse(p, callOutcome{})
	call, length := c.answerer.call, response.Request.Len
	if response.Action != relay.RespondLocally || call == nil {
		return response
	}
	c.deliverSignal(call, c.sideConnPermissionCheck(), isWanted, func(o callOutcome) relay.ResponderDecision {
		if o.isUnknownID {
			c.lastUnknownID = call.processID
		}
		switch {
		case o.err != nil:
			return relay.ResponderDecision{Action: relay.RefuseRequest, Err: o.err}
		case o.targetTag == 0:
			return relay.ResponderDecision{Action: relay.ForwardToServer}
		}
		return c.buildResponse(c.Conn.Stashed()[:length], o)
	})
	return relay.ResponderDecision{Action: relay.WaitForResponder}
}

// buildResponse decides whether the request at the start of p is answered locally, goes to the server, or must arrive further first. A
// local answer is built as if the request's call of pg_cancel_backend() or pg_terminate_backend() had the outcome o.
func (c *caller) buildResponse(p []byte, o callOutcome) relay.ResponderDecision {
	c.answerer = localAnswerer{outcome: o}
	r, needsNoServer := c.Reader.AnswerLocally(p, c.session.PreparedLookup(), &c.answerer)
	length := r.Len
	if arriving, hasHeader := request.FirstMessage(p[r.Len:]); hasHeader && !r.IsComplete {
		length += arriving.Len()
	}
	isTooLong := c.Route.MaxPacketSize > 0 && length > c.Route.MaxPacketSize
	isRefused := isTooLong || r.IsQuery && c.Route.DisableSimpleQuery
	isAwaited := r.IsComplete || r.EndsWithFlush && r.Len == len(p)
	hasOpenPortal := c.answerer.call != nil && !c.answerer.isExecuted
	switch {
	case !needsNoServer, length > maxRequestBytes, isRefused:
	case !isAwaited:
		return relay.ResponderDecision{Action: relay.ReadMoreOfRequest}
	case hasOpenPortal:
	case c.answerer.namesStatement, slices.ContainsFunc(r.ClosedStatements, c.isSignalStatement):
		return relay.ResponderDecision{Action: relay.RespondLocally, Request: r}
	}
	return relay.ResponderDecision{Action: relay.ForwardToServer}
}

// localAnswerer implements request.LocalAnswerer for a request that makes one call at most.
type localAnswerer struct {
	call    *signalCall
	outcome callOutcome
	// namesStatement says that the request refers to a statement. A request without a statement, such as a lone Sync, is a ping and must
	// reach a server.
	namesStatement      bool
	isQuery, isExecuted bool
}

func (*localAnswerer) MayHandle(facts sqltext.Facts) bool { return relay.MaySignalServerProcess(facts) }

func (d *localAnswerer) HandlesSQL(text []byte) bool {
	d.namesStatement = true
	return parseSignalStatement(text) != nil
}

func (d *localAnswerer) AcceptBind(text []byte, m request.Message) bool {
	isFirst := d.call == nil
	d.call = parseSignalStatement(text).bind(m)
	d.namesStatement = true
	d.isQuery = m.Type == wire.MsgQuery
	return isFirst && d.call != nil
}

func (d *localAnswerer) AppendResult(out []byte) ([]byte, bool) {
	if d.isQuery {
		out = d.AppendDescription(out, nil)
	}
	isFirst := !d.isExecuted
	d.isExecuted = true
	return wire.AppendCommandComplete(d.call.appendResult(out, d.outcome), "SELECT 1"), isFirst
}

func (d *localAnswerer) AppendDescription(out, text []byte) []byte {
	of := d.call
	if text != nil {
		of = &signalCall{signalStatement: parseSignalStatement(text), resultFormat: pgtype.TextFormatCode}
		out, _ = (&pgproto3.ParameterDescription{ParameterOIDs: of.paramTypes}).Encode(out) // Encode fails only for a message of a gigabyte.
	}
	column := pgproto3.FieldDescription{Name: []byte(of.Column), DataTypeOID: pgtype.BoolOID, DataTypeSize: 1, TypeModifier: -1, Format: of.resultFormat}
	out, _ = (&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{column}}).Encode(out)
	return out
}
