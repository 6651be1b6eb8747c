package cancel

import (
	"strings"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// Keys are ours: four bytes of secret on protocol 3.0, 32 on 3.2, the member's number in the process id, never twice.
// Towards the server it is the server's, which is asked for protocol 3.0.
func TestCancelKeys(t *testing.T) {
	t.Parallel()
	const head = 12 // of a CancelRequest, before the secret
	for version, long := range map[string]int64{"14": head + 4, "17": head + 4, "18": head + 4} {
		t.Run("PostgreSQL "+version, func(t *testing.T) {
			t.Parallel()
			w := newWired(t, version, "peer_id = 300")
			seen := map[string]bool{}
			for i := range 100 {
				for protocol, size := range map[uint32]int{Version30: 4, Version32: 32} {
					c := LoginKey(t, w.Pooler.Addr, protocol)
					if len(c.Secret) != size || int32(c.PID) <= 0 || c.PID&0xffff00 != PeerBits(300) || seen[string(c.Secret)] {
						t.Fatalf("login %d with %x: key %d, %x", i, protocol, c.PID, c.Secret)
					}
					seen[string(c.Secret)] = true
					if i == 0 {
						Must(t, c.Begun("key", time.Minute))
						Must(t, c.Cancel(w.Pooler.Addr))
						Should(t, c.Expect("E[57014] Z[I]"))
						Same(t, "bytes of the cancel request that went to the server", w.wire.Length.Load(), long)
					}
					c.Terminate()
				}
			}
		})
	}
}

// A wrong key of either length, an unknown one, one of a session that is over: the connection is closed and nothing else
// happens.
func TestWrongCancelKeys(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18")
	for _, protocol := range []uint32{Version30, Version32} {
		c := LoginKey(t, w.Pooler.Addr, protocol)
		defer c.Terminate()
		Must(t, c.Begun("mine", time.Minute))
		over := LoginKey(t, w.Pooler.Addr, protocol)
		over.Terminate()
		flipped := append([]byte(nil), c.Secret...)
		flipped[len(flipped)-1] ^= 1
		for _, k := range []struct {
			name   string
			pid    uint32
			secret []byte
		}{
			{"last bit wrong", c.PID, flipped}, {"other process id", c.PID ^ 1, c.Secret}, {"longer", c.PID, append(c.Secret[:len(c.Secret):len(c.Secret)], 0)},
			{"first bytes only", c.PID, c.Secret[:len(c.Secret)-1]}, {"random", 1 << 20, flipped}, {"over", over.PID, over.Secret}, {"zeros", 0, make([]byte, 4)},
			{"very long", c.PID, make([]byte, 256)},
		} {
			if n, err := SilentCancel(w.Pooler.Addr, k.pid, k.secret); err != nil || n > 0 {
				t.Errorf("%s: %d bytes came back, %v", k.name, n, err)
			}
		}
		if w.wire.Seen.Load() > 0 {
			t.Fatal("a cancel request with a wrong key reached the server")
		}
		Must(t, c.Cancel(w.Pooler.Addr))
		Should(t, c.Expect("E[57014] Z[I]"))
		w.wire.Seen.Store(0)
	}
	w.counted("delivered 2")
}

// Field case 2.07: a server that gives no key can be used, and a cancel for it goes nowhere.
func TestServerWithoutKey(t *testing.T) {
	t.Parallel()
	runs := make(chan struct{}, 2)
	f := StartFake(t, func(c *FakeConn) error {
		if err := c.Put(append(append([]byte(nil), AuthOK...), Ready...)); err != nil {
			return err
		}
		return c.Serve(func(byte, []byte) error {
			runs <- struct{}{}
			<-time.After(500 * time.Millisecond)
			return c.Put(append(append([]byte(nil), Complete...), Ready...))
		})
	})
	w := startWired(t, f.Addr, "any", `session_isolation = "text"`)
	for _, protocol := range []uint32{Version30, Version32} {
		c := LoginKey(t, w.Pooler.Addr, protocol)
		if n := len(c.Secret); n != 4 && n != 32 {
			t.Errorf("the client's secret has %d bytes", n)
		}
		Must(t, c.Send(Query("SELECT 1")))
		Await(t, "the query runs", func() bool { return len(runs) > 0 })
		<-runs
		Must(t, c.Cancel(w.Pooler.Addr))
		Should(t, c.Expect("C[SELECT 1] Z[I]"))
		c.Terminate()
	}
	Same(t, "cancel requests without a key that went to the server", w.wire.Seen.Load()+f.Cancels.Load(), 0)
	if got := w.outcomes(); strings.Contains(got, "delivered") {
		t.Errorf("cancels by outcome: %s", got)
	}
}
