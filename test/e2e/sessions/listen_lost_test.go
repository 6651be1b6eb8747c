package sessions

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// A client that does not read what it is notified of is ended, and told why; one beside it misses nothing.
func TestListenSlow(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	slow, quick := listener(l, "a"), listener(l, "a")
	clients := func() string { return l.Rows("SHOW CHANNELS")[0]["clients"] }
	Must(t, poll.Eventually(func() (bool, error) { return len(l.Rows("SHOW CHANNELS")) == 1 && clients() == "2", nil }))
	const batch, most = 500, 15000 // a batch is far below the limit, so the quick one may take its time
	sent := 0
	round := func() {
		l.SQL(fmt.Sprintf("SELECT pg_notify('a', i || repeat('x', 7000)) FROM generate_series(%d, %d) i", sent+1, sent+batch))
		Must(t, counts(quick, sent+1, sent+batch))
		sent += batch
	}
	for sent < most && clients() != "1" {
		round()
	}
	last, err := slow.First("E") // at once: it has five seconds to read what it is told
	if err != nil || !strings.HasSuffix(last, " E[54000]") {
		t.Errorf("the slow client: %s, %v", Short(last), err)
	}
	if said := strings.Count(last, "A["); said == 0 || said >= sent {
		t.Errorf("%d of %d notifications before the error", said, sent)
	}
	round()
}

// The clients are in transactions, so the whole burst waits for each. Counted for each of them, it would exceed the limit for all.
func TestListenersSurviveABurst(t *testing.T) {
	t.Parallel()
	const rows = 50000
	l := NewLab(t, "18", "default_pool_size = 15")
	var waiting []*Raw
	for range 12 {
		c := listener(l, "a")
		c.Does(t, "BEGIN")
		waiting = append(waiting, c)
	}
	idle := listener(l, "a")
	Await(t, "all listen", func() bool { all := l.Rows("SHOW CHANNELS"); return len(all) == 1 && all[0]["clients"] == "13" })
	l.SQL(fmt.Sprintf("SELECT count(pg_notify('a', i || repeat('x', 500))) FROM generate_series(1, %d) i", rows))
	Must(t, counts(idle, 1, rows))
	for _, c := range waiting {
		c.Asks(t, "SELECT 1", "1")
	}
	waiting[0].Does(t, "COMMIT")
	Must(t, counts(waiting[0], 1, rows))
}

// listener is a client in transaction mode that listens to a channel.
func listener(l *Lab, channel string) *Raw {
	l.T.Helper()
	c := MustLogin(l.T, l.Transaction())
	_, err := c.Query("LISTEN " + channel)
	Must(l.T, err)
	return c
}

// counts reads notifications whose payloads begin with first to last.
func counts(c *Raw, first, last int) error {
	for i := first; i <= last; i++ {
		m, err := c.Next()
		if err != nil {
			return err
		}
		if m.Type != wire.MsgNotificationResponse || !strings.HasPrefix(string(m.Body[4:]), fmt.Sprintf("a\x00%dx", i)) {
			return fmt.Errorf("%.40s instead of notification %d", Note(m), i)
		}
	}
	return nil
}

// hears checks that a notification reaches a client that listens to the channel a, and does so first.
func hears(l *Lab, c *Raw, payload string) {
	l.T.Helper()
	l.SQL("NOTIFY a, '" + payload + "'")
	got, err := c.First("AE")
	Check(l.T, "notified", got, err, "A[a|"+payload+"]")
}

// A further LISTEN is answered when its channel is handed over. Until then the old and the new channel come by two connections, and
// a notification on the new one would overtake earlier ones on the old.
func TestListenKeepsTheOrderOfChannels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, sql, tags string
		signal          syscall.Signal // for the frozen connection that listens for all
		want            string
	}{
		{"alone", "LISTEN b", "C[LISTEN]", syscall.SIGCONT, "Z[I] A[a|1] A[b|2]"},
		{"with a question about the session", "SET work_mem = '5MB'; LISTEN b", "C[SET] C[LISTEN]", syscall.SIGCONT, "Z[I] A[a|1] A[b|2]"},
		{"the answer precedes a failure", "LISTEN b", "C[LISTEN]", syscall.SIGTERM, "Z[I] E[57P01] EOF"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			const common = "application_name = 'fencepost channels' AND datname = current_database()"
			l := NewLab(t, "18", "default_pool_size = 1")
			client := listener(l, "a")
			_, err := client.Query("SELECT 1") // waits for the first channel to be handed over
			Must(t, err)
			pid, err := strconv.Atoi(l.Value("SELECT pid::text FROM pg_stat_activity WHERE " + common))
			Must(t, err)
			l.Eventually(1, fmt.Sprintf("pid = %d AND wait_event = 'ClientRead'", pid))
			Must(t, syscall.Kill(pid, syscall.SIGSTOP))
			defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone

			Must(t, client.Hold(Conversation{{Script(Query(c.sql)), c.tags}}))
			l.Eventually(1, "state = 'idle' AND query LIKE '%pg_listening_channels()'")
			l.SQL("NOTIFY b, 'meanwhile'")
			Must(t, client.Expect("A[b|meanwhile]"))

			Must(t, syscall.Kill(pid, c.signal))
			syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
			answer, rest, _ := strings.Cut(c.want, " ")
			Must(t, client.Expect(answer))
			l.SQL("NOTIFY a, '1'", "NOTIFY b, '2'")
			Must(t, client.Expect(rest))
		})
	}
}

