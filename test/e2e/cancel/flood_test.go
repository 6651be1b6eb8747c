package cancel

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// A flood of false keys neither keeps clients from logging in nor true cancels from being served.
func TestTimedFloodOfFalseKeys(t *testing.T) {
	w := newWired(t, "18", "default_pool_size = 2")
	var sent atomic.Int64
	end := make(chan struct{})
	var flood sync.WaitGroup
	for range 40 {
		flood.Go(func() {
			for {
				select {
				case <-end:
					return
				default:
				}
				secret := make([]byte, 32)
				rand.Read(secret)
				if _, err := SilentCancel(w.Pooler.Addr, binary.BigEndian.Uint32(secret), secret); err == nil {
					sent.Add(1)
				}
			}
		})
	}
	defer flood.Wait()
	defer sync.OnceFunc(func() { close(end) })()
	Await(t, "false keys are sent", func() bool { return sent.Load() > 1000 })
	var logins, cancels []time.Duration
	for range 20 {
		login, cancel := loginCancelGo(t, w)
		logins, cancels = append(logins, login), append(cancels, cancel)
	}
	Mostly(t, "logins", time.Second, logins)
	Mostly(t, "cancels", time.Second, cancels)
	t.Logf("%d false keys", sent.Load())
}

// loginCancelGo logs in, has a statement cancelled and leaves. It returns how long the first two took.
func loginCancelGo(t *testing.T, w *wired) (login, cancel time.Duration) {
	t.Helper()
	began := time.Now()
	c, err := w.Transaction().Login()
	Must(t, err)
	defer c.Terminate()
	login = time.Since(began)
	Must(t, c.Begun("flooded", time.Minute))
	began = time.Now()
	Must(t, c.Cancel(w.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	return login, time.Since(began)
}

// More true cancels than there is room for, all of them waiting for a server that does not answer: what is above the
// budget is closed at once, and logins do not notice.
func TestTimedMoreCancelsThanTheBudget(t *testing.T) {
	const clients, each, budget = 150, 4, 512
	f := StartFake(t, func(c *FakeConn) error {
		if err := c.Welcome(); err != nil {
			return err
		}
		return c.Serve(func(byte, []byte) error { return nil }) // no query is ever answered
	})
	w := startWired(t, f.Addr, "any", fmt.Sprintf("default_pool_size = %d", clients+10))
	w.Pooler.Tolerate("cancel request failed")
	w.treat(relay.Treatment{Fate: relay.Hang})
	var all []*Raw
	for range clients {
		c := MustLogin(t, w.Transaction())
		Must(t, c.Send(Query("SELECT 1")))
		all = append(all, c)
	}
	Await(t, "all run", func() bool { return w.active() == clients })
	var open, closed atomic.Int64
	var cancels sync.WaitGroup
	for _, c := range all {
		for range each {
			open.Add(1)
			cancels.Go(func() {
				if _, err := SilentCancel(w.Pooler.Addr, c.PID, c.Secret); err == nil {
					closed.Add(1)
				}
				open.Add(-1)
			})
		}
	}
	Await(t, "as many cancels hang as the budget has", func() bool { return open.Load() == budget && w.wire.Hanging.Load() == budget })
	logins := make([]time.Duration, 5)
	for i := range logins {
		began := time.Now()
		c := MustLogin(t, w.Transaction())
		logins[i] = time.Since(began)
		c.Terminate()
	}
	Mostly(t, "logins", time.Second, logins)
	cancels.Wait()
	if closed.Load() != clients*each {
		t.Errorf("%d of %d cancel connections were closed in order", closed.Load(), clients*each)
	}
	w.counted(fmt.Sprintf("timed_out %d", budget))
	w.wire.Close() // ends the sessions: their statements would not end
}

// active is sv_active of the database transaction.
func (w *wired) active() int {
	w.T.Helper()
	for _, row := range w.Rows("SHOW POOLS") {
		if row["database"] == "transaction" {
			return Atoi(w.T, row["sv_active"])
		}
	}
	return 0
}
