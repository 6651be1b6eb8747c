package protocol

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
	. "fencepost/test/e2e"
)

// Field case 5.15: a parameter and a row of 64 MB each, two clients at once, and Fencepost does not keep them.
func TestHugeMessages(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	l := NewLab(t, "18", "default_pool_size = 2")
	size := 64 * MiB
	value := strings.Repeat("0123456789abcdef", size/16)
	digest := fmt.Sprintf("%x", md5.Sum([]byte(value)))
	before := l.Pooler.ResidentKiB(t)
	for _, at := range []Place{l.Session(), l.Transaction()} {
		used := l.Pooler.Busy(t)
		l.Clients(at, 2, func(_ int, c *Raw) error {
			return c.Hold(Conversation{
				{Script(Run("SELECT octet_length($1::text), md5($1)", value), Sync), fmt.Sprintf("1 2 D[%d|%s] C[SELECT 1] Z[I]", size, digest)},
				{Script(Query(fmt.Sprintf("SELECT repeat(repeat('0123456789abcdef', 64), %d)", size/1024))),
					fmt.Sprintf("T D[%d bytes %.8s] C[SELECT 1] Z[I]", size, digest)},
				{Script(Run(fmt.Sprintf("SELECT repeat(repeat('0123456789abcdef', 64), %d)", size/1024)), Run("SELECT 'next'"), Sync),
					fmt.Sprintf("1 2 D[%d bytes %.8s] C[SELECT 1] 1 2 D[next] C[SELECT 1] Z[I]", size, digest)},
				{Script(Query("SELECT 'last'")), "T D[last] C[SELECT 1] Z[I]"},
			})
		})
		if used = l.Pooler.Busy(t) - used; used > 20*time.Second && !RaceDetector {
			t.Errorf("%s: Fencepost used %s of processor time", at.Name, used)
		}
	}
	if grown := int(l.Pooler.Status(t).VmHWM>>10) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB", grown)
	}
	l.Whole(l.Transaction(), 2)
}

// Field case 9.02: a client that does not read holds up its own server connection, not memory and not other clients.
func TestTimedClientThatDoesNotRead(t *testing.T) {
	l := NewLab(t, "18", "default_pool_size = 4")
	MustServe(t, l, 1)
	before := l.Pooler.ResidentKiB(t)
	slow := MustLogin(t, l.Transaction())
	Must(t, slow.Send(Query("SELECT repeat('x', 1000) FROM generate_series(1, 200000)")))
	l.Eventually(1, "wait_event = 'ClientWrite'")
	Mostly(t, "queries of another client", time.Second, MustServe(t, l, 100))
	if grown := l.Pooler.ResidentKiB(t) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB while a client did not read", grown)
	}
	rows, err := count(slow, wire.MsgDataRow)
	if err != nil || rows != 200000 {
		t.Errorf("%d rows, %v", rows, err)
	}
	// And a client that sends without reading: the answers of its queries wait, and so does it.
	flood := MustLogin(t, l.Transaction())
	Must(t, flood.Socket.SetWriteDeadline(time.Now().Add(2*time.Second)))
	p, err := soakraw.Encode(Query("SELECT repeat(repeat('x', 100), 1000)"))
	Must(t, err)
	sent := 0
	for err == nil {
		var n int
		n, err = flood.Socket.Write(p)
		sent += n
	}
	if Gone(err) {
		t.Errorf("a client that does not read was cut off: %v", err)
	}
	if sent > 64*MiB {
		t.Errorf("Fencepost took %d MiB from a client that does not read", sent/MiB)
	}
	if grown := l.Pooler.ResidentKiB(t) - before; grown > 100<<10 {
		t.Errorf("Fencepost's memory grew by %d KiB while a client sent and did not read", grown)
	}
	Mostly(t, "queries of another client", time.Second, MustServe(t, l, 100))
	flood.Reset()
	slow.Terminate()
	l.AtRest()
	l.Whole(l.Transaction(), 4)
}

// count reads up to ReadyForQuery and counts the messages of a type.
func count(c *Raw, typ byte) (n int, err error) {
	for {
		m, err := c.Next()
		if err != nil {
			return n, err
		}
		switch m.Type {
		case typ:
			n++
		case wire.MsgErrorResponse:
			return n, errors.New(Note(m))
		case wire.MsgReadyForQuery:
			return n, nil
		}
	}
}

// Field case 9.03: buffers that were large once are given back.
func TestBuffersShrink(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 10", "max_client_conn = 2000")
	l.SQL("CREATE TABLE kept (t text)", "ALTER TABLE kept ALTER t SET STORAGE EXTERNAL", "GRANT ALL ON kept TO PUBLIC")
	clients, size := 200, MiB
	if Full {
		clients, size = 1000, 4*MiB
	}
	open := make([]*Raw, clients)
	l.Each(clients, func(i int) (err error) {
		open[i], err = l.Transaction().Login()
		return err
	})
	base := l.Pooler.ResidentKiB(t)
	value := strings.Repeat("x", size)
	slots := make(chan struct{}, 20)
	l.Each(clients, func(i int) error {
		slots <- struct{}{}
		defer func() { <-slots }()
		return open[i].Hold(Conversation{{Script(Run("SELECT length($1)", value), Sync), fmt.Sprintf("1 2 D[%d] C[SELECT 1] Z[I]", size)}})
	})
	err := poll.Within(t.Context(), time.Minute, 50*time.Millisecond, func() (bool, error) { return l.Pooler.ResidentKiB(t)-base < 40<<10, nil })
	if err != nil {
		t.Errorf("%d KiB before, %d KiB after: %v", base, l.Pooler.ResidentKiB(t), err)
	}
	for _, c := range open {
		c.Terminate()
	}
}

// Field case 5.17: a flood of notices arrives in order; one arrives when it is raised, not at the end of its statement.
func TestNotices(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	for _, at := range []Place{l.Session(), l.Transaction()} {
		c := MustLogin(t, at)
		n := 100000
		Must(t, c.Send(Query(fmt.Sprintf("DO $$ BEGIN FOR i IN 1..%d LOOP RAISE NOTICE '%%', i; END LOOP; END $$", n))))
		for i := 1; i <= n; i++ {
			m, err := c.Next()
			if err != nil || m.Type != wire.MsgNoticeResponse || Field(m.Body, wire.FieldMessage) != fmt.Sprint(i) {
				t.Fatalf("notice %d is %s, %v", i, Note(m), err)
			}
		}
		Should(t, c.Expect("C[DO] Z[I]"))

		release := l.Hold()
		Must(t, c.Blocked("early"), "a notice was kept back to the end of its statement")
		release()
		Should(t, c.Expect("C[DO] Z[I]"))
	}
	if n := len(l.Pooler.Log()); n > 20000 {
		t.Errorf("Fencepost logged %d bytes", n)
	}
}
