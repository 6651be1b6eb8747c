package shard_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/tlsconf"
)

// Two names at an address that drops packets are compared by one login at a time.
func TestComparisonsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := settings("one.test:5432", "two.test:5432")
		s.LoginLimit = 45 * time.Second
		s.TLS = &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		if err := s.TLS.Apply(tlsconf.Settings{Mode: tlsconf.Require}); err != nil {
			t.Fatal(err)
		}
		p := newPlace(t, s)
		var dials atomic.Int64
		p.cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		p.zone.set("one.test", "10.0.0.1")
		p.zone.set("two.test", "10.0.0.1")
		p.open()
		p.pass(40 * time.Second)
		if n := dials.Load(); n != 1 {
			t.Errorf("%d logins are under way", n)
		}
		p.close()
		time.Sleep(2 * time.Second) // the runtime's throttle of dead letters
	})
}
