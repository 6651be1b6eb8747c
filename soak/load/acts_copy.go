package load

import (
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/try"
)

// copyRows is a transaction's parts as COPY reads them.
func (s *session) copyRows(k ledger.Key, parts int, t string) []byte {
	var b strings.Builder
	for p := 1; p <= parts; p++ {
		fmt.Fprintf(&b, "%d\t%d\t%d\t%d\t%s\n", s.id.client, k.N, p, parts, t)
	}
	return []byte(b.String())
}

// pieces cuts data at random places, as CopyData messages.
func (s *session) pieces(b []byte) (msgs []pgproto3.FrontendMessage) {
	for len(b) > 0 {
		n := 1 + s.rng.IntN(len(b))
		msgs, b = append(msgs, &pgproto3.CopyData{Data: b[:n]}), b[n:]
	}
	return msgs
}

const copyLedger = "COPY ledger FROM STDIN"

// beginCopy sends the statement and waits until the server wants data.
func (s *session) beginCopy(want string, msgs ...pgproto3.FrontendMessage) error {
	return s.begin(want, first("GE"), msgs...)
}

// copyIn waits for the server or sends everything at once.
func copyIn(s *session) error {
	parts := 1 + s.rng.IntN(40)
	k := s.r.book.Begin(s.db.index, s.id.client, parts)
	t := s.question()
	data := append(s.pieces(s.copyRows(k, parts, t)), &pgproto3.CopyDone{})
	done := fmt.Sprintf("C[COPY %d] Z[I]", parts)
	if s.rng.IntN(3) == 0 {
		return s.commits(k, "G "+done, append([]pgproto3.FrontendMessage{query(copyLedger)}, data...)...)
	}
	if err := s.beginCopy("G", query(copyLedger)); err != nil {
		return err
	}
	s.pause()
	return s.commits(k, done, data...)
}

// copyInExtended has the COPY in an extended batch, its Sync sent with it (the server ignores it) or after the data.
func copyInExtended(s *session) (err error) {
	defer try.Catch(&err)
	parts := 1 + s.rng.IntN(40)
	k := s.r.book.Begin(s.db.index, s.id.client, parts)
	t := s.question()
	start := []pgproto3.FrontendMessage{parse("", copyLedger), bind(""), execute(0)}
	// A Sync straight after Execute is what libpq sends; refused, it would be the end of the batch.
	end := []pgproto3.FrontendMessage{syncMessage(), flush()}[s.rng.IntN(2)]
	try.To(s.beginCopy("1 2 G", append(start, end)...))
	return s.commits(k, fmt.Sprintf("C[COPY %d] Z[I]", parts), append(s.pieces(s.copyRows(k, parts, t)), &pgproto3.CopyDone{}, syncMessage())...)
}

// copyInGivenUp sends some rows and then CopyFail.
func copyInGivenUp(s *session) error {
	k := s.r.book.Begin(s.db.index, s.id.client, 2)
	t := s.question()
	if err := s.beginCopy("G", query(copyLedger)); err != nil {
		return err
	}
	return s.ask([]string{"E[57014] Z[I]"}, append(s.pieces(s.copyRows(k, 2, t)), &pgproto3.CopyFail{Message: t})...)
}

// copyInRefused has the server fail the COPY early while megabytes are still on their way, in a transaction block or
// outside of one.
func copyInRefused(s *session) (err error) {
	defer try.Catch(&err)
	k := s.r.book.Begin(s.db.index, s.id.client, 2)
	t := s.question()
	block := s.db.mode != "statement" && s.rng.IntN(2) == 0
	if block {
		try.To(s.ask([]string{"C[BEGIN] Z[T]"}, query("BEGIN")))
	}
	try.To(s.beginCopy("G", query(copyLedger)))
	msgs := []pgproto3.FrontendMessage{&pgproto3.CopyData{Data: append(s.copyRows(k, 2, t), t+"\n"...)}}
	chunk := &pgproto3.CopyData{Data: []byte(strings.Repeat(t+"\n", 4000))}
	for range 1 + s.rng.IntN(30) {
		msgs = append(msgs, chunk)
	}
	msgs = append(msgs, &pgproto3.CopyDone{})
	if !block {
		return s.ask([]string{"E[22P02] Z[I]"}, msgs...)
	}
	try.To(s.ask([]string{"E[22P02] Z[E]"}, msgs...))
	return s.ask([]string{"C[ROLLBACK] Z[I]"}, query("ROLLBACK"))
}

func copyOut(s *session) error {
	t := s.question()
	n := 1 + s.rng.IntN(500)
	return s.ask([]string{fmt.Sprintf("H %sc C[COPY %d] Z[I]", series("d[%s %d\n] ", t, n), n)},
		query(fmt.Sprintf("COPY (SELECT %s || i FROM generate_series(1, %d) i) TO STDOUT", literal(t+" "), n)))
}

func manyRows(s *session) error {
	t := s.question()
	n := 1 + s.rng.IntN(2000)
	return s.ask([]string{fmt.Sprintf("T %sC[SELECT %d] Z[I]", series("D[%s %d] ", t, n), n)},
		query(fmt.Sprintf("SELECT %s || i FROM generate_series(1, %d) i", literal(t+" "), n)))
}

// pause is a client's thinking inside of what it does.
func (s *session) pause() { s.wait(s.r.think(s.rng)) }

func (s *session) wait(d time.Duration) { sleep(s.r.hard, d) }
