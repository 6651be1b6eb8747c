package frontend

import (
	"time"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Most messages need none of the rules in relayPass.editMessage. This file is a short way for them: for a harmless Query, and for the
// messages that run harmless SQL as the unnamed statement. It notes them exactly as the long way would, and leaves everything from the
// first other message on to the long way (docs/dev/decisions/0029-cost-of-a-client.md). The Bind of a named statement takes the long way,
// and the messages that run its portal take the short way again.

const (
	// maxOrdinaryMessage is below PostgreSQL's limit for every type of message, so the short way need not check that limit.
	maxOrdinaryMessage = 8 << 10
	// maxOrdinaryText is the same for messages that have a text or parameters.
	maxOrdinaryText = 64 << 10
)

// takeOrdinaryMessages notes the ordinary messages at the front of the chunk.
func (r *relayPass) takeOrdinaryMessages() {
	tracker := r.backend.Conversation()
	if r.needsEveryRule() || !tracker.AtRest() {
		return
	}
	now := time.Duration(r.now())
	known := knownStatements(r.client, r.session)
	// hasUnnamed is set from a Parse of the unnamed statement until the next Sync. After that, the server may have skipped the Parse.
	hasUnnamed := false
	for {
		m, hasHeader := request.First(r.chunk[r.position:])
		if !hasHeader || !isWholeAndShort(m) {
			return
		}
		switch {
		case m.Type == wire.MsgQuery:
			if !r.takeOrdinaryQuery(m) {
				return
			}
			hasUnnamed = false
		case m.Type == wire.MsgParse:
			if !r.takeOrdinaryParse(m) {
				return
			}
			hasUnnamed = true
		case !hasUnnamed:
			return
		case m.Type == wire.MsgExecute, m.DescribesPortal():
			tracker.Sent(m.Type)
		case m.BindsUnnamed():
			r.takeOrdinaryBind()
		case m.Type == wire.MsgSync:
			tracker.Sent(m.Type)
			hasUnnamed = false
		default:
			return
		}
		if r.takesReceipts() && m.Type != wire.MsgQuery {
			r.followOrdinary(m)
		}
		if r.backend.Unelected() {
			r.noteWrite(m)
		}
		if !r.commits.MayCommit() {
			r.commits.Sent(m, r.text.Facts.Block)
		}
		if r.isCounted {
			r.usage.SentWhole(m, now, known, r.text.Hint())
		}
		r.position += m.Len()
		if m.Type == wire.MsgQuery && r.receipts != nil {
			return // waitForReceipts may make the next request wait
		}
		if endsRequest := m.Type == wire.MsgQuery || m.Type == wire.MsgSync; endsRequest && r.standby.isActive {
			return // guardStandby makes the next request wait
		}
	}
}

// takeMessagesAfterBind notes the Describe of a portal, the Execute and the Sync that follow a Bind which has taken the long way. They
// name no statement, so only the rarer rules concern them.
func (r *relayPass) takeMessagesAfterBind() {
	isWatched := r.standby.isActive || r.listening != nil || r.receipts != nil
	if r.needsEveryRule() || isWatched {
		return
	}
	now := time.Duration(r.now())
	for {
		m, hasHeader := request.First(r.chunk[r.position:])
		namesNoStatement := m.Type == wire.MsgExecute || m.Type == wire.MsgSync || m.DescribesPortal()
		if !hasHeader || !namesNoStatement || !isWholeAndShort(m) {
			return
		}
		r.backend.Conversation().Sent(m.Type)
		if !r.commits.MayCommit() {
			r.commits.Sent(m, sqltext.Nothing)
		}
		if r.isCounted {
			r.usage.SentWhole(m, now, nil, nil)
		}
		r.position += m.Len()
	}
}

// needsEveryRule reports whether a rule is in force that must see each message.
func (r *relayPass) needsEveryRule() bool {
	return r.session.reset != nil || r.route.MaxPacket > 0 || r.standby.isTransaction
}

func isWholeAndShort(m request.Message) bool {
	limit := maxOrdinaryMessage
	if m.HasText() || m.Type == wire.MsgBind {
		limit = maxOrdinaryText
	}
	return m.IsWhole() && int(m.Size) <= limit
}

// takeOrdinaryQuery notes a Query if it is ordinary, and reports whether it is.
func (r *relayPass) takeOrdinaryQuery(m request.Message) bool {
	r.readText(m)
	if r.route.NoSimple || !r.textLeavesSessionAlone() || !r.reachesNothing(m.Body, false) {
		return false
	}
	if r.takesReceipts() {
		if r.position > 0 || r.firstWriteMustWait() { // it may have to wait for earlier answers, or until the client has read them
			return false
		}
		r.followQuery(m)
	}
	r.session.dropUnnamed()
	r.backend.Statements().NotePossibleRollback()
	r.backend.Conversation().Sent(m.Type)
	return true
}

// takeOrdinaryParse notes a Parse if it is ordinary, and reports whether it is.
func (r *relayPass) takeOrdinaryParse(m request.Message) bool {
	if r.mode == Session || r.session.names == nil || !m.IsUnnamedParse() {
		return false
	}
	r.readText(m)
	facts := r.text.Facts
	isUsualStatement := facts.Is(sqltext.Plain) || request.OnlyControlsTransaction(facts)
	if !isUsualStatement || !r.textLeavesSessionAlone() {
		return false
	}
	parse, wellFormed := m.Parse()
	if !wellFormed || !r.reachesNothing(parse.Text, parse.HasTypes) || r.needsFollower(m) {
		return false
	}
	mayReuse := r.route.PrepareUnnamed && r.position == 0
	if !mayReuse || !r.reuseParse(m, parse) {
		r.session.names.ParseUnnamed(r.backend.Statements(), parse.Text, facts)
		r.awaitBindIfNotCopied()
	}
	r.stats.Parses++
	return true
}

func (r *relayPass) takeOrdinaryBind() {
	r.stats.Binds++
	if r.longUnnamed.awaitsBind {
		r.noteBindOfUnnamed()
	}
	if !r.text.Facts.Is(sqltext.Plain) {
		r.backend.Statements().NotePossibleRollback()
	}
	r.backend.Conversation().Sent(wire.MsgBind)
}

// textLeavesSessionAlone reports whether the text that was read last shows nothing that could change the session.
func (r *relayPass) textLeavesSessionAlone() bool {
	return r.text.Facts.Session == nil && !r.text.Facts.Is(sqltext.SetsTarget|sqltext.NamesReads|sqltext.Restores)
}

// reachesNothing reports whether that text is known to reach no function, trigger or sequence. hasTypes says that it is the text of a
// Parse which declares parameter types.
func (r *relayPass) reachesNothing(text []byte, hasTypes bool) bool {
	if r.mode == Session || request.OnlyControlsTransaction(r.text.Facts) {
		return true
	}
	known := r.knowledge()
	if r.text.Facts.Is(sqltext.WritesRows) && r.assumesNextval(known) {
		return false
	}
	return known.isTrusted && r.text.Reach(known.Catalog, text, hasTypes).Does == 0
}
