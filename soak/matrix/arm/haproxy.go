package arm

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"time"

	"fencepost/soak/rig/haproxy"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// startBalanced puts HAProxy in front of a PgBouncer for each host. Clients are with the host whose role check says that
// it is the primary; when one ceases to be, its sessions are ended, as the documentation of Patroni has it.
func (r *Running) startBalanced(ctx context.Context, s *Setup) (err error) {
	defer try.Catch(&err)
	as := try.Get(program.ServerAccount())
	dir := try.Get(program.Folder(s.Dir, r.Name, as))
	var servers strings.Builder
	for _, h := range s.Hosts {
		bouncer := try.Get(r.launchPgBouncer(ctx, s, h))
		port := r.checkRole(fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", s.User, h.Addr, s.Database))
		fmt.Fprintf(&servers, "    server %s %s check port %d\n", h.Name, bouncer, port)
	}
	addr, _, err := pgcluster.FreeAddr()
	try.To(err)
	conf := fmt.Sprintf(`global
    maxconn 2000
defaults
    mode tcp
    timeout connect 2s
    timeout check 1s
    timeout client 1h
    timeout server 1h
listen primary
    bind %s
    option httpchk GET /primary
    http-check expect status 200
    default-server inter 1s fall 2 rise 1 on-marked-down shutdown-sessions
%s`, addr, servers.String())
	r.Version = "HAProxy " + number(s.Programs.HAProxy, "-v") + ", PgBouncer " + number(s.Programs.PgBouncer, "-V")
	p := try.Get(haproxy.Start(s.Programs.HAProxy, dir, conf, as))
	r.runs(p, syscall.SIGTERM)
	try.To(p.Listening(ctx, startLimit, addr))
	try.To(r.connectTo(s, "", addr))
	return r.settled(ctx)
}

// settledAfter is how many connects in a row have to come to the primary. HAProxy takes all servers for good until its
// checks have found out about them, and passes its clients round.
const settledAfter = 10

// settled waits until the role checks have had their effect.
func (r *Running) settled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	session := &pgcluster.Session{URL: r.Connect.ConnString() + "&default_query_exec_mode=simple_protocol"}
	for good := 0; good < settledAfter; session.Close() {
		if err := poll.For(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("HAProxy does not pass clients to the primary alone: %w", err)
		}
		if good++; !isPrimary(ctx, session) {
			good = 0
		}
	}
	return nil
}

func isPrimary(ctx context.Context, s *pgcluster.Session) bool {
	var standby bool
	for range 2 { // a connection that was left behind by a restart is found out by its use
		if s.QueryRow(ctx, "SELECT pg_is_in_recovery()", &standby) == nil {
			return !standby
		}
	}
	return false
}

// roleLimit is shorter than HAProxy's own patience.
const roleLimit = 800 * time.Millisecond

// checkRole answers GET /primary with 200 while a server says that it is out of recovery, and with 503 else, as an
// agent beside the server would. It reaches the server the way clients do, so that what is cut off for them is cut off
// for it. It knows of no leader's lock: of two primaries both are.
func (r *Running) checkRole(url string) (port int) {
	var mu sync.Mutex // guards session, over a query: checks come one a second
	session := &pgcluster.Session{URL: url}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), roleLimit)
		defer cancel()
		mu.Lock()
		defer mu.Unlock()
		if req.URL.Path != "/primary" || !isPrimary(ctx, session) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	r.ends = append(r.ends, session.Close, server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port
}
