// Package listen lets a client LISTEN without keeping a server connection.
package listen

import (
	"bytes"
	"errors"
	"strconv"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/channels"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Subscriptions tracks the channels of a client in transaction or statement mode, from its first LISTEN on. While the client holds a server
// connection, the server runs its LISTEN and UNLISTEN statements, and sends notifications on that connection. When the transaction is over,
// new channels are handed over to the shared connection that listens for all clients of the pool (package channels).
type Subscriptions struct {
	relay.BaseFeature
	*client.Client
	// lease is the client's current lease, or nil.
	lease   *relay.Lease
	session *client.SessionState

	channels            map[string]bool // by name in the server's encoding; false while a channel is being handed over
	backendListensToAll bool            // the leased connection listens to all of the client's channels

	params                         serversession.ParamValues // the parameters from which the encodings were read
	serverEncoding, clientEncoding string

	mayHaveNewChannels bool // a LISTEN may have run since the server last listed the channels
	readyIsWithheld    bool // a ReadyForQuery is being kept from the client (see withholdReadyForQuery)
	canStillRefuse     bool // the transaction has only changed channels, so an error may replace its withheld ReadyForQuery

	// These fields track the UNLISTEN statements of the open transaction. Names are in the client's encoding until applyConvertedNames
	// converts them, and "" means all channels.
	sentUnlistens        []string // sent, and not yet answered
	completedUnlistens   int      // how many the server has run since it last had no request to answer
	uncommittedUnlistens []string // will take effect at COMMIT
	unlistensMayBeUndone bool     // an error or a rollback has followed them, so they may not take effect

	// These fields are used during a handover. A marker notification, which both connections receive, is the point where the shared
	// connection takes over from the client's server connection.
	handoverID        uint64 // the ID of the channels.Listen request, or 0 if there is none yet
	backendSawMarker  bool   // the marker has arrived on the client's server connection, whose later notifications are dropped
	listenerSawMarker bool   // the marker has arrived on the shared connection, whose later notifications are delivered
	// namesToConvert are the client's earlier channels whose names the server is asked to convert to the client's encoding.
	namesToConvert []string
	// convertedNames maps each converted name to the name in the server's encoding. It is non-nil only from the server's answer until the
	// end of the handover.
	convertedNames map[string]string

	// possibleDuplicates holds notifications from the client's server connection that the shared connection may deliver too. They wait
	// until convertedNames can decide that.
	possibleDuplicates []byte

	inbox
}

// New creates a client's Subscriptions at its first LISTEN, and adds them to the features of the client's current lease.
func New(held *relay.Lease) *Subscriptions {
	l := &Subscriptions{Client: held.Client, session: held.Session, channels: map[string]bool{}, backendListensToAll: true}
	l.noteEncodings(held.Backend)
	l.JoinLease(held)
	return l
}

// JoinLease adds l to the features of a lease. It is called at the beginning of each lease after the first.
func (l *Subscriptions) JoinLease(held *relay.Lease) {
	l.lease = held
	held.AddFeature(l)
}

// OnLeaseEnd implements relay.Feature.
func (l *Subscriptions) OnLeaseEnd() { l.lease = nil }

// NoteListen notes that the client's server connection may listen to new channels.
func (l *Subscriptions) NoteListen() {
	l.mayHaveNewChannels = true
	l.lease.Backend.Session.NoteListening()
}

// ForgetUnansweredUnlistens forgets the UNLISTEN statements of a request that goes back into the stash.
func (l *Subscriptions) ForgetUnansweredUnlistens() { l.sentUnlistens = nil }

// ForbidsAutoPrepare keeps package autoprepare from leaving out a Parse, because BeforeSend must see which statement each Bind runs.
func (*Subscriptions) ForbidsAutoPrepare(*relay.ChunkForwarder, request.Message) bool { return true }

// FilterAnswers notes what the server's answers show about LISTEN and UNLISTEN, and returns the answers that the client gets now. It may
// hold back the final ReadyForQuery (see withholdReadyForQuery). It implements relay.Feature.
func (l *Subscriptions) FilterAnswers(answers conversation.Answers, seen backend.AnswerSummary) conversation.Answers {
	l.noteAnswers(&seen)
	return l.withholdReadyForQuery(answers, l.lease.Server.Idle() && seen.ReadyCount > 0)
}

// QueryAfterTransaction implements relay.Feature. It hands new channels over to the shared listening connection, so that the client need
// not keep its server connection.
func (l *Subscriptions) QueryAfterTransaction() *relay.InternalQuery {
	if !l.needsHandover() {
		return nil
	}
	return &relay.InternalQuery{
		Purpose:        relay.ListenHandover,
		Messages:       l.buildHandoverQueries(),
		MaxResultBytes: maxChannelAnswers,
		OnResult:       l.startHandover,
		IsFinished:     l.tryFinishHandover,
	}
}

// maxChannelAnswers limits the size of the answers to the handover queries. They have two hexadecimal digits for each byte of a channel
// name.
const maxChannelAnswers = 4 * relay.MaxInternalResultBytes

// noteAnswers records what the server's answers show about LISTEN and UNLISTEN, before the client gets them.
func (l *Subscriptions) noteAnswers(seen *backend.AnswerSummary) {
	held := l.lease
	hasUncommittedUnlisten := l.completedUnlistens > 0 || len(l.uncommittedUnlistens) > 0
	if hasUncommittedUnlisten && (seen.HasError || seen.RolledBack) {
		l.unlistensMayBeUndone = true
	}
	switch seen.ListenEvent {
	case backend.RanUnlisten:
		l.completedUnlistens++
	case backend.RanDiscardAll:
		l.uncommittedUnlistens = []string{""}
	}
	if seen.ReadyCount > 0 {
		l.noteEncodings(held.Backend)
		l.mayHaveNewChannels = l.mayHaveNewChannels || l.backendListensToAll && held.MayUnlisten
	}
	if seen.ReadyCount > 0 && held.Server.IsBetweenRequests() {
		held.MayUnlisten = false
		if l.completedUnlistens == len(l.sentUnlistens) { // Otherwise some have not run, and it is unknown which.
			l.uncommittedUnlistens = append(l.uncommittedUnlistens, l.sentUnlistens...)
		}
		// The command tags do not show which UNLISTEN statements have taken effect. A connection that listens to all the channels can be
		// asked.
		isUncertain := l.unlistensMayBeUndone || l.completedUnlistens > 0 && l.completedUnlistens != len(l.sentUnlistens)
		if isUncertain && l.backendListensToAll {
			l.mayHaveNewChannels = true
		}
		l.sentUnlistens = nil
		l.completedUnlistens = 0
	}
}

// withholdReadyForQuery may remove the final ReadyForQuery from the answers, so that the client waits for the handover, in which the shared
// listening connection takes over its new channels. It does so at the end of a transaction that may have added a channel, in two cases.
//
// If the client already has channels, it must not consider the LISTEN finished yet. Until the handover, notifications of the new and the
// old channels arrive on two connections, in no common order.
//
// If the transaction ran only LISTEN and UNLISTEN, a refused handover can then be reported as its error.
func (l *Subscriptions) withholdReadyForQuery(answers conversation.Answers, ends bool) conversation.Answers {
	if !ends || !l.mayHaveNewChannels {
		return answers
	}
	l.canStillRefuse = hasOnlyChangedChannels(l.lease)
	if len(l.channels) == 0 && !l.canStillRefuse {
		return answers
	}
	l.readyIsWithheld = true
	return answers[:len(answers)-1]
}

// hasOnlyChangedChannels reports whether the last transaction was one request with nothing but LISTEN and UNLISTEN.
func hasOnlyChangedChannels(held *relay.Lease) bool {
	sent, isKept := held.Journal.CurrentTransaction()
	if !isKept {
		return false
	}
	only := held.AnalyseRequest(sent)
	if only.Len != len(sent) || len(only.Statements) != 1 {
		return false
	}
	facts := only.Statements[0].Facts
	return facts.MayAffectSession(sqltext.Listens) && len(facts.Session.ListenCommands) == int(facts.StatementCount)
}

// SendWithheldReadyForQuery sends the ReadyForQuery that was withheld.
func (l *Subscriptions) SendWithheldReadyForQuery() {
	if l != nil && l.readyIsWithheld {
		l.readyIsWithheld = false
		l.Stats.Sent += uint64(len(relay.ReadyForQueryIdle))
		l.Conn.Write(relay.ReadyForQueryIdle)
	}
}

// BeforeSend implements relay.Feature. It records the channels of UNLISTEN statements, because the server's answer does not name them.
func (l *Subscriptions) BeforeSend(r *relay.ChunkForwarder, m request.Message) {
	held, facts := l.lease, r.LastSQL.Facts
	if len(l.channels) == 0 {
		return
	}
	if !m.IsComplete() || held.Server.SkipsUntilSync() {
		return
	}
	switch names := held.Session.PreparedNames; {
	case m.Type == wire.MsgBind && names != nil:
		bind, _ := m.AsBind()
		facts = names.Facts(bind.Statement)
	case m.Type != wire.MsgQuery:
		return
	}
	if report := facts.Session; report != nil {
		for _, c := range report.ListenCommands {
			if c.Unlisten {
				l.sentUnlistens = append(l.sentUnlistens, c.Channel)
			}
		}
	}
}

// needsHandover reports whether the server must list the client's channels after the transaction that has just ended, so that the shared
// listening connection can take them over. That is the case if the transaction may have added channels, or if only the server can tell
// which channels it has unlistened.
//
// When it returns false, it has applied the transaction's UNLISTEN statements, unless an error or a rollback may have undone them.
func (l *Subscriptions) needsHandover() bool {
	if l.unlistensMayBeUndone {
		l.uncommittedUnlistens = nil
		l.unlistensMayBeUndone = false
	}
	l.mayHaveNewChannels = l.mayHaveNewChannels || l.unlistenNeedsConversion()
	if !l.mayHaveNewChannels {
		l.applyUnlistens(nil)
	}
	return l.mayHaveNewChannels
}

// startHandover reads the answers to the handover queries. It asks the Channels actor to drop the channels that the client has unlistened,
// and to listen to the new channels.
func (l *Subscriptions) startHandover(answers []byte) *pgerr.Error {
	listed, err := l.parseHandoverAnswers(answers)
	if refusal, refused := errors.AsType[*pgerr.Error](err); refused && refusal.Code == pgerr.InsufficientPrivilege {
		return pgerr.NotificationsMissed(err).WithHint(relay.WithGrantHint(refusal, listChannelsSQL).Hint)
	}
	if err != nil {
		return pgerr.NotificationsMissed(err)
	}
	l.applyConvertedNames()
	if l.backendListensToAll {
		l.uncommittedUnlistens = []string{""}
	}
	l.applyUnlistens(listed)
	m := &channels.Listen{ID: l.Deps.NextID(), From: l.Self, Pool: l.Route.Pool, Spec: l.Route.Spec}
	for name := range listed {
		if !l.channels[name] {
			l.channels[name] = false
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 { // Otherwise every LISTEN was rolled back, or its channel was already listened to.
		l.handoverID = m.ID
		l.Root.Send(l.Deps.Channels, m)
	}
	return nil
}

// tryFinishHandover completes the move of new channels from the client's server connection to the shared listening connection. It does so
// once both have received the marker, a notification that fixes the point of the switch. It reports whether no handover is in progress any
// more.
func (l *Subscriptions) tryFinishHandover() bool {
	if l.backendSawMarker && l.listenerSawMarker {
		for name := range l.channels {
			l.channels[name] = true
		}
		l.handoverID = 0
		l.backendSawMarker = false
		l.listenerSawMarker = false
	}
	if l.handoverID == 0 {
		l.convertedNames = nil
	}
	return l.handoverID == 0
}

// applyUnlistens unsubscribes the client from the channels in uncommittedUnlistens. The argument holds the channels that the server
// connection is known to listen to now, and these are spared. It may be nil.
func (l *Subscriptions) applyUnlistens(again map[string]bool) {
	var gone []string
	for _, name := range l.uncommittedUnlistens {
		if name != "" {
			gone = append(gone, name)
			continue
		}
		for name := range l.channels {
			gone = append(gone, name)
		}
	}
	l.uncommittedUnlistens = nil
	m := &channels.Unlisten{From: l.Self, Pool: l.Route.Pool}
	for _, name := range gone {
		if _, ok := l.channels[name]; ok && !again[name] {
			delete(l.channels, name)
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 {
		l.Root.Send(l.Deps.Channels, m)
	}
}

// HandleChannelsMessage handles a message from the Channels actor. An error ends the session.
func (l *Subscriptions) HandleChannelsMessage(m any) *pgerr.Error {
	switch m := m.(type) {
	case *channels.Listening:
		l.listenerSawMarker = l.listenerSawMarker || m.ID == l.handoverID
	case *channels.Refused:
		if m.ID == l.handoverID {
			return l.handoverError(m.Err)
		}
	case *channels.Notified:
		l.enqueueNotifications(m.Notifications)
	case *channels.Converted:
		l.onConverted(m)
	case *channels.Missed:
		if len(l.channels) > 0 { // Otherwise the client has unlistened its channels in time.
			return m.Err
		}
	}
	return nil
}

// handoverError returns the error to send to the client when the shared listening connection (the Channels actor) has refused its new
// channels with e. If the transaction ran only LISTEN and UNLISTEN, and its ReadyForQuery is still withheld, e replaces that ReadyForQuery.
// Otherwise the error says that the LISTEN has failed after the commit.
func (l *Subscriptions) handoverError(e *pgerr.Error) *pgerr.Error {
	if !l.readyIsWithheld || !l.canStillRefuse {
		return pgerr.ListenFailedAfterCommit(e)
	}
	l.readyIsWithheld = false
	return e
}

// OnBackendNotification handles a notification that has arrived on the client's own server connection. l may be nil.
func (l *Subscriptions) OnBackendNotification(m []byte) {
	channel, payload, _ := wire.Notification(m[wire.HeaderSize:])
	if l == nil {
		return
	}
	name := string(channel)
	if l.session.KnownProcesses != nil {
		m = bytes.Clone(m)
		l.hideAmbiguousSender(m, true)
	}
	switch {
	case name == l.Deps.MarkerChannel:
		l.backendSawMarker = l.backendSawMarker || l.handoverID != 0 && string(payload) == strconv.FormatUint(l.handoverID, 10)
	case l.backendSawMarker, l.isSharedChannel(name): // The shared connection delivers it too.
	case l.lacksConvertedNames():
		l.setPossibleDuplicates(append(l.possibleDuplicates, m...))
	default:
		l.Conn.Write(m)
	}
}

// Close drops the client's queued notifications and unsubscribes it from all channels. l may be nil.
func (l *Subscriptions) Close() {
	if l != nil {
		l.closeInbox()
		l.Root.Send(l.Deps.Channels, &channels.Unlisten{From: l.Self, Pool: l.Route.Pool, All: true})
	}
}

// IsEmpty reports whether the client has no channels and no waiting notifications.
func (l *Subscriptions) IsEmpty() bool {
	return len(l.channels) == 0 && len(l.queue) == 0 && l.possibleDuplicates == nil
}

// DropDuplicateNotifications discards the notifications from the client's server connection that were held back because the shared
// listening connection may deliver them too. It keeps them if the client may have a new channel, which the shared connection does not cover
// yet. It is called between transactions. ranUninspectedCode is true if a function may have run LISTEN.
func (l *Subscriptions) DropDuplicateNotifications(ranUninspectedCode bool) {
	if !l.mayHaveNewChannels && !ranUninspectedCode {
		l.setPossibleDuplicates(nil) // There is no new channel, so the shared connection delivers them all.
	}
}
