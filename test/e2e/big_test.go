package e2e

import (
	"crypto/md5"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
)

const mib = 1 << 20

// Field case 5.15: a parameter and a row of 64 MB each, two clients at once, and Fencepost does not keep them.
func TestHugeMessages(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	l := newLab(t, "18", "default_pool_size = 2")
	size := 64 * mib
	value := strings.Repeat("0123456789abcdef", size/16)
	digest := fmt.Sprintf("%x", md5.Sum([]byte(value)))
	before := l.pooler.residentKiB(t)
	for _, at := range []place{l.session(), l.transaction()} {
		used := l.pooler.busy(t)
		l.clients(at, 2, func(_ int, c *raw) error {
			return c.hold(conversation{
				{script(run("SELECT octet_length($1::text), md5($1)", value), sync_), fmt.Sprintf("1 2 D[%d|%s] C[SELECT 1] Z[I]", size, digest)},
				{script(query(fmt.Sprintf("SELECT repeat(repeat('0123456789abcdef', 64), %d)", size/1024))),
					fmt.Sprintf("T D[%d bytes %.8s] C[SELECT 1] Z[I]", size, digest)},
				{script(run(fmt.Sprintf("SELECT repeat(repeat('0123456789abcdef', 64), %d)", size/1024)), run("SELECT 'next'"), sync_),
					fmt.Sprintf("1 2 D[%d bytes %.8s] C[SELECT 1] 1 2 D[next] C[SELECT 1] Z[I]", size, digest)},
				{script(query("SELECT 'last'")), "T D[last] C[SELECT 1] Z[I]"},
			})
		})
		if used = l.pooler.busy(t) - used; used > 20*time.Second && !raceDetector {
			t.Errorf("%s: Fencepost used %s of processor time", at.name, used)
		}
	}
	if grown := int(l.pooler.status(t).VmHWM>>10) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB", grown)
	}
	l.whole(l.transaction(), 2)
}

// Field case 9.02: a client that does not read holds up its own server connection, not memory and not other clients.
func TestTimedClientThatDoesNotRead(t *testing.T) {
	l := newLab(t, "18", "default_pool_size = 4")
	mustServe(t, l, 1)
	before := l.pooler.residentKiB(t)
	slow := mustLogin(t, l.transaction())
	must(t, slow.send(query("SELECT repeat('x', 1000) FROM generate_series(1, 200000)")))
	l.eventually(1, "wait_event = 'ClientWrite'")
	mostly(t, "queries of another client", time.Second, mustServe(t, l, 100))
	if grown := l.pooler.residentKiB(t) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB while a client did not read", grown)
	}
	rows, err := slow.count(wire.MsgDataRow)
	if err != nil || rows != 200000 {
		t.Errorf("%d rows, %v", rows, err)
	}
	// And a client that sends without reading: the answers of its queries wait, and so does it.
	flood := mustLogin(t, l.transaction())
	must(t, flood.Socket.SetWriteDeadline(time.Now().Add(2*time.Second)))
	p, err := soakraw.Encode(query("SELECT repeat(repeat('x', 100), 1000)"))
	must(t, err)
	sent := 0
	for err == nil {
		var n int
		n, err = flood.Socket.Write(p)
		sent += n
	}
	if gone(err) {
		t.Errorf("a client that does not read was cut off: %v", err)
	}
	if sent > 64*mib {
		t.Errorf("Fencepost took %d MiB from a client that does not read", sent/mib)
	}
	if grown := l.pooler.residentKiB(t) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB while a client sent and did not read", grown)
	}
	mostly(t, "queries of another client", time.Second, mustServe(t, l, 100))
	flood.Reset()
	slow.close()
	l.atRest()
	l.whole(l.transaction(), 4)
}

// mustServe runs n small queries of a new client, and returns how long each took.
func mustServe(t testing.TB, l *lab, n int) []time.Duration {
	t.Helper()
	c := l.patientLogin()
	defer c.close()
	took := make([]time.Duration, n)
	for i := range took {
		began := time.Now()
		c.asks(t, "SELECT 'quick'", "quick")
		took[i] = time.Since(began)
	}
	return took
}

// count reads up to ReadyForQuery and counts the messages of a type.
func (c *raw) count(typ byte) (n int, err error) {
	for {
		m, err := c.next()
		if err != nil {
			return n, err
		}
		switch m.Type {
		case typ:
			n++
		case wire.MsgErrorResponse:
			return n, errors.New(note(m))
		case wire.MsgReadyForQuery:
			return n, nil
		}
	}
}

// Field case 9.03: buffers that were large once are given back.
func TestBuffersShrink(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 10", "max_client_conn = 2000")
	l.sql("CREATE TABLE kept (t text)", "ALTER TABLE kept ALTER t SET STORAGE EXTERNAL", "GRANT ALL ON kept TO PUBLIC")
	clients, size := 200, mib
	if full {
		clients, size = 1000, 4*mib
	}
	open := make([]*raw, clients)
	l.each(clients, func(i int) (err error) {
		open[i], err = l.transaction().login()
		return err
	})
	base := l.pooler.residentKiB(t)
	value := strings.Repeat("x", size)
	slots := make(chan struct{}, 20)
	l.each(clients, func(i int) error {
		slots <- struct{}{}
		defer func() { <-slots }()
		return open[i].hold(conversation{{script(run("SELECT length($1)", value), sync_), fmt.Sprintf("1 2 D[%d] C[SELECT 1] Z[I]", size)}})
	})
	err := poll.Within(t.Context(), time.Minute, 50*time.Millisecond, func() (bool, error) { return l.pooler.residentKiB(t)-base < 40<<10, nil })
	if err != nil {
		t.Errorf("%d KiB before, %d KiB after: %v", base, l.pooler.residentKiB(t), err)
	}
	for _, c := range open {
		c.close()
	}
}

// Field case 5.17: a flood of notices arrives in order; one arrives when it is raised, not at the end of its statement.
func TestNotices(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18")
	for _, at := range []place{l.session(), l.transaction()} {
		c := mustLogin(t, at)
		n := 100000
		must(t, c.send(query(fmt.Sprintf("DO $$ BEGIN FOR i IN 1..%d LOOP RAISE NOTICE '%%', i; END LOOP; END $$", n))))
		for i := 1; i <= n; i++ {
			m, err := c.next()
			if err != nil || m.Type != wire.MsgNoticeResponse || field(m.Body, wire.FieldMessage) != fmt.Sprint(i) {
				t.Fatalf("notice %d is %s, %v", i, note(m), err)
			}
		}
		should(t, c.expect("C[DO] Z[I]"))

		release := l.hold()
		must(t, c.blocked("early"), "a notice was kept back to the end of its statement")
		release()
		should(t, c.expect("C[DO] Z[I]"))
	}
	if n := len(l.pooler.Log()); n > 20000 {
		t.Errorf("Fencepost logged %d bytes", n)
	}
}
