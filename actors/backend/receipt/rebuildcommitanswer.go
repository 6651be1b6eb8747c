package receipt

import (
	"slices"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// BuildMissingCommitAnswer builds the messages that the client would still have received if the server had answered the commit. It is for a
// receipt exchange (the query for the transaction's ID, and the commit) that was abandoned. It leaves out ParameterStatus messages, because
// they concern the lost session. The parameter open lists the messages that the server has not answered.
func (r *Exchanger) BuildMissingCommitAnswer(open []conversation.PendingMessage) (answer []byte) {
	x := &r.exchange
	hasTag := false
	for m := range wire.Messages(x.HeldAnswers()) {
		isAsynchronous := m.Type == wire.MsgNoticeResponse || m.Type == wire.MsgNotificationResponse
		answersOurs := len(open) > 0 && open[0].Owner.IsHiddenFromClient()
		if isAsynchronous || !answersOurs && m.Type != wire.MsgParameterStatus {
			answer = append(answer, m.Whole...)
		}
		hasTag = hasTag || m.Type == wire.MsgCommandComplete
		if commitoutcome.CompletesExtendedAnswer(m.Type) && len(open) > 0 && open[0].Type != wire.MsgQuery {
			open = open[1:]
		}
	}
	if slices.Contains(open, conversation.PendingMessage{Type: wire.MsgQuery}) && !hasTag && !x.Placement().IsAutocommit() {
		answer = wire.AppendCommandComplete(answer, "COMMIT")
	}
	for _, message := range open {
		if message.Owner == conversation.OwnerHolder || message.Owner == conversation.OwnerClientStatement {
			answer = appendCommitResponse(answer, message.Type)
		}
	}
	return answer
}

// appendCommitResponse appends the answer that any server gives to a message of the given type when that message is part of a COMMIT.
func appendCommitResponse(out []byte, message byte) []byte {
	switch message {
	case wire.MsgParse:
		return append(out, wire.MsgParseComplete, 0, 0, 0, 4)
	case wire.MsgBind:
		return append(out, wire.MsgBindComplete, 0, 0, 0, 4)
	case wire.MsgClose:
		return append(out, wire.MsgCloseComplete, 0, 0, 0, 4)
	case wire.MsgDescribe:
		return append(out, wire.MsgNoData, 0, 0, 0, 4)
	case wire.MsgExecute:
		return wire.AppendCommandComplete(out, "COMMIT")
	case wire.MsgSync, wire.MsgQuery:
		return wire.AppendReadyForQuery(out, wire.TxIdle)
	}
	return out
}
