package statements

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// A long Parse is not buffered. What is kept of its text stays within max_prepared_bytes, so the memory does not grow with the clients.
func TestLongParsesStreamThrough(t *testing.T) {
	t.Parallel()
	const clients, size = 24, 12 * MiB
	l := NewLab(t, "")
	all := make([]*Raw, clients)
	for i := range all {
		all[i] = MustLogin(t, l.Transaction())
	}
	sql := LongSelect(7, size)
	l.Each(clients, func(i int) error {
		var got string
		var err error
		if i%2 == 0 {
			got, err = all[i].Exchange(1, Script(Run(sql), Sync)...)
		} else if got, err = all[i].Exchange(1, Parse("", sql), Sync); got == "1 Z[I]" { // as lib/pq does it
			got, err = all[i].Exchange(1, Bind("", ""), Execute("", 0), Sync)
			got = "1 " + got
		}
		Check(t, fmt.Sprint("client ", i), got, err, "1 2 D[7] C[SELECT 1] Z[I]")
		return nil
	})
	peak := l.Pooler.Status(t).VmHWM
	t.Logf("at most %d MiB were resident, and %d MiB are kept", peak/MiB, l.Measured("prepared_bytes")/MiB)
	if peak >= 128*MiB && !RaceDetector {
		t.Errorf("%d MiB were resident", peak/MiB)
	}
	for _, c := range all {
		c.Terminate()
	}
	Await(t, "all bytes are given back", func() bool { return l.Measured("prepared_bytes") == 0 })
}

func TestLongParsesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	const size = MiB
	l := NewLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", 10*size))
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	const rowOf = "2 D[%d] C[SELECT 1] Z[I]"
	result := func(n int) string { return fmt.Sprintf(rowOf, n) }

	// The unnamed statement is kept while there is room, and follows its client.
	c.Says(t, "1 "+result(1), Script(Run(LongSelect(1, size)), Sync)...)
	other.Asks(t, "SELECT 0", "0")
	c.Says(t, result(1), Script(RunNamed(""), Sync)...)
	c.Asks(t, "SELECT 0", "0")

	// Clients share a named statement, which counts once.
	c.Says(t, "1 "+result(2), Script(Parse("a", LongSelect(2, size)), RunNamed("a"), Sync)...)
	other.Says(t, "1 Z[I]", Parse("b", LongSelect(2, size)), Sync)
	if kept := l.Measured("prepared_bytes"); kept < size || kept > size+size/2 {
		t.Errorf("%d bytes are kept", kept)
	}
	other.Says(t, result(2), Script(RunNamed("b"), Sync)...)
	c.Says(t, "E[42P05] Z[I]", Parse("a", LongSelect(3, size)), Sync)
	c.Says(t, result(2), Script(RunNamed("a"), Sync)...)

	// A statement that is refused, fails or is skipped does not exist afterwards.
	c.Says(t, "E[54000] Z[I]", Script(Parse("c", LongSelect(4, 10*size)), RunNamed("c"), Sync)...)
	c.Says(t, "E[42601] Z[I]", Parse("c", LongSelect(5, size)+" +"), Sync)
	c.Says(t, "1 2 E[22012] Z[I]", Script(Divide, Parse("c", LongSelect(6, size)), Sync)...)
	c.Says(t, "E[26000] Z[I]", Script(RunNamed("c"), Sync)...)

	// Without room for its text, the unnamed statement keeps its connection until it is bound.
	c.Says(t, "1 Z[I]", Parse("", LongSelect(7, 2*size)), Sync)
	Must(t, other.Send(Query("SELECT 0")))
	l.Waiting(1)
	c.Says(t, result(7), Script(RunNamed(""), Sync)...)
	_, err := other.Answers(1)
	Must(t, err)

	c.Terminate()
	other.Terminate()
	Await(t, "all bytes are given back", func() bool { return l.Measured("prepared_bytes") == 0 })
}

