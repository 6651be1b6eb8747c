package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/product"
)

// longSelect returns a statement of about the given size whose result is n.
func longSelect(n, size int) string {
	return fmt.Sprintf("SELECT /*%s*/ %d", strings.Repeat("x", size), n)
}

// A long Parse is not buffered. What is kept of its text stays within max_prepared_bytes, so the memory does not grow with the clients.
func TestLongParsesStreamThrough(t *testing.T) {
	t.Parallel()
	const clients, size = 24, 12 * mib
	l := newLab(t, "")
	all := make([]*raw, clients)
	for i := range all {
		all[i] = mustLogin(t, l.transaction())
	}
	sql := longSelect(7, size)
	l.each(clients, func(i int) error {
		var got string
		var err error
		if i%2 == 0 {
			got, err = all[i].exchange(1, script(run(sql), sync_)...)
		} else if got, err = all[i].exchange(1, parse("", sql), sync_); got == "1 Z[I]" { // as lib/pq does it
			got, err = all[i].exchange(1, bind("", ""), execute("", 0), sync_)
			got = "1 " + got
		}
		check(t, fmt.Sprint("client ", i), got, err, "1 2 D[7] C[SELECT 1] Z[I]")
		return nil
	})
	peak := l.pooler.status(t).VmHWM
	t.Logf("at most %d MiB were resident, and %d MiB are kept", peak/mib, l.measured("prepared_bytes")/mib)
	if peak >= 128*mib && !raceDetector {
		t.Errorf("%d MiB were resident", peak/mib)
	}
	for _, c := range all {
		c.close()
	}
	await(t, "all bytes are given back", func() bool { return l.measured("prepared_bytes") == 0 })
}

func TestLongParsesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	const size = mib
	l := newLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", 10*size))
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	const rowOf = "2 D[%d] C[SELECT 1] Z[I]"
	result := func(n int) string { return fmt.Sprintf(rowOf, n) }

	// The unnamed statement is kept while there is room, and follows its client.
	c.says(t, "1 "+result(1), script(run(longSelect(1, size)), sync_)...)
	other.asks(t, "SELECT 0", "0")
	c.says(t, result(1), script(runNamed(""), sync_)...)
	c.asks(t, "SELECT 0", "0")

	// Clients share a named statement, which counts once.
	c.says(t, "1 "+result(2), script(parse("a", longSelect(2, size)), runNamed("a"), sync_)...)
	other.says(t, "1 Z[I]", parse("b", longSelect(2, size)), sync_)
	if kept := l.measured("prepared_bytes"); kept < size || kept > size+size/2 {
		t.Errorf("%d bytes are kept", kept)
	}
	other.says(t, result(2), script(runNamed("b"), sync_)...)
	c.says(t, "E[42P05] Z[I]", parse("a", longSelect(3, size)), sync_)
	c.says(t, result(2), script(runNamed("a"), sync_)...)

	// A statement that is refused, fails or is skipped does not exist afterwards.
	c.says(t, "E[54000] Z[I]", script(parse("c", longSelect(4, 10*size)), runNamed("c"), sync_)...)
	c.says(t, "E[42601] Z[I]", parse("c", longSelect(5, size)+" +"), sync_)
	c.says(t, "1 2 E[22012] Z[I]", script(divide, parse("c", longSelect(6, size)), sync_)...)
	c.says(t, "E[26000] Z[I]", script(runNamed("c"), sync_)...)

	// Without room for its text, the unnamed statement keeps its connection until it is bound.
	c.says(t, "1 Z[I]", parse("", longSelect(7, 2*size)), sync_)
	must(t, other.send(query("SELECT 0")))
	l.waiting(1)
	c.says(t, result(7), script(runNamed(""), sync_)...)
	_, err := other.answers(1)
	must(t, err)

	c.close()
	other.close()
	await(t, "all bytes are given back", func() bool { return l.measured("prepared_bytes") == 0 })
}

