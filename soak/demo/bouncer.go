package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// bouncer is a PgBouncer with its default timeouts, whose clients go through the same failover.
type bouncer struct {
	config  pgbouncer.Config
	process *program.Process
	port    int
}

func (b *bouncer) start(ctx context.Context, path, primary string) (err error) {
	defer try.Catch(&err)
	account := try.Get(program.ServerAccount())
	b.port = freePort(0)
	b.config = pgbouncer.Config{Name: "pgbouncer", Argv: []string{path}, Dir: try.Get(os.MkdirTemp("", "fencepost-demo-")), As: account,
		Addr: fmt.Sprint("127.0.0.1:", b.port), Server: primary, User: user, Database: "app user=" + user + " password=" + password,
		More: fmt.Sprintf("pool_mode = transaction\ndefault_pool_size = %d\nmax_client_conn = 1000\n", members*poolSize)}
	try.To(program.Give(b.config.Dir, account))
	b.process = try.Get(pgbouncer.Start(b.config))
	return b.process.Listening(ctx, 10*time.Second, b.config.Addr)
}

// follow names the new primary and reloads, as a cluster manager's callback would.
func (b *bouncer) follow(primary string) error {
	b.config.Server = primary
	_, err := b.config.Write()
	return errors.Join(err, b.process.Signal(syscall.SIGHUP))
}

func (b *bouncer) stop() (err error) {
	if b.process != nil {
		err = b.process.Kill()
	}
	return errors.Join(err, os.RemoveAll(b.config.Dir))
}