// Another client's DDL makes an inspection due, and that query would replace the unnamed statement.
func TestLongUnnamedStatementOutlastsOtherClientsDDL(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", fmt.Sprint("max_prepared_bytes = ", 4*MiB))
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Asks(t, "SELECT 0", "0")
	request, err := soakraw.Encode(Parse("", LongSelect(7, MiB)), Sync)
	Must(t, err)
	Must(t, c.Write(request[:len(request)/2]))
	awaitHolder(l, "receiving from client")
	other.Does(t, "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	Must(t, c.Write(request[len(request)/2:]))
	got, err := c.Answers(1)
	Check(t, "Parse", got, err, "1 Z[I]")
	awaitHolder(l, "receiving from client")
	c.Says(t, "2 D[7] C[SELECT 1] Z[I]", Script(RunNamed(""), Sync)...)
}

func TestClientStopsInALongParse(t *testing.T) {
	t.Parallel()
	request, err := soakraw.Encode(Parse("", LongSelect(7, MiB)))
	Must(t, err)
	firstHalf := request[:len(request)/2]
	endsWith := func(t *testing.T, c *Raw, code string) {
		t.Helper()
		got, err := c.First("E")
		if err != nil || !strings.Contains(got, code) {
			t.Errorf("the client got %s (%v), want %s", got, err, code)
		}
	}
	t.Run("idle in a transaction", func(t *testing.T) {
		t.Parallel()
		l := NewLab(t, "")
		c := MustLogin(t, l.Transaction())
		c.Does(t, "BEGIN")
		Must(t, c.Write(firstHalf))
		awaitHolder(l, "receiving from client")
		l.Set(`idle_transaction_timeout = "500ms"`)
		endsWith(t, c, "25P03")
	})
	t.Run("idle", func(t *testing.T) {
		t.Parallel()
		l := NewLab(t, "")
		c := MustLogin(t, l.Transaction())
		Must(t, c.Write(firstHalf))
		awaitHolder(l, "receiving from client")
		l.Set(`client_idle_timeout = "500ms"`)
		endsWith(t, c, "57P05")
	})
	t.Run("query_timeout", func(t *testing.T) { // the cancel alone does not make the outcome unknown
		t.Parallel()
		l := NewLab(t, "")
		c := MustLogin(t, l.Transaction())
		Must(t, c.Write(firstHalf))
		awaitHolder(l, "receiving from client")
		l.Set(`query_timeout = "1s"`)
		endsWith(t, c, "57014")
	})
	t.Run("its connection is lost", func(t *testing.T) {
		t.Parallel()
		l := NewLab(t, "")
		c := MustLogin(t, l.Transaction())
		Must(t, c.Write(firstHalf))
		awaitHolder(l, "receiving from client")
		l.Terminate()
		endsWith(t, c, "08006")
	})
}

// A COMMIT succeeds in spite of the cancel for query_timeout, so Fencepost keeps its answer back. The server then runs nothing and the
// client has heard nothing, just as if it had sent only its half of a long Parse. It must not be told that its transaction is rolled back.
func TestCancelledCommitBeforeALongParse(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t)
	l.SQL(WaitsAtCommit...)
	release := l.Hold()
	c := MustLogin(t, l.Transaction())
	c.Does(t, "BEGIN")
	c.Does(t, "INSERT INTO said VALUES (1)")
	c.Says(t, "1 2 Z[T]", Parse("", "COMMIT"), Bind("commit", ""), Sync)

	request, err := soakraw.Encode(Execute("commit", 0), Flush, Parse("", LongSelect(7, MiB)))
	Must(t, err)
	const intoTheParse = 1000
	Must(t, c.Write(request[:intoTheParse]))
	l.Eventually(1, "wait_event = 'advisory'")
	l.Set(`query_timeout = "1s"`)
	Await(t, "the cancel is over", func() bool { return l.Measured("pool_cancels_total") > 0 })
	release()
	l.Holds(t, RowsSaid, "1")
	l.Terminate()

	got, err := c.Answers(-1)
	Check(t, "the end", got, err, "E[08007] EOF")
}

func awaitHolder(l *Lab, state string) {
	Await(l.T, "a holder is "+state, func() bool {
		return slices.ContainsFunc(l.Rows("SHOW HOLDERS"), func(row product.Row) bool { return row["state"] == state })
	})
}
