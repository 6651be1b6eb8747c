package e2e

import (
	"strings"
	"testing"
	"time"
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
				for protocol, size := range map[uint32]int{version30: 4, version32: 32} {
					c := loginKey(t, w.pooler.addr, protocol)
					if len(c.Secret) != size || int32(c.PID) <= 0 || c.PID&0xffff00 != peerBits(300) || seen[string(c.Secret)] {
						t.Fatalf("login %d with %x: key %d, %x", i, protocol, c.PID, c.Secret)
					}
					seen[string(c.Secret)] = true
					if i == 0 {
						must(t, c.begun("key", time.Minute))
						must(t, c.cancel(w.pooler.addr))
						should(t, c.expect("E[57014] Z[I]"))
						same(t, "bytes of the cancel request that went to the server", w.wire.Length.Load(), long)
					}
					c.close()
				}
			}
		})
	}
}

// peerBits is a peer_id in the process id of a key.
func peerBits(id uint32) uint32 { return id&0xff<<16 | id&0xff00 }

// A wrong key of either length, an unknown one, one of a session that is over: the connection is closed and nothing else
// happens.
func TestWrongCancelKeys(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18")
	for _, protocol := range []uint32{version30, version32} {
		c := loginKey(t, w.pooler.addr, protocol)
		defer c.close()
		must(t, c.begun("mine", time.Minute))
		over := loginKey(t, w.pooler.addr, protocol)
		over.close()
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
			if n, err := silentCancel(w.pooler.addr, k.pid, k.secret); err != nil || n > 0 {
				t.Errorf("%s: %d bytes came back, %v", k.name, n, err)
			}
		}
		if w.wire.Seen.Load() > 0 {
			t.Fatal("a cancel request with a wrong key reached the server")
		}
		must(t, c.cancel(w.pooler.addr))
		should(t, c.expect("E[57014] Z[I]"))
		w.wire.Seen.Store(0)
	}
	w.counted("delivered 2")
}

// Field case 2.07: a server that gives no key can be used, and a cancel for it goes nowhere.
func TestServerWithoutKey(t *testing.T) {
	t.Parallel()
	runs := make(chan struct{}, 2)
	f := startFake(t, func(c *fakeConn) error {
		if err := c.put(append(append([]byte(nil), authOK...), ready...)); err != nil {
			return err
		}
		return c.serve(func(byte, []byte) error {
			runs <- struct{}{}
			<-time.After(500 * time.Millisecond)
			return c.put(append(append([]byte(nil), complete...), ready...))
		})
	})
	w := startWired(t, f.addr, "any", `session_isolation = "text"`)
	for _, protocol := range []uint32{version30, version32} {
		c := loginKey(t, w.pooler.addr, protocol)
		if n := len(c.Secret); n != 4 && n != 32 {
			t.Errorf("the client's secret has %d bytes", n)
		}
		must(t, c.send(query("SELECT 1")))
		await(t, "the query runs", func() bool { return len(runs) > 0 })
		<-runs
		must(t, c.cancel(w.pooler.addr))
		should(t, c.expect("C[SELECT 1] Z[I]"))
		c.close()
	}
	same(t, "cancel requests without a key that went to the server", w.wire.Seen.Load()+f.cancels.Load(), 0)
	if got := w.outcomes(); strings.Contains(got, "delivered") {
		t.Errorf("cancels by outcome: %s", got)
	}
}
