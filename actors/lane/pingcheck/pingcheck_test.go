package pingcheck

import (
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/connreserve"
	"fencepost/test/kit/fakepg"
	"fencepost/test/kit/fakepg/fakedial"
)

func TestSideConnectionMakesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := fakepg.NewServer(1, fakepg.Faults{})
		defer host.Close()
		var servers Checker
		check := func() {
			done := make(chan Result, 1)
			target := backend.Target{Host: "server:5432", User: "app", Timeout: time.Second}
			servers.StartCheck(Request{t.Context(), &fakedial.Dialer{Server: host}, target, func(r Result) { done <- r }})
			if got := <-done; got != Answered {
				t.Errorf("the check has the result %d", got)
			}
		}
		staysOpen := func(after string, want int) {
			time.Sleep(150 * time.Millisecond) // The next login must be possible by then.
			if got := host.Open(); got != want {
				t.Errorf("after %s, %d connections are open, want %d", after, got, want)
			}
		}
		check()
		servers.NoteServerFull(connreserve.ConnectionLimit{Host: "server:5432", User: "other"})
		staysOpen("another role was refused", 1)
		servers.NoteServerFull(connreserve.ConnectionLimit{Host: "server:5432", User: "app"})
		staysOpen("its role was refused", 0)
		check()
		staysOpen("the next check", 0)
		time.Sleep(serverFullWindow)
		check()
		staysOpen("a much later check", 1)
		time.Sleep(connLifetime)
	})
}