// A client in the middle of its next message keeps its server connection. No handover begins, so the answer must not wait for one.
func TestListenBeforeHalfAMessage(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	c := listener(l, "a")
	_, err := c.Query("SELECT 1") // waits for the first channel to be handed over
	Must(t, err)
	p, err := soakraw.Encode(Query("LISTEN b"), &pgproto3.CopyData{Data: []byte("ignored outside of a COPY")})
	Must(t, err)
	Must(t, c.Write(p[:len(p)-1]))
	Must(t, c.Expect("C[LISTEN] Z[I]"))
	Must(t, c.Write(p[len(p)-1:]))
	Must(t, c.Hold(Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}))
	hears(l, c, "still")
}

// What an operator does leaves clients that listen alone, until the connection that listens for them is ended, or Fencepost is.
func TestListenOperations(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	c := listener(l, "a")
	l.Command("PAUSE")
	hears(l, c, "paused")
	l.Command("RESUME")
	for _, command := range []string{"RECONNECT", "RELOAD"} {
		l.Command(command)
		hears(l, c, command)
		_, err := c.Query("SELECT 1")
		Must(t, err)
	}
	if row := l.Rows("SHOW CHANNELS"); len(row) != 1 || row[0]["channels"] != "1" || row[0]["notifications"] != "3" {
		t.Errorf("SHOW CHANNELS: %v", row)
	}
	page, err := l.Pooler.Get(t.Context(), "/metrics")
	Must(t, err)
	if !strings.Contains(page, `fencepost_channel_clients{database="transaction",user="`+AnyUser+`"} 1`) || !strings.Contains(page, "fencepost_scrape_complete 1") {
		t.Error("the metrics do not have the client that listens")
	}

	idle := MustLogin(t, l.Transaction())
	busy := listener(l, "a")
	Must(t, busy.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	l.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost channels' AND datname = current_database()")
	ended, err := c.Answers(1)
	Check(t, "a client that listens", ended, err, "E[57P01] EOF")
	ended, err = busy.Exchange(2, Query("COMMIT"))
	Check(t, "one that is in a transaction", ended, err, "C[COMMIT] Z[I] E[57P01] EOF")
	_, err = idle.Query("SELECT 1")
	Should(t, err)

	c = listener(l, "a")
	hears(l, c, "again")
	l.Command("SHUTDOWN WAIT_FOR_SERVERS")
	ended, err = c.Answers(1)
	Check(t, "a client that listens, at the end", ended, err, "E[57P01] EOF")
}

// After a failover clients that listen know that they may have missed something, and listen at the new primary as soon as they
// have reconnected. Others notice nothing.
func TestFailoverListen(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	g.Elects(g.Nodes[0], "healthy")
	var listeners, others []*Raw
	for range 20 {
		listeners = append(listeners, listener(g.Lab, "a"))
		others = append(others, MustLogin(t, g.Transaction()))
	}
	Must(t, g.Nodes[0].Kill())
	since := g.Promote(g.Nodes[1])
	for _, c := range listeners {
		ended, err := c.Answers(1)
		Check(t, "a client that listens", ended, err, "E[57P01] EOF")
	}
	for i := range listeners {
		listeners[i] = listener(g.Lab, "a")
	}
	t.Logf("all listen at the new primary %s after its promotion", time.Since(since).Round(time.Millisecond))
	g.SQL("NOTIFY a, 'new'")
	for _, c := range listeners {
		got, err := c.First("AE")
		Check(t, "notified by the new primary", got, err, "A[a|new]")
	}
	for _, c := range others {
		_, err := c.Query("SELECT 1")
		Should(t, err)
	}
}
