package beside

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// Lab has the programs of a run. Its methods end the scene at an error, through package try.
type Lab struct {
	Version string // the major version of PostgreSQL
	Dir     string // is removed at the end of the run
	Program string // Fencepost

	account       *syscall.Credential
	pgbouncerArgv []string
}

// newLab gets the programs, and prints their versions.
func newLab(ctx context.Context, dir string, o options) *Lab {
	l := &Lab{Version: o.version, Dir: dir, pgbouncerArgv: []string{o.pgbouncer}}
	fmt.Fprintln(os.Stderr, "getting Fencepost and PgBouncer")
	l.account = try.Get(program.ServerAccount())
	l.Program = try.Get(product.Build(ctx, o.fencepost, dir))
	if o.pgbouncer == "" {
		argv, _, err := debian.Find(ctx, dir, debian.PgBouncer)
		try.To(err)
		l.pgbouncerArgv = argv
	}
	fmt.Println(program.Version(l.Program, "version"))
	fmt.Println(program.Version(append(slices.Clone(l.pgbouncerArgv), "-V")...))
	return l
}

// StartFencepost returns when Fencepost accepts clients at addr. The caller ends the process.
func (l *Lab) StartFencepost(ctx context.Context, settings product.Settings) (addr string, _ *program.Process) {
	dir := try.Get(program.Folder(l.Dir, "fencepost", nil))
	started := try.Get(product.Start(ctx, product.Config{Program: l.Program, Dir: dir, Settings: settings}))
	return started.Addr, started.Process()
}

// StartPgBouncer does the same for PgBouncer. It fills in the name, program, folder, address and account of c.
func (l *Lab) StartPgBouncer(ctx context.Context, c pgbouncer.Config) (addr string, _ *program.Process) {
	addr, _, err := pgcluster.FreeAddr()
	try.To(err)
	c.Name = "pgbouncer"
	c.Argv = l.pgbouncerArgv
	c.Dir = try.Get(program.Folder(l.Dir, c.Name, l.account))
	c.Addr = addr
	c.As = l.account
	process := try.Get(pgbouncer.Start(c))
	try.To(process.Listening(ctx, 30*time.Second, addr))
	return addr, process
}
