package logins

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Field case 9.09: many logins at the same instant, while other sockets say nothing.
func TestLoginBurst(t *testing.T) {
	t.Parallel()
	// The silent sockets stay open throughout, so a login that waited for them would never end.
	l := NewLab(t, "18", `client_login_timeout = "1h"`, `auth_type = "scram-sha-256"`, "default_pool_size = 10")
	for range 20 {
		MustDial(t, l.Pooler.Addr)
	}
	for range 5 {
		l.Each(80, func(i int) error {
			ctx, cancel := context.WithTimeout(t.Context(), Patience)
			defer cancel()
			conn := try.Get(l.Transaction().Pgx(ctx))
			defer conn.Close(t.Context())
			var n int
			if err := conn.QueryRow(ctx, "SELECT $1::int", i).Scan(&n); err != nil || n != i {
				return fmt.Errorf("%d, %w", n, err)
			}
			return nil
		})
	}
	l.AtRest()
}

// Field case 9.06: waiting for a server that is slow to log in costs no processor time, and one that is slow to fail does
// not let the waiting ones starve when it comes back.
func TestSlowServerLogins(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	l, f := LabWithFake(t, func(c *FakeConn) error {
		if slow.Load() {
			<-time.After(2 * time.Second)
		}
		return Always(append(append(append([]byte(nil), DataRow...), Complete...), Ready...))(c)
	}, "default_pool_size = 20", "max_client_conn = 500")
	at := Place{Name: "fake", Addr: l.Pooler.Addr, Database: "fake"}
	first := MustLogin(t, at) // the pool knows its servers; this one idles away
	first.Asks(t, "SELECT 1", "value")
	slow.Store(true)
	clients := make([]*Raw, 300)
	for i := range clients {
		clients[i] = MustLogin(t, at)
	}
	l.Command("RECONNECT fake")
	for _, c := range clients {
		Must(t, c.Send(Query("SELECT 1")))
	}
	before, logins := l.Pooler.Busy(t), f.Logins.Load()
	<-time.After(1500 * time.Millisecond)
	if used := l.Pooler.Busy(t) - before; used > 300*time.Millisecond && !RaceDetector {
		t.Errorf("it used %s of processor time in 1.5 s of waiting", used)
	}
	if n := f.Logins.Load() - logins; n > 20 {
		t.Errorf("%d logins under way for a pool of 20", n)
	}
	for i, c := range clients {
		Must(t, c.Expect("T D[value] C[SELECT 1] Z[I]"), "client", i)
	}
}

// Every answer goes to who asked: many clients with different settings, tags and protocols on a small pool, some of whom
// cancel and some of whom go in the middle.
func TestNobodyGetsAnothersAnswer(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 4")
	l.Each(40, func(i int) error {
		for round := range 10 {
			tag := fmt.Sprintf("%d.%d", i, round)
			c := try.Get(l.Transaction().Login("application_name", tag))
			show := "SELECT '" + tag + "', current_setting('application_name')"
			answer := "D[" + tag + "|" + tag + "] C[SELECT 1]"
			try.To(c.Hold(Conversation{
				{Script(Query(show), Run(show), Sync), "T " + answer + " Z[I] 1 2 " + answer + " Z[I]"},
				{Script(Query("BEGIN"), Run(show), Run(show), Sync, Query("COMMIT")), "C[BEGIN] Z[T] 1 2 " + answer + " 1 2 " + answer + " Z[T] C[COMMIT] Z[I]"},
			}))
			try.To(c.Send(Query(show + " FROM generate_series(1, 1000)")))
			if i%4 == 0 {
				time.AfterFunc(time.Millisecond, func() { c.Cancel(l.Pooler.Addr) })
				try.Get(c.Answers(1))
			}
			Departures[round%3].Go(c)
			c.Socket.Close()
		}
		return nil
	})
	l.AtRest()
	l.PoolsAtRest()
	l.Whole(l.Transaction(), 4)
}
