package frontend

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/actors/channels"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// listening is what a client in transaction or statement mode has of channels, from its first LISTEN on. While it holds a server
// connection the server carries out its LISTEN and UNLISTEN, and notifies it on that connection. When the transaction is over the
// channels are handed over to the connection that listens for all clients of the pool (package channels), in phase moving.
type listening struct {
	f        *Frontend
	channels map[string]bool // its channels; false: they are being handed over

	changed  bool // by a LISTEN, perhaps, since the server was last asked
	withheld bool // the client lacks the ReadyForQuery of its transaction: from withholdReady to sendReady

	// UNLISTEN in the transaction under way. Names are those of channels, "" is all of them.
	said    []string // in what was sent and is not answered
	carried int      // how many the server has carried out since it was last at rest
	leaving []string // what takes effect with COMMIT
	undone  bool     // something failed or was rolled back behind them: they may not take effect

	// In phase moving.
	answers   []byte // to the question what the server connection listens to
	id        uint64 // of the request to Channels; 0: there is none yet
	marked    bool   // the mark has come on the server connection: what comes behind it is not from here
	confirmed bool   // the mark has come to Channels: what comes behind it is from there

	// Notifications that wait for the end of a transaction, or for a client that does not read.
	queue [][]byte
	size  int
	full  bool // there were too many, and the session is to end
}

// listens notes that the client's server connection may listen to channels.
func listens(f *Frontend) {
	if f.listening == nil {
		f.listening = &listening{f: f, channels: map[string]bool{}}
	}
	f.listening.changed, f.backend.Listens = true, true
}

// noteChannels notes what the server said of channels, before the client hears it.
func noteChannels(f *Frontend, seen backend.Seen) {
	if seen.Channels == backend.Listened {
		listens(f)
	}
	l := f.listening
	if l == nil {
		return
	}
	if (seen.Failed || seen.Undone) && (l.carried > 0 || len(l.leaving) > 0) {
		l.undone = true
	}
	switch seen.Channels {
	case backend.Unlistened:
		l.carried++
	case backend.Discarded:
		l.leaving = []string{""}
	}
	if seen.Ready > 0 && f.backend.Tracker.AtRest() {
		if l.carried == len(l.said) { // else some were not carried out, and nobody knows which
			l.leaving = append(l.leaving, l.said...)
		}
		l.said, l.carried = nil, 0
	}
}

// readyIdle is the ReadyForQuery that ends a transaction.
var readyIdle = wire.AppendReadyForQuery(nil, wire.TxIdle)

// withholdReady returns an answer without its ReadyForQuery if that ends a transaction that may have added a channel to others.
// Until the new channel is handed over, its notifications and those of the others come by two connections, in no common order.
// So the client must not take the LISTEN for finished before.
func (l *listening) withholdReady(p []byte, seen backend.Seen) []byte {
	if l.changed && len(l.channels) > 0 && seen.Ready > 0 && l.f.backend.Tracker.Idle() {
		p, l.withheld = bytes.CutSuffix(p, readyIdle)
	}
	return p
}

// sendReady sends the ReadyForQuery that was withheld, unless the server is still being asked about the transaction.
func (l *listening) sendReady() {
	if l != nil && l.withheld && l.f.phase != inspecting && l.f.phase != moving {
		l.withheld = false
		l.f.conn.Write(readyIdle)
	}
}

// sent looks for UNLISTEN in a message about to be forwarded: the server does not say what it was about.
func (l *listening) sent(m *wire.Fragment) {
	if len(l.channels) == 0 || !m.Last || l.f.names == nil && m.Type == wire.MsgBind || l.f.backend.Tracker.Skipping() {
		return
	}
	sql := m.Body
	switch m.Type {
	case wire.MsgQuery:
	case wire.MsgBind:
		_, rest, _ := bytes.Cut(m.Body, []byte{0})
		name, _, _ := bytes.Cut(rest, []byte{0})
		sql = l.f.names.Text(name)
	default:
		return
	}
	if r := state.Read(sql); r != nil {
		for _, c := range r.Channels {
			if c.Unlisten {
				l.said = append(l.said, c.Name)
			}
		}
	}
}

