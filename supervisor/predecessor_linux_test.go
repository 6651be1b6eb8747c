package supervisor

import (
	"crypto/rand"
	"net"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// A frozen predecessor holds a bounded number of this process's sockets, however many unknown keys arrive.
func TestPassedCancelsAreBounded(t *testing.T) {
	t.Parallel()
	addr := &net.UnixAddr{Name: "@" + rand.Text()}
	ln := try.Get(net.ListenUnix(passBackNetwork, addr))
	defer ln.Close()
	var p predecessor
	p.socket.Store(addr)
	p.passing.running.Store(maxCancelling - 1)
	for range 2 {
		done := make(chan struct{}, 2)
		for range cap(done) {
			p.cancel(wire.CancelKey{}, time.Hour, func() { done <- struct{}{} })
		}
		if len(done) != 1 {
			t.Fatalf("%d of two requests for the last place were dropped", len(done))
		}
		try.Get(ln.Accept()).Close()
		<-done
		<-done
	}
}
