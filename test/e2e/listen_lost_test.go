package e2e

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
)

// A client that does not read what it is notified of is ended, and told why; one beside it misses nothing.
func TestListenSlow(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 2")
	slow, quick := l.listener("a"), l.listener("a")
	clients := func() string { return l.rows("SHOW CHANNELS")[0]["clients"] }
	must(t, poll.Eventually(func() (bool, error) { return len(l.rows("SHOW CHANNELS")) == 1 && clients() == "2", nil }))
	const batch, most = 100, 10000 // a batch is far below the limit, so the quick one may take its time
	sent := 0
	round := func() {
		l.sql(fmt.Sprintf("SELECT pg_notify('a', i || repeat('x', 7000)) FROM generate_series(%d, %d) i", sent+1, sent+batch))
		must(t, quick.counts(sent+1, sent+batch))
		sent += batch
	}
	for sent < most && clients() != "1" {
		round()
	}
	last, err := slow.first("E") // at once: it has five seconds to read what it is told
	if err != nil || !strings.HasSuffix(last, " E[54000]") {
		t.Errorf("the slow client: %s, %v", short(last), err)
	}
	if said := strings.Count(last, "A["); said == 0 || said >= sent {
		t.Errorf("%d of %d notifications before the error", said, sent)
	}
	round()
}

// listener is a client in transaction mode that listens to a channel.
func (l *lab) listener(channel string) *raw {
	l.t.Helper()
	c := mustLogin(l.t, l.transaction())
	_, err := c.query("LISTEN " + channel)
	must(l.t, err)
	return c
}

// counts reads notifications whose payloads begin with first to last.
func (c *raw) counts(first, last int) error {
	for i := first; i <= last; i++ {
		m, err := c.next()
		if err != nil {
			return err
		}
		if m.Type != wire.MsgNotificationResponse || !strings.HasPrefix(string(m.Body[4:]), fmt.Sprintf("a\x00%dx", i)) {
			return fmt.Errorf("%.40s instead of notification %d", note(m), i)
		}
	}
	return nil
}

// hears checks that a notification reaches a client that listens to the channel a, and does so first.
func (l *lab) hears(c *raw, payload string) {
	l.t.Helper()
	l.sql("NOTIFY a, '" + payload + "'")
	got, err := c.first("AE")
	check(l.t, "notified", got, err, "A[a|"+payload+"]")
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
			l := newLab(t, "18", "default_pool_size = 1")
			client := l.listener("a")
			_, err := client.query("SELECT 1") // waits for the first channel to be handed over
			must(t, err)
			pid, err := strconv.Atoi(l.value("SELECT pid::text FROM pg_stat_activity WHERE " + common))
			must(t, err)
			l.eventually(1, fmt.Sprintf("pid = %d AND wait_event = 'ClientRead'", pid))
			must(t, syscall.Kill(pid, syscall.SIGSTOP))
			defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone

			must(t, client.hold(conversation{{script(query(c.sql)), c.tags}}))
			l.eventually(1, "state = 'idle' AND query LIKE '%pg_listening_channels()'")
			l.sql("NOTIFY b, 'meanwhile'")
			must(t, client.expect("A[b|meanwhile]"))

			must(t, syscall.Kill(pid, c.signal))
			syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
			answer, rest, _ := strings.Cut(c.want, " ")
			must(t, client.expect(answer))
			l.sql("NOTIFY a, '1'", "NOTIFY b, '2'")
			must(t, client.expect(rest))
		})
	}
}

// A client in the middle of its next message keeps its server connection. No handover begins, so the answer must not wait for one.
func TestListenBeforeHalfAMessage(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	c := l.listener("a")
	_, err := c.query("SELECT 1") // waits for the first channel to be handed over
	must(t, err)
	p, err := soakraw.Encode(query("LISTEN b"), &pgproto3.CopyData{Data: []byte("ignored outside of a COPY")})
	must(t, err)
	must(t, c.write(p[:len(p)-1]))
	must(t, c.expect("C[LISTEN] Z[I]"))
	must(t, c.write(p[len(p)-1:]))
	must(t, c.hold(conversation{{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}))
	l.hears(c, "still")
}

// What an operator does leaves clients that listen alone, until the connection that listens for them is ended, or Fencepost is.
func TestListenOperations(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	c := l.listener("a")
	l.command("PAUSE")
	l.hears(c, "paused")
	l.command("RESUME")
	for _, command := range []string{"RECONNECT", "RELOAD"} {
		l.command(command)
		l.hears(c, command)
		_, err := c.query("SELECT 1")
		must(t, err)
	}
	if row := l.rows("SHOW CHANNELS"); len(row) != 1 || row[0]["channels"] != "1" || row[0]["notifications"] != "3" {
		t.Errorf("SHOW CHANNELS: %v", row)
	}
	page, err := l.pooler.Get(t.Context(), "/metrics")
	must(t, err)
	if !strings.Contains(page, `fencepost_channel_clients{database="transaction",user="`+anyUser+`"} 1`) || !strings.Contains(page, "fencepost_scrape_complete 1") {
		t.Error("the metrics do not have the client that listens")
	}

	idle := mustLogin(t, l.transaction())
	busy := l.listener("a")
	must(t, busy.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
	l.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost channels' AND datname = current_database()")
	ended, err := c.answers(1)
	check(t, "a client that listens", ended, err, "E[57P01] EOF")
	ended, err = busy.exchange(2, query("COMMIT"))
	check(t, "one that is in a transaction", ended, err, "C[COMMIT] Z[I] E[57P01] EOF")
	_, err = idle.query("SELECT 1")
	should(t, err)

	c = l.listener("a")
	l.hears(c, "again")
	l.command("SHUTDOWN WAIT_FOR_SERVERS")
	ended, err = c.answers(1)
	check(t, "a client that listens, at the end", ended, err, "E[57P01] EOF")
}

// After a failover clients that listen know that they may have missed something, and listen at the new primary as soon as they
// have reconnected. Others notice nothing.
func TestFailoverListen(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	g.elects(g.nodes[0], "healthy")
	var listeners, others []*raw
	for range 20 {
		listeners = append(listeners, g.listener("a"))
		others = append(others, mustLogin(t, g.transaction()))
	}
	must(t, g.nodes[0].Kill())
	since := g.promote(g.nodes[1])
	for _, c := range listeners {
		ended, err := c.answers(1)
		check(t, "a client that listens", ended, err, "E[57P01] EOF")
	}
	for i := range listeners {
		listeners[i] = g.listener("a")
	}
	t.Logf("all listen at the new primary %s after its promotion", time.Since(since).Round(time.Millisecond))
	g.sql("NOTIFY a, 'new'")
	for _, c := range listeners {
		got, err := c.first("AE")
		check(t, "notified by the new primary", got, err, "A[a|new]")
	}
	for _, c := range others {
		_, err := c.query("SELECT 1")
		should(t, err)
	}
}
