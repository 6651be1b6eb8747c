package load

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/raw"
	"fencepost/soak/rig/try"
)

// begin sends the first part of a request and compares what comes up to a message. A refused request is read to its end.
func (s *session) begin(want string, last func(pgproto3.BackendMessage) bool, msgs ...pgproto3.FrontendMessage) (err error) {
	defer try.Catch(&err)
	try.To(s.send(msgs...))
	err = s.compare(&try.Get(s.collect(1, last)).Segments[0], want, false)
	if d := (*disturbed)(nil); !errors.As(err, &d) {
		return err
	}
	ready := s.readyAfterRefusal()
	switch msgs[len(msgs)-1].(type) {
	case *pgproto3.Query, *pgproto3.Sync:
		try.To(s.answer([]string{ready}))
	default:
		try.To(s.ask([]string{ready}, syncMessage()))
	}
	if s.conn.Status == 'E' {
		try.To(s.rollBack())
	}
	return err
}

// first says that a message is one of these, by the letters that a raw.Reply has.
func first(letters string) func(pgproto3.BackendMessage) bool {
	return func(m pgproto3.BackendMessage) bool {
		l := raw.Letter(m)
		return l != "" && strings.Contains(letters, l)
	}
}

// failures are statements that fail with the tag in their message.
var failures = []func(t string) (sql, code string){
	func(t string) (string, string) { return "SELECT " + literal(t) + "::int", "22P02" },
	func(t string) (string, string) { return "SELECT * FROM " + name(t), "42P01" },
	func(t string) (string, string) { return "DO $$BEGIN RAISE EXCEPTION '" + t + "'; END$$", "P0001" },
	func(t string) (string, string) { return "SELECT " + name(t), "42703" },
}

func failingStatement(s *session) error {
	t := s.question()
	sql, code := failures[s.rng.IntN(len(failures))](t)
	if s.rng.IntN(3) == 0 {
		want := "E[" + code + "] Z[I]"
		if code == "P0001" {
			want = "1 2 " + want
		}
		return s.ask([]string{want}, append(extended(sql), syncMessage())...)
	}
	return s.ask([]string{"E[" + code + "] Z[I]"}, query(sql))
}

// failedTransaction stays in a failed transaction for a while.
func failedTransaction(s *session) (err error) {
	defer try.Catch(&err)
	t := s.question()
	try.To(s.ask([]string{"C[BEGIN] Z[T]"}, query("BEGIN")))
	sql, code := failures[s.rng.IntN(len(failures))](t)
	try.To(s.ask([]string{"E[" + code + "] Z[E]"}, query(sql)))
	s.pause()
	try.To(s.ask([]string{"E[25P02] Z[E]"}, query("SELECT "+literal(t))))
	return s.ask([]string{"C[ROLLBACK] Z[I]"}, query([]string{"ROLLBACK", "COMMIT"}[s.rng.IntN(2)]))
}

// functionCall uses the protocol's own call of textcat(text, text).
func functionCall(s *session) error {
	const textcat = 1258
	t := s.question()
	return s.ask([]string{"V[" + t + "!] Z[I]"}, &pgproto3.FunctionCall{Function: textcat, Arguments: [][]byte{[]byte(t), []byte("!")}})
}

// lateCopyMessages sends what belongs to a COPY that is over: servers ignore it.
func lateCopyMessages(s *session) error {
	t := s.question()
	return s.ask([]string{row(t) + " Z[I]"}, &pgproto3.CopyData{Data: []byte("late")}, &pgproto3.CopyDone{}, flush(),
		&pgproto3.CopyFail{Message: "late"}, query("SELECT "+literal(t)))
}

// notices has many notices come before the answer.
func notices(s *session) error {
	t := s.question()
	n := 1 + s.rng.IntN(300)
	return s.ask([]string{series("N[%s %d] ", t, n) + "C[DO] Z[I]"},
		query(fmt.Sprintf("DO $$BEGIN FOR i IN 1..%d LOOP RAISE NOTICE '%s %%', i; END LOOP; END$$", n, t)))
}
