// Package listen lets a client LISTEN without keeping a server connection.
package listen

import (
	"errors"
	"strconv"

	"fencepost/actors/backend"
	"fencepost/actors/channels"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Channels is what a client in transaction or statement mode has of channels, from its first LISTEN on. While it holds a server
// connection the server carries out its LISTEN and UNLISTEN, and notifies it on that connection. When the transaction is over the
// channels are handed over to the connection that listens for all clients of the pool (package channels).
type Channels struct {
	relay.NoFeature
	*client.Client
	// lease is the client's present one, or nil.
	lease *relay.Lease

	channels map[string]bool // its channels, in the server's encoding; false: they are being handed over
	lent     bool            // its server connection listens to them all

	params                         backend.Params // that the encodings are of
	serverEncoding, clientEncoding string

	changed  bool // by a LISTEN, perhaps, since the server was last asked
	withheld bool // the client lacks the ReadyForQuery of its transaction: from withholdReady to SendReady
	mayFail  bool // that transaction has only changed channels, so a refusal may take the place of the ReadyForQuery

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

// New is called at a client's first LISTEN, on this lease.
func New(held *relay.Lease) *Channels {
	l := &Channels{Client: held.Client, channels: map[string]bool{}, lent: true}
	l.noteEncodings(held.Backend)
	l.Join(held)
	return l
}

// Join is called at the beginning of each later lease.
func (l *Channels) Join(held *relay.Lease) {
	l.lease = held
	held.Join(l)
}

// End implements Feature.
func (l *Channels) End() { l.lease = nil }

// NoteListen notes that the client's server connection may listen to new channels.
func (l *Channels) NoteListen() {
	l.changed = true
	l.lease.Backend.NoteListening()
}

// TakeBack forgets the UNLISTEN statements of a request that goes back into the stash.
func (l *Channels) TakeBack() { l.said = nil }

// ObjectsToReuse keeps package reuse from leaving a Parse out, because Sends must see what each Bind runs.
func (*Channels) ObjectsToReuse(*relay.Pass, request.Message) bool { return true }

// Answered implements Feature.
func (l *Channels) Answered(answers conversation.Answers, seen backend.Seen) conversation.Answers {
	l.noteAnswers(&seen)
	return l.withholdReady(answers, l.lease.Server.Idle() && seen.Ready > 0)
}

// AfterTransaction implements Feature. Fencepost's shared connection takes over new channels, so that the client need not keep its own.
func (l *Channels) AfterTransaction() *relay.OwnQuery {
	if !l.needsHandover() {
		return nil
	}
	return &relay.OwnQuery{Purpose: relay.ChannelHandover, Messages: l.channelsQueries(), Limit: maxChannelAnswers, Then: l.handOver, IsOver: l.handedOver}
}

// maxChannelAnswers bounds the answers about a session's channels, which have two digits for each byte of a name.
const maxChannelAnswers = 4 * relay.MaxAnswers

// noteAnswers notes what the server said of channels, before the client hears it.
func (l *Channels) noteAnswers(seen *backend.Seen) {
	held := l.lease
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
		l.noteEncodings(held.Backend)
		l.changed = l.changed || l.lent && held.MayUnlisten
	}
	if seen.Ready > 0 && held.Server.AtRest() {
		held.MayUnlisten = false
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
}

// withholdReady returns an answer without its ReadyForQuery if that ends a transaction that may have added a channel to others.
// Until the new channel is handed over, its notifications and those of the others come by two connections, in no common order.
// So the client must not take the LISTEN for finished before. A LISTEN on its own waits too, so that a refusal is its answer.
func (l *Channels) withholdReady(answers conversation.Answers, ends bool) conversation.Answers {
	if !ends || !l.changed {
		return answers
	}
	l.mayFail = hasOnlyChangedChannels(l.lease)
	if len(l.channels) == 0 && !l.mayFail {
		return answers
	}
	l.withheld = true
	return answers[:len(answers)-1]
}

// hasOnlyChangedChannels reports whether the last transaction was one request with nothing but LISTEN and UNLISTEN.
func hasOnlyChangedChannels(held *relay.Lease) bool {
	sent, isKept := held.Journal.Transaction()
	if !isKept {
		return false
	}
	only := held.ReadRequest(sent)
	if only.Len != len(sent) || len(only.Statements) != 1 {
		return false
	}
	facts := only.Statements[0].Facts
	return facts.May(sqltext.Listens) && len(facts.Session.Channels) == int(facts.Statements)
}

// SendReady sends the ReadyForQuery that was withheld.
func (l *Channels) SendReady() {
	if l != nil && l.withheld {
		l.withheld = false
		l.Stats.Sent += uint64(len(relay.ReadyIdle))
		l.Conn.Write(relay.ReadyIdle)
	}
}

// Sends implements Feature. It looks for UNLISTEN, because the server does not say which channel that was about.
func (l *Channels) Sends(r *relay.Pass, m request.Message) {
	held, facts := l.lease, r.Text.Facts
	if len(l.channels) == 0 {
		return
	}
	if !m.IsWhole() || held.Server.Skipping() {
		return
	}
	switch names := held.Session.Names; {
	case m.Type == wire.MsgBind && names != nil:
		bind, _ := m.Bind()
		facts = names.Facts(bind.Statement)
	case m.Type != wire.MsgQuery:
		return
	}
	if report := facts.Session; report != nil {
		for _, c := range report.Channels {
			if c.Unlisten {
				l.said = append(l.said, c.Name)
			}
		}
	}
}

// needsHandover reports whether the transaction that is over may have added channels. If not, it takes back those that the client has left.
func (l *Channels) needsHandover() bool {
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
func (l *Channels) handOver(answers []byte) *pgerr.Error {
	now, err := l.readChannels(answers)
	if refusal, refused := errors.AsType[*pgerr.Error](err); refused && refusal.Code == pgerr.InsufficientPrivilege {
		return pgerr.NotificationsMissed(err).WithHint(relay.WithGrantHint(refusal, listChannels).Hint)
	}
	if err != nil {
		return pgerr.NotificationsMissed(err)
	}
	l.applySpellings()
	if l.lent {
		l.leaving = []string{""}
	}
	l.leave(now)
	m := &channels.Listen{ID: l.Deps.NextID(), From: l.Self, Pool: l.Route.Pool, Spec: l.Route.Spec}
	for name := range now {
		if !l.channels[name] {
			l.channels[name] = false
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 { // else all was rolled back, or is listened to already
		l.id = m.ID
		l.Root.Send(l.Deps.Channels, m)
	}
	return nil
}

// handedOver reports whether no channel is on its way: both connections have passed the mark.
func (l *Channels) handedOver() bool {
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
func (l *Channels) leave(again map[string]bool) {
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

// Heard takes a message from Channels. An error ends the session.
func (l *Channels) Heard(m any) *pgerr.Error {
	switch m := m.(type) {
	case *channels.Listening:
		l.confirmed = l.confirmed || m.ID == l.id
	case *channels.Refused:
		if m.ID == l.id {
			return l.refusal(m.Err)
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

// refusal is the error for a handover that Channels has refused with e.
func (l *Channels) refusal(e *pgerr.Error) *pgerr.Error {
	if !l.withheld || !l.mayFail {
		return pgerr.ListenFailedAfterCommit(e)
	}
	l.withheld = false
	return e
}

// NotifiedHere takes a notification that has come on the client's server connection.
func (l *Channels) NotifiedHere(m []byte) {
	channel, payload, _ := wire.Notification(m[wire.HeaderSize:])
	if l == nil {
		return
	}
	name := string(channel)
	switch {
	case name == l.Deps.ChannelMark:
		l.marked = l.marked || l.id != 0 && string(payload) == strconv.FormatUint(l.id, 10)
	case l.marked, l.isSharedChannel(name): // It comes from Channels as well.
	case l.lacksSpellings():
		l.setDoubtful(append(l.doubtful, m...))
	default:
		l.Conn.Write(m)
	}
}

// Close ends what the client has of channels.
func (l *Channels) Close() {
	if l != nil {
		l.closeInbox()
		l.Root.Send(l.Deps.Channels, &channels.Unlisten{From: l.Self, Pool: l.Route.Pool, All: true})
	}
}

// IsOver reports whether the client has neither channels nor notifications that wait.
func (l *Channels) IsOver() bool {
	return len(l.channels) == 0 && len(l.queue) == 0 && l.doubtful == nil
}

// DropDoubtful is called between transactions. ranUninspectedCode says that a function may have run LISTEN.
func (l *Channels) DropDoubtful(ranUninspectedCode bool) {
	if !l.changed && !ranUninspectedCode {
		l.setDoubtful(nil) // There is no new channel, so Channels delivers them all.
	}
}
