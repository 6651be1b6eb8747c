package arm

import (
	"context"
	"fmt"
	"syscall"

	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

func (r *Running) startFixed(ctx context.Context, s *Setup) (err error) {
	defer try.Catch(&err)
	addr := try.Get(r.launchPgBouncer(ctx, s, s.Hosts[s.Primary]))
	r.Fixed, r.Version = true, "PgBouncer "+number(s.Programs.PgBouncer, "-V")
	return r.connectTo(s, "", addr)
}

// launchPgBouncer starts one in front of a host. server_login_retry, 15 s by default, is what a new client is refused for
// after a failed login: it is lowered, or PgBouncer would mostly be measured asleep.
func (r *Running) launchPgBouncer(ctx context.Context, s *Setup, host Host) (addr string, err error) {
	defer try.Catch(&err)
	as := try.Get(program.ServerAccount())
	dir := try.Get(program.Folder(s.Dir, r.Name, as))
	addr, _, err = pgcluster.FreeAddr()
	try.To(err)
	p, err := pgbouncer.Start(pgbouncer.Config{Name: "pgbouncer-" + host.Name, Argv: s.Programs.PgBouncer, Dir: dir, Addr: addr, Server: host.Addr,
		Database: s.Database, User: s.User, Env: program.Environ("PG"), As: as, More: fmt.Sprintf(`pool_mode = %s
default_pool_size = %d
max_client_conn = 1000
server_login_retry = 1
log_connections = 0
log_disconnections = 0
`, s.Mode, s.Pool)})
	try.To(err)
	r.runs(p, syscall.SIGQUIT)
	return addr, p.Listening(ctx, startLimit, addr)
}