// move begins to hand over what the transaction that is over has changed. It reports false if there is nothing that takes time.
func (l *listening) move() bool {
	f := l.f
	if l.undone {
		l.leaving = nil
	}
	l.undone = false
	if !l.changed {
		l.leave(nil)
		return false
	}
	l.changed = false
	if f.names != nil {
		f.names.Granted() // our Query drops the unnamed statement
	}
	f.phase = moving
	l.answers, l.id, l.marked, l.confirmed = nil, 0, false, false
	f.backend.Tracker.Sent(wire.MsgQuery)
	f.backend.Write(wire.AppendQuery(nil, "LISTEN "+channels.Quote(f.deps.ChannelMark)+"; SELECT pg_catalog.pg_listening_channels()"))
	return true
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
	m := &channels.Unlisten{From: l.f.self, Pool: l.f.route.Pool}
	for _, name := range gone {
		if _, ok := l.channels[name]; ok && !again[name] {
			delete(l.channels, name)
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) > 0 {
		l.f.root.Send(l.f.deps.Channels, m)
	}
}

// moved takes what the server sends in phase moving.
func (l *listening) moved(p []byte) {
	l.answers = append(l.answers, p...)
	f := l.f
	if b := f.backend; b.LastCode() != "" || !b.Tracker.AtRest() || !b.AtBoundary() || l.id != 0 {
		return
	}
	if f.own.repeat(f.backend, l.answers) {
		l.changed = true
		l.move()
		return
	}
	now, err := listensTo(l.answers)
	l.answers = nil
	if err != nil {
		f.fail(pgerr.NotificationsMissed(err))
		return
	}
	delete(now, f.deps.ChannelMark)
	l.leave(now)
	m := &channels.Listen{ID: f.deps.NextID(), From: f.self, Pool: f.route.Pool, Spec: f.route.Spec}
	for name := range now {
		if !l.channels[name] {
			l.channels[name] = false
			m.Channels = append(m.Channels, name)
		}
	}
	if len(m.Channels) == 0 { // all was rolled back, or is listened to already
		l.end()
		return
	}
	l.id = m.ID
	f.root.Send(f.deps.Channels, m)
}

// listensTo reads the answer to the question that move asks.
func listensTo(answers []byte) (map[string]bool, error) {
	if e := firstError(answers); e != nil {
		return nil, e
	}
	names := map[string]bool{}
	var sc wire.Scanner
	for len(answers) > 0 {
		m, n, err := sc.Next(answers)
		if err != nil {
			return nil, err
		}
		if m.Type == wire.MsgDataRow {
			var row pgproto3.DataRow
			if err := row.Decode(m.Body); err != nil {
				return nil, err
			}
			if len(row.Values) != 1 {
				return nil, errors.New("the server does not say what it listens to")
			}
			names[string(row.Values[0])] = true
		}
		answers = answers[n:]
	}
	return names, nil
}

// notifiedHere takes a notification that has come on the client's server connection.
func (l *listening) notifiedHere(m []byte) {
	channel, payload, _ := wire.Notification(m[wire.HeaderSize:])
	switch {
	case l == nil:
	case string(channel) == l.f.deps.ChannelMark:
		if l.id != 0 && string(payload) == strconv.FormatUint(l.id, 10) {
			l.marked = true
			l.bothMarked()
		}
	case l.marked || l.channels[string(channel)]: // it comes from Channels as well
	case !l.f.conn.Write(m):
		l.f.backend.Pause()
	}
}

// bothMarked ends the handing over when both connections have passed the mark.
func (l *listening) bothMarked() {
	if !l.marked || !l.confirmed {
		return
	}
	for name := range l.channels {
		l.channels[name] = true
	}
	l.end()
}

// end ends phase moving: the server connection is another client's.
func (l *listening) end() {
	f := l.f
	l.id, l.marked, l.confirmed = 0, false, false
	if !settled(f) {
		return
	}
	if f.ending != nil {
		f.boundary()
		return
	}
	f.conn.Resume()
}

// over gives the backend back at the end of a transaction.
func over(f *Frontend) {
	if f.names != nil && f.sessions.statementLimit() == 0 {
		f.names.Cleared()
	}
	f.giveBack(condition(f.backend))
	spareCheckout(f)
	f.phase = idle
	if l := f.listening; l != nil {
		l.deliver()
		if len(l.channels) == 0 && len(l.queue) == 0 {
			f.listening = nil
		}
	}
}

// lost ends the session of a client whose server connection is gone before its channels were handed over.
func (l *listening) lost(why error) { l.f.fail(pgerr.NotificationsMissed(why)) }

// heard takes a message from Channels.
func (l *listening) heard(m any) {
	if l == nil || l.f.phase == ended {
		return
	}
	f := l.f
	switch m := m.(type) {
	case *channels.Listening:
		l.confirmed = l.confirmed || m.ID == l.id
		l.bothMarked()
	case *channels.Refused:
		if m.ID == l.id {
			f.fail(m.Err)
		}
	case *channels.Notified:
		l.notified(m.Notifications)
	case *channels.Missed:
		switch {
		case f.phase == moving:
			f.fail(m.Err)
		case len(l.channels) > 0: // else it has left them in time
			f.drain(m.Err, false)
		}
	}
}

// maxUnread is how many bytes of notifications may wait for a client.
const maxUnread = 4 << 20

// notified takes notifications from Channels. Those of channels that the client has left are dropped.
func (l *listening) notified(all []channels.Notification) {
	for _, n := range all {
		if here, ok := l.channels[n.Channel]; ok && (here || l.confirmed) && !l.full {
			l.queue = append(l.queue, n.Message)
			l.size += len(n.Message)
		}
	}
	l.deliver()
	if l.size > maxUnread {
		l.queue, l.size, l.full = nil, 0, true
		l.f.drain(pgerr.NotificationsUnread(maxUnread), false)
	}
}

// deliver sends the client what waits, if it is between transactions, and as fast as it reads.
func (l *listening) deliver() {
	f := l.f
	for len(l.queue) > 0 && between(f) && f.conn.Queued() == 0 {
		var out []byte
		n := 0
		for n < len(l.queue) && len(out) < 64<<10 {
			out = append(out, l.queue[n]...)
			n++
		}
		clear(l.queue[:n])
		l.queue = l.queue[n:]
		l.size -= len(out)
		f.conn.Write(out)
	}
	if len(l.queue) == 0 {
		l.queue = nil
	}
}

// between reports whether a client is between transactions.
func between(f *Frontend) bool {
	if b := f.backend; b != nil { // which it keeps
		return f.phase == active && b.Tracker.Idle() && b.AtBoundary() && f.scanner.AtBoundary()
	}
	return f.phase == idle || f.phase == waiting
}

// close ends what the client has of channels.
func (l *listening) close() {
	if l != nil {
		l.f.root.Send(l.f.deps.Channels, &channels.Unlisten{From: l.f.self, Pool: l.f.route.Pool, All: true})
	}
}

// moveCut ends a handing over whose server is not the primary any more.
func (l *listening) moveCut(why string) {
	l.f.giveBack(pool.Broken)
	l.lost(errors.New(why))
}
