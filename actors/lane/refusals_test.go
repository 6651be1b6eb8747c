package lane

import (
	"testing"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/test/kit/fakepg"
)

func fatal(code, message string) *fakepg.Error {
	return &fakepg.Error{Severity: "FATAL", Code: code, Message: message}
}

// A server that stops letting anybody in after the pool had worked is not waited for: who waits hears the server's own error,
// at once where waiting cannot help, after a second attempt where it may, and so does who comes next. The session goes on, and
// is served as soon as the server lets us in.
func TestWaitersHearTheServersRefusal(t *testing.T) {
	for name, tc := range map[string]struct {
		refusal *fakepg.Error
		logins  int
	}{
		"password":         {fatal("28P01", `password authentication failed for user "u"`), 1},
		"no login":         {fatal("28000", `role "u" is not permitted to log in`), 1},
		"dropped":          {fatal("3D000", `database "db" does not exist`), 1},
		"no CONNECT":       {fatal("42501", `permission denied for database "db"`), 1},
		"not accepting":    {fatal("55000", `database "db" is not currently accepting connections`), 1},
		"connection limit": {fatal("53300", `too many connections for role "u"`), 2},
		"out of memory":    {fatal("53200", "out of memory"), 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(r *rig) {
				all := []*probe{r.login(0), r.login(0), r.login(0)}
				r.server.Refuse(tc.refusal)
				r.server.KillIdle(0)
				r.sleep(time.Second)
				before, began := r.server.Logins(), time.Now()
				for _, p := range all {
					p.ask()
				}
				for _, p := range all {
					e := get(r, p.denied).Err
					if e.Code != tc.refusal.Code || e.Message != tc.refusal.Message || e.Disposition() != pgerr.Continue {
						t.Errorf("refused with %+v", e)
					}
				}
				if took, n := time.Since(began), r.server.Logins()-before; took > 650*time.Millisecond || tc.logins == 1 && took > 100*time.Millisecond || n > 3*tc.logins {
					t.Errorf("refused after %v and %d logins", took, n)
				}
				r.server.Refuse(nil)
				r.sleep(5 * time.Second)
				all[0].ask()
				all[0].take()
			})
		})
	}
}

// A connection that is still there comes back: the queue waits for it, whatever the server says to new ones.
func TestRefusalWhileConnectionsAreLeased(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		p, q := r.login(0), r.login(0)
		p.ask()
		b := p.take()
		r.server.Refuse(fatal("28P01", "no"))
		q.ask()
		none(r, q.denied, 2*time.Second)
		p.give(b, pool.Clean)
		q.take()
	})
}

// A session that holds the only connection may last for hours: who waits in a pool of sessions hears the refusal after a moment.
func TestRefusalWhileSessionsLast(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		r.spec.Session = true
		p, q := r.login(0), r.login(0)
		p.ask()
		p.take()
		r.server.Refuse(fatal("28P01", "no"))
		q.ask()
		began := time.Now()
		if e := get(r, q.denied).Err; e.Code != "28P01" || time.Since(began) > 1500*time.Millisecond {
			t.Errorf("refused after %v with %v", time.Since(began), e)
		}
	})
}

// Who has mended what kept Fencepost out says so by RELOAD or RECONNECT, and is served at once, not when the back-off is over.
func TestRefusalEndsByCommand(t *testing.T) {
	for name, command := range map[string]func(*rig){
		"reload":    func(r *rig) { r.reload(r.spec) },
		"reconnect": func(r *rig) { r.control(0, Reconnect) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(r *rig) {
				p := r.login(0)
				r.server.Refuse(fatal("28P01", "no"))
				r.server.KillIdle(0)
				for range 8 { // by now the back-off is seconds
					r.sleep(4 * time.Second)
					p.ask()
					get(r, p.denied)
				}
				r.server.Refuse(nil)
				p.ask()
				get(r, p.denied)
				command(r)
				r.sleep(time.Millisecond) // until the lane has heard of it
				p.ask()
				began := time.Now()
				if p.take(); time.Since(began) > 100*time.Millisecond {
					t.Errorf("served after %v", time.Since(began))
				}
			})
		})
	}
}
