package channels

import (
	"slices"
	"strconv"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/channels/registry"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file is what a listener does with its server connection, which it leases as a client in session mode would.

// connect asks for a connection to the primary.
func (l *listener) connect() {
	if l.lane != nil {
		l.checkout()
		return
	}
	c := l.channels
	l.attached = c.next(l)
	c.root.Send(c.Lanes, &lane.Attach{Req: l.attached, From: c.self, Pool: l.key.Listening(), Spec: l.spec.Listening(), Target: lane.ReadWrite,
		Deadline: l.deadline(), Since: c.Loop.Now()})
}

// deadline is until when a client that listens waits for a connection: as long as for any other.
func (l *listener) deadline() time.Time {
	if l.spec.WaitLimit == 0 {
		return time.Time{}
	}
	return l.channels.Loop.Now().Add(l.spec.WaitLimit)
}

func (l *listener) checkout() {
	c := l.channels
	l.asked = &lane.Checkout{From: c.self, Target: lane.ReadWrite}
	l.asked.Req, l.asked.Enqueued, l.asked.Deadline = c.next(l), c.Loop.Clock().Now(), monotime.FromTime(l.deadline())
	c.root.Send(l.lane, l.asked)
}

func (l *listener) unreachable(why *pgerr.Error) {
	l.execute(l.registry.Step(registry.Unreachable{}), why)
}

// granted takes a connection, if it is still there.
func (c *Channels) granted(m *lane.Granted) {
	l := c.answered(m.Req)
	switch {
	case l == nil: // asked before this actor failed: the lane takes it back (Detach)
	case !m.Backend.Resting():
		c.asked[m.Req] = l
		c.root.Send(l.lane, &lane.Spoiled{Backend: m.Backend, Checkout: l.asked})
	default:
		l.backend = m.Backend
		l.backend.BeginLease(l, nil)
		l.ask(alive, settingsOf(m.Backend)+"LISTEN "+Quote(c.Mark))
		l.startCapacityCheck()
	}
}

// settingsOf are those of a connection that listens. With SQL_ASCII the server converts nothing: its clients' encodings differ.
func settingsOf(b *backend.Backend) string {
	sql := ownsql.SetReadCommitted + ";SET application_name = 'fencepost channels'; SET synchronous_commit = off; SET client_encoding = 'SQL_ASCII'; "
	sql += "SET statement_timeout = '0'; SET lock_timeout = '0'; "        // a NOTIFY waits for those of other sessions when it commits
	sql += "SET default_transaction_isolation = 'read committed'; "       // the server takes a snapshot to deliver notifications
	sql += "SET jit = 'off'; SET max_parallel_workers_per_gather = '0'; " // a conversion is too small for either
	version := backend.MajorVersion(b.Login().Params["server_version"])
	if version >= 14 {
		sql += "SET idle_session_timeout = '0'; "
	}
	if version >= 17 {
		sql += "SET transaction_timeout = '0'; "
	}
	return sql
}

// ask sends SQL to the server.
func (l *listener) ask(r request, sql string) {
	l.requests = append(l.requests, r)
	l.backend.Conversation().NoteSent(wire.MsgQuery)
	l.backend.Write(wire.AppendQuery(nil, sql))
}

// check has the server say something, and gives up one that has been silent since the last time.
func (l *listener) check() {
	switch {
	case l.backend == nil:
	case l.silent && len(l.requests) > 0:
		l.cut(errSilent)
	default:
		l.silent = true
		if len(l.requests) == 0 {
			l.ask(alive, "")
		}
	}
}

// cut gives up a connection that is not to be trusted any more.
func (l *listener) cut(why error) {
	l.deliver() // what had come by then
	l.giveBack(pool.Broken)
	l.lost(why)
}

func (l *listener) lost(why error) {
	if l.roomCheck != nil { // The registry does not know of the connection yet.
		l.roomCheck = nil
		l.unreachable(pgerr.NotificationsMissed(why))
		return
	}
	l.execute(l.registry.Step(registry.Lost{}), pgerr.NotificationsMissed(why))
}

// giveBack ends the lease.
func (l *listener) giveBack(condition pool.Condition) {
	if b := l.backend; b != nil {
		b.EndLease(backend.StateLeftByHolder{})
		l.released(b, condition)
	}
}

func (l *listener) released(b *backend.Backend, condition pool.Condition) {
	l.backend, l.requests, l.silent, l.failure = nil, nil, false, nil
	l.abandonConversions()
	l.channels.root.Send(l.lane, &lane.Checkin{Backend: b, Condition: condition})
}

// detach leaves the lane.
func (l *listener) detach() {
	if l.attached != 0 {
		l.channels.root.Send(l.channels.Lanes, &lane.Detach{Req: l.attached, From: l.channels.self, Pool: l.key.Listening()})
		l.attached, l.lane = 0, nil
	}
}

// ServerLost implements backend.Holder.
func (l *listener) ServerLost(e *pgerr.Error) {
	var why error = e
	if l.failure != nil { // its last words
		why = l.failure
	}
	l.released(l.backend, pool.Broken)
	l.lost(why)
}

// ServerDrained implements backend.Holder.
func (l *listener) ServerDrained() {}

// ServerData implements backend.Holder.
func (l *listener) ServerData(answers conversation.Answers, _ backend.AnswerSummary) {
	l.silent = false
	for i := 0; i < len(answers) && l.backend != nil; i++ {
		if answers[i].IsUnfinished { // A notification has 8000 bytes at most, and an error seldom more.
			l.cut(errLong)
			return
		}
		l.answer(&answers[i])
	}
	l.deliver()
}

func (l *listener) answer(a *conversation.Answer) {
	switch a.Type {
	case wire.MsgNotificationResponse:
		l.notified(a.Bytes)
	case wire.MsgDataRow:
		for row := range wire.Messages(a.Bytes) {
			if l.roomCheck != nil {
				l.roomCheck.handleFreeSlotsRow(row.Body)
			} else {
				l.converter.handleResultRow(row.Body)
			}
		}
	case wire.MsgErrorResponse:
		l.failure = wire.ParseError(a.Body())
	case wire.MsgReadyForQuery:
		done, failure := l.requests[0], l.failure
		l.requests, l.failure = l.requests[1:], nil
		switch {
		case done == countsPlaces:
			l.finishCapacityCheck()
		case done == converts:
			l.finishConversion(failure)
		case failure != nil && done == listens && l.registry.Unmarked():
			l.execute(l.registry.Step(registry.Failed{}), failure)
		case failure != nil:
			l.cut(failure)
		case done == alive:
		case l.registry.Unmarked():
			l.cut(errUnmarked)
		default:
			l.step(registry.Answered{})
		}
	}
}

// notified notes a notification for each client of its channel.
func (l *listener) notified(m []byte) {
	channel, payload, ok := wire.Notification(m[wire.HeaderSize:])
	if !ok {
		return
	}
	if string(channel) == l.channels.Mark {
		if id, err := strconv.ParseUint(string(payload), 10, 64); err == nil {
			l.step(registry.Marked{ID: id}) // not one of ours: its client has left, or another pool's
		}
		return
	}
	name, to := l.registry.Clients(channel)
	if len(to) == 0 {
		return // the last of them has just left, or the first is about to come
	}
	l.notifications++
	n := &Notification{Channel: name, Message: slices.Clone(m)}
	for _, c := range to {
		c := c.Owner.(*client)
		if len(c.batch) == 0 {
			l.touched = append(l.touched, c)
		}
		c.batch = append(c.batch, n)
	}
}

// deliver sends each client what has come for it.
func (l *listener) deliver() {
	for _, c := range l.touched {
		l.delivered += uint64(len(c.batch))
		l.channels.root.Send(c.pid, &Notified{Notifications: c.batch})
		c.batch = nil
	}
	clear(l.touched)
	l.touched = l.touched[:0]
}
