package fakepg

import (
	"encoding/hex"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"
)

// LISTEN, UNLISTEN and NOTIFY as async.c has them: they take effect at the commit, a transaction's NOTIFY behind its LISTEN, all sessions
// get notifications in one order, and none inside a transaction. Only sessions of a Server have channels.

var channelTags = map[kind]string{listen: "LISTEN", unlisten: "UNLISTEN", notify: "NOTIFY"}

// channel runs a statement about channels.
func (e *Engine) channel(s *statement) *Error {
	if s.kind == listened {
		for _, name := range slices.Sorted(maps.Keys(e.channels)) {
			e.Send(&pgproto3.DataRow{Values: [][]byte{hex.AppendEncode(nil, []byte(name))}})
		}
		return e.complete("SELECT")
	}
	if id, _ := e.Identity(); id.InRecovery && s.kind != unlisten {
		return fail("25006", "cannot execute %s during recovery", channelTags[s.kind])
	}
	e.pending = append(e.pending, *s)
	return e.complete(channelTags[s.kind])
}

// commitChannels carries out the statements of a transaction that commits.
func (e *Engine) commitChannels() {
	if len(e.pending) == 0 || e.session == nil {
		return
	}
	now := map[string]bool{}
	maps.Copy(now, e.channels)
	for _, s := range e.pending {
		switch {
		case s.kind == listen:
			now[s.name] = true
		case s.kind == unlisten && s.name == "":
			clear(now)
		case s.kind == unlisten:
			delete(now, s.name)
		}
	}
	e.session.mu.Lock()
	e.channels = now
	e.session.mu.Unlock()
	for _, s := range e.pending {
		if s.kind == notify {
			e.session.server.Notify(s.name, s.text)
		}
	}
}

// Notify is a NOTIFY that commits.
func (s *Server) Notify(channel, payload string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		c.mu.Lock()
		listens := c.engine.channels[channel]
		c.mu.Unlock()
		if listens {
			c.signal(func() {
				c.notified = append(c.notified, pgproto3.NotificationResponse{Channel: channel, Payload: payload})
			})
		}
	}
}

// deliver sends the notifications that wait, between transactions. Those of a channel that was left meanwhile are dropped.
func (e *Engine) deliver() (sent bool) {
	c := e.session
	if c == nil || e.tx != none {
		return false
	}
	c.mu.Lock()
	all := c.notified
	c.notified = nil
	c.mu.Unlock()
	for i := range all {
		if e.channels[all[i].Channel] {
			e.Send(&all[i])
			sent = true
		}
	}
	return sent
}