// Another client's DDL makes an inspection due, and that query would replace the unnamed statement.
func TestLongUnnamedStatementOutlastsOtherClientsDDL(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", fmt.Sprint("max_prepared_bytes = ", 4*mib))
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	c.asks(t, "SELECT 0", "0")
	request, err := soakraw.Encode(parse("", longSelect(7, mib)), sync_)
	must(t, err)
	must(t, c.write(request[:len(request)/2]))
	l.awaitHolder("receiving from client")
	other.does(t, "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	must(t, c.write(request[len(request)/2:]))
	got, err := c.answers(1)
	check(t, "Parse", got, err, "1 Z[I]")
	l.awaitHolder("receiving from client")
	c.says(t, "2 D[7] C[SELECT 1] Z[I]", script(runNamed(""), sync_)...)
}

func TestClientStopsInALongParse(t *testing.T) {
	t.Parallel()
	request, err := soakraw.Encode(parse("", longSelect(7, mib)))
	must(t, err)
	firstHalf := request[:len(request)/2]
	endsWith := func(t *testing.T, c *raw, code string) {
		t.Helper()
		got, err := c.first("E")
		if err != nil || !strings.Contains(got, code) {
			t.Errorf("the client got %s (%v), want %s", got, err, code)
		}
	}
	t.Run("idle in a transaction", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, "")
		c := mustLogin(t, l.transaction())
		c.does(t, "BEGIN")
		must(t, c.write(firstHalf))
		l.awaitHolder("receiving from client")
		l.set(`idle_transaction_timeout = "500ms"`)
		endsWith(t, c, "25P03")
	})
	t.Run("idle", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, "")
		c := mustLogin(t, l.transaction())
		must(t, c.write(firstHalf))
		l.awaitHolder("receiving from client")
		l.set(`client_idle_timeout = "500ms"`)
		endsWith(t, c, "57P05")
	})
	t.Run("query_timeout", func(t *testing.T) { // the cancel alone does not make the outcome unknown
		t.Parallel()
		l := newLab(t, "")
		c := mustLogin(t, l.transaction())
		must(t, c.write(firstHalf))
		l.awaitHolder("receiving from client")
		l.set(`query_timeout = "1s"`)
		endsWith(t, c, "57014")
	})
	t.Run("its connection is lost", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, "")
		c := mustLogin(t, l.transaction())
		must(t, c.write(firstHalf))
		l.awaitHolder("receiving from client")
		l.terminate()
		endsWith(t, c, "08006")
	})
}

// A COMMIT succeeds in spite of the cancel for query_timeout, so Fencepost keeps its answer back. The server then runs nothing and the
// client has heard nothing, just as if it had sent only its half of a long Parse. It must not be told that its transaction is rolled back.
func TestCancelledCommitBeforeALongParse(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t)
	l.sql(waitsAtCommit...)
	release := l.hold()
	c := mustLogin(t, l.transaction())
	c.does(t, "BEGIN")
	c.does(t, "INSERT INTO said VALUES (1)")
	c.says(t, "1 2 Z[T]", parse("", "COMMIT"), bind("commit", ""), sync_)

	request, err := soakraw.Encode(execute("commit", 0), flush, parse("", longSelect(7, mib)))
	must(t, err)
	const intoTheParse = 1000
	must(t, c.write(request[:intoTheParse]))
	l.eventually(1, "wait_event = 'advisory'")
	l.set(`query_timeout = "1s"`)
	await(t, "the cancel is over", func() bool { return l.measured("pool_cancels_total") > 0 })
	release()
	l.holds(t, rowsSaid, "1")
	l.terminate()

	got, err := c.answers(-1)
	check(t, "the end", got, err, "E[08007] EOF")
}

func (l *lab) awaitHolder(state string) {
	await(l.t, "a holder is "+state, func() bool {
		return slices.ContainsFunc(l.rows("SHOW HOLDERS"), func(row product.Row) bool { return row["state"] == state })
	})
}
