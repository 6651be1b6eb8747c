package load

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// What only works where a session keeps its server connection.

// channel is the session's own.
func (s *session) channel() string { return "to " + s.id.name() }

// listen begins to listen on it.
func (s *session) listen() error {
	if s.heard != nil {
		return nil
	}
	s.heard = map[string]int{} // a notification may come before the answer
	err := s.ask([]string{"C[LISTEN] Z[I]"}, query("LISTEN "+name(s.channel())))
	if err == nil {
		s.r.listeners.Store(s.channel(), s.db)
	} else {
		s.heard = nil // after a refusal the next activity has to ask again
	}
	return err
}

// notified checks a notification: only those for a channel the session listens on are its own.
func (s *session) notified(channel, payload string) {
	if s.heard == nil || channel != s.channel() || !strings.HasPrefix(payload, channel+" from ") {
		s.violate(foreignNotice, "notification on %q: %q", channel, payload) //nolint:errcheck // the session goes on
		return
	}
	s.heard[payload]++
}

// notifySelf sends a notification to its own channel: it comes once.
func notifySelf(s *session) (err error) {
	defer try.Catch(&err)
	try.To(s.listen())
	channel := s.channel()
	payload := channel + " from " + s.question()
	try.To(s.ask([]string{"C[NOTIFY] Z[I]"}, query("NOTIFY "+name(channel)+", "+literal(payload))))
	// PostgreSQL sends a session its own notifications before the end of the transaction's answer or right after it.
	try.To(s.ask([]string{row("1") + " Z[I]"}, query("SELECT 1")))
	if n := s.heard[payload]; n != 1 {
		return s.violate(wrongAnswer, "a notification to itself came %d times", n)
	}
	delete(s.heard, payload)
	return nil
}

// notifyOther sends a notification to whoever else listens in this database.
func notifyOther(s *session) error {
	if err := s.listen(); err != nil {
		return err
	}
	var all []string
	for channel, db := range s.r.listeners.Range {
		if db == s.db {
			all = append(all, channel.(string))
		}
	}
	if len(all) == 0 {
		return simpleQuery(s)
	}
	channel := all[s.rng.IntN(len(all))]
	t := s.question()
	return s.ask([]string{row("") + " Z[I]"}, query(fmt.Sprintf("SELECT pg_notify(%s, %s)", literal(channel), literal(channel+" from "+t))))
}

// temporaryTable makes one, or finds what it put into the one it made.
func temporaryTable(s *session) error {
	if s.temp == "" {
		t := s.question()
		if err := s.ask([]string{"C[CREATE TABLE] C[INSERT 0 1] Z[I]"},
			query("CREATE TEMP TABLE soak_temp (tag text); INSERT INTO soak_temp VALUES ("+literal(t)+")")); err != nil {
			return err
		}
		s.temp = t
		return nil
	}
	return s.kept(row(s.temp)+" Z[I]", query("SELECT tag FROM soak_temp"))
}

// preparedStatement makes one by the name that all sessions use, or runs the one it made.
func preparedStatement(s *session) error {
	if s.named == "" {
		t := s.question()
		if err := s.ask([]string{"1 Z[I]"}, parse("s1", "SELECT "+literal(t)+" || $1::text"), syncMessage()); err != nil {
			return err
		}
		s.named = t
	}
	t := s.question()
	return s.kept("2 "+data(s.named+t)+" C[SELECT 1] Z[I]", bind("s1", t), execute(0), syncMessage())
}

// sessionSetting sets what no pooler carries: it is the session's until its end, and nobody's after it.
func sessionSetting(s *session) (err error) {
	defer try.Catch(&err)
	want := cmp.Or(s.workMem, "4MB")
	try.To(s.kept("T "+data(want)+" C[SHOW] Z[I]", query("SHOW work_mem")))
	v := fmt.Sprintf("%dMB", 5+s.rng.IntN(50))
	try.To(s.ask([]string{"C[SET] Z[I]"}, query("SET work_mem = "+literal(v))))
	s.workMem = v
	return nil
}

// kept is ask for state of the session's own: something else is another session's.
func (s *session) kept(want string, msgs ...pgproto3.FrontendMessage) (err error) {
	defer try.Catch(&err)
	try.To(s.send(msgs...))
	reply := try.Get(s.collect(1, nil))
	got := &reply.Segments[0]
	if got.Text == want {
		return nil
	}
	try.To(s.refused(got))
	return s.violate(leakedState, "got %s%s, wanted %s", short(got.Text, 400), errorTexts(got.Errors), want)
}

// advisoryLock takes the client's own lock, which an earlier session of the client may have left behind: it must become
// free, since that session is gone.
func advisoryLock(s *session) (err error) {
	defer try.Catch(&err)
	t := s.question()
	took := row(t, "t") + " Z[I]"
	sql := fmt.Sprintf("SELECT %s, pg_try_advisory_lock(%d)", literal(t), s.id.client)
	for until := time.Now().Add(cancelClosing); ; {
		try.To(s.send(query(sql)))
		reply := try.Get(s.collect(1, nil))
		got := &reply.Segments[0]
		switch {
		case got.Text == took:
			if s.rng.IntN(2) == 0 {
				return nil // the end of the session frees it
			}
			return s.ask([]string{row(t, "t") + " Z[I]"}, query(fmt.Sprintf("SELECT %s, pg_advisory_unlock(%d)", literal(t), s.id.client)))
		case got.Text != row(t, "f")+" Z[I]":
			return s.compare(got, took, false)
		case time.Now().After(until):
			return s.violate(leakedState, "an advisory lock of a session that is gone is still held")
		}
		s.wait(50 * time.Millisecond)
	}
}
