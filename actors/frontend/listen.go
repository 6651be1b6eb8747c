package frontend

import (
	"strconv"

	"fencepost/actors/backend"
	"fencepost/actors/channels"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// listening is what a client in transaction or statement mode has of channels, from its first LISTEN on. While it holds a server
// connection the server carries out its LISTEN and UNLISTEN, and notifies it on that connection. When the transaction is over the
// channels are handed over to the connection that listens for all clients of the pool (package channels).
//
// A client without channels has a nil one.
type listening struct {
	*client
	channels map[string]bool // its channels, in the server's encoding; false: they are being handed over
	lent     bool            // its server connection listens to them all

	params                         backend.Params // that the encodings are of
	serverEncoding, clientEncoding string

	changed  bool // by a LISTEN, perhaps, since the server was last asked
	withheld bool // the client lacks the ReadyForQuery of its transaction: from withholdReady to sendReady

	// UNLISTEN in the transaction under way. Names are in the client's encoding, and "" is all channels.
	said    []string // in what was sent and is not answered
	carried int      // how many the server has carried out since it was last at rest
	leaving []string // what takes effect with COMMIT
	undone  bool     // something failed or was rolled back behind them: they may not take effect

	// While channels are handed over.
	id        uint64 // of the request to Channels; 0: there is none yet
	marked    bool   // the mark has come on the server connection: what comes behind it is not from here
	confirmed bool   // the mark has come to Channels: what comes behind it is from there
	// namesToSpell are the earlier channels for whose names in the client's encoding the server is asked.
	namesToSpell []string
	// spellings has these channels by those names. It is nil except from the server's answer to the end of the handover.
	spellings map[string]string

	// doubtful are notifications from the client's server connection that wait for spellings, because Channels may deliver them too.
	doubtful []byte

	inbox
}

// noteListen notes that the client's server connection may listen to channels.
func (l *listening) noteListen(held *lease) *listening {
	if l == nil {
		l = &listening{client: held.client, channels: map[string]bool{}, lent: true}
		l.noteEncodings(held.backend)
	}
	l.changed = true
	held.backend.NoteListening()
	return l
}

// answered notes what the server said of channels, before the client hears it.
func (l *listening) answered(held *lease, seen *backend.Seen) *listening {
	b := held.backend
	if seen.Channels == backend.Listened {
		l = l.noteListen(held)
	}
	if l == nil {
		return nil
	}
	hasUncommittedUnlisten := l.carried > 0 || len(l.leaving) > 0
	if hasUncommittedUnlisten && (seen.Failed || seen.RolledBack) {
		l.undone = true
	}
	switch seen.Channels {
	case backend.Unlistened:
		l.carried++
	case backend.Discarded:
		l.leaving = []string{""}
	}
	if seen.Ready > 0 {
		l.noteEncodings(b)
		l.changed = l.changed || l.lent && held.mayUnlisten
	}
	if seen.Ready > 0 && b.Conversation().AtRest() {
		held.mayUnlisten = false
		if l.carried == len(l.said) { // else some were not carried out, and nobody knows which
			l.leaving = append(l.leaving, l.said...)
		}
		// The command tags do not show which UNLISTEN has survived, but a connection that listens to all the channels does.
		isUncertain := l.undone || l.carried > 0 && l.carried != len(l.said)
		if isUncertain && l.lent {
			l.changed = true
		}
		l.said, l.carried = nil, 0
	}
	return l
}

// readyIdle is the ReadyForQuery that ends a transaction.
var readyIdle = wire.AppendReadyForQuery(nil, wire.TxIdle)

// withholdReady returns an answer without its ReadyForQuery if that ends a transaction that may have added a channel to others.
// Until the new channel is handed over, its notifications and those of the others come by two connections, in no common order.
// So the client must not take the LISTEN for finished before.
func (l *listening) withholdReady(answers conversation.Answers, ends bool) conversation.Answers {
	mayHaveAddedChannel := l.changed && len(l.channels) > 0
	if !ends || !mayHaveAddedChannel {
		return answers
	}
	l.withheld = true
	return answers[:len(answers)-1]
}

// sendReady sends the ReadyForQuery that was withheld.
func (l *listening) sendReady() {
	if l != nil && l.withheld {
		l.withheld = false
		l.conn.Write(readyIdle)
	}
}

// noteUnlisten looks for UNLISTEN in a message that is being sent, because the server does not say which channel that was about. facts
// are those of a Query.
func (l *listening) noteUnlisten(m request.Message, facts sqltext.Facts, held *lease) {
	if len(l.channels) == 0 {
		return
	}
	if !m.IsWhole() || held.backend.Conversation().Skipping() {
		return
	}
	switch names := held.session.names; {
	case m.Type == wire.MsgBind && names != nil:
		bind, _ := m.Bind()
		facts = names.Facts(bind.Statement)
	case m.Type != wire.MsgQuery:
		return
	}
	if r := facts.Session; r != nil {
		for _, c := range r.Channels {
			if c.Unlisten {
				l.said = append(l.said, c.Name)
			}
		}
	}
}

// needsHandover reports whether the transaction that is over may have added channels. If not, it takes back those that the client has left.
func (l *listening) needsHandover() bool {
	if l.undone {
		l.leaving, l.undone = nil, false
	}
	l.changed = l.changed || l.leavesBySpelling()
	if !l.changed {
		l.leave(nil)
	}
	return l.changed
}

// handOver asks Channels to listen to what is new in the answers.
func (l *listening) handOver(answers []byte) *pgerr.Error {
	now, err := l.readChannels(answers)
	if err != nil {
		return pgerr.NotificationsMissed(err)
	}
	l.applySpellings()
	if l.lent {
		l.leaving = []string{""}
	}
	l.leave(now)
	m := &channels.Listen{ID: l.deps.NextID(), From: l.self, Pool: l.route.Pool, Spec: l.route.Spec}
	for name := range now {
		if !l.channels[name] {
			l.channels[name] = false
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 { // else all was rolled back, or is listened to already
		l.id = m.ID
		l.root.Send(l.deps.Channels, m)
	}
	return nil
}

// handedOver reports whether no channel is on its way: both connections have passed the mark.
func (l *listening) handedOver() bool {
	if l.marked && l.confirmed {
		for name := range l.channels {
			l.channels[name] = true
		}
		l.id, l.marked, l.confirmed = 0, false, false
	}
	if l.id == 0 {
		l.spellings = nil
	}
	return l.id == 0
}

// leave takes back the channels that the client has left, but those that it has listened to again since.
func (l *listening) leave(again map[string]bool) {
	var gone []string
	for _, name := range l.leaving {
		if name != "" {
			gone = append(gone, name)
			continue
		}
		for name := range l.channels {
			gone = append(gone, name)
		}
	}
	l.leaving = nil
	m := &channels.Unlisten{From: l.self, Pool: l.route.Pool}
	for _, name := range gone {
		if _, ok := l.channels[name]; ok && !again[name] {
			delete(l.channels, name)
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 {
		l.root.Send(l.deps.Channels, m)
	}
}

// heard takes a message from Channels. An error ends the session.
func (l *listening) heard(m any) *pgerr.Error {
	switch m := m.(type) {
	case *channels.Listening:
		l.confirmed = l.confirmed || m.ID == l.id
	case *channels.Refused:
		if m.ID == l.id {
			return m.Err
		}
	case *channels.Notified:
		l.notified(m.Notifications)
	case *channels.Converted:
		l.converted(m)
	case *channels.Missed:
		if len(l.channels) > 0 { // else it has left them in time
			return m.Err
		}
	}
	return nil
}

// notifiedHere takes a notification that has come on the client's server connection.
func (l *listening) notifiedHere(m []byte) {
	channel, payload, _ := wire.Notification(m[wire.HeaderSize:])
	if l == nil {
		return
	}
	name := string(channel)
	switch {
	case name == l.deps.ChannelMark:
		l.marked = l.marked || l.id != 0 && string(payload) == strconv.FormatUint(l.id, 10)
	case l.marked, l.isSharedChannel(name): // It comes from Channels as well.
	case l.lacksSpellings():
		l.doubtful = append(l.doubtful, m...)
	default:
		l.conn.Write(m)
	}
}

// close ends what the client has of channels.
func (l *listening) close() {
	if l != nil {
		l.root.Send(l.deps.Channels, &channels.Unlisten{From: l.self, Pool: l.route.Pool, All: true})
	}
}
