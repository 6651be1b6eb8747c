package routine

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const bouncerSettings = `auth_type = scram-sha-256
pool_mode = transaction
max_client_conn = 1000
max_prepared_statements = 200
ignore_startup_parameters = extra_float_digits
client_tls_sslmode = require
client_tls_cert_file = %s
client_tls_key_file = %s
[databases]
%s = host=%s port=%d dbname=%s pool_mode=session
`

// bouncer is a PgBouncer in the place of a member.
type bouncer struct {
	pgbouncer.Config
	process *program.Process
}

func (l *lab) startBouncers(ctx context.Context) {
	wanted := debian.PgBouncer
	wanted.Oldest = [2]int{1, 23} // From this version on, SIGTERM waits for the clients.
	argv, _, err := debian.Find(ctx, l.dir, wanted)
	try.To(err)
	l.say("%s", program.Version(append(slices.Clone(argv), wanted.Version)...))
	account := try.Get(program.ServerAccount())
	certificate := l.issueCertificate()
	try.To(program.Give(certificate.Key, account))
	primary := l.cluster.Primary()
	for i := range fleetSize {
		b := &bouncer{Config: pgbouncer.Config{
			Name:     fmt.Sprint("pgbouncer-", i+1),
			Argv:     argv,
			Dir:      l.dir, // They share one settings file, which each start writes anew.
			Addr:     l.machines[i].addr(),
			Server:   primary.Addr(),
			Database: "*",
			User:     appUser,
			Password: l.password,
			More:     fmt.Sprintf(bouncerSettings, certificate.Cert, certificate.Key, sessionDatabase, primary.Host, primary.Port, mainDatabase),
			As:       account,
			Session:  true,
		}}
		l.bouncers = append(l.bouncers, b)
		l.startBouncer(ctx, b)
	}
}

func (l *lab) startBouncer(ctx context.Context, b *bouncer) {
	b.process = try.Get(pgbouncer.Start(b.Config))
	l.atClose(b.process.Kill)
	try.To(b.process.Listening(ctx, patience, b.Addr))
}

// restartBouncer does the rolling restart of PgBouncer's manual. That waits for the last client, who may never leave. So a second
// SIGTERM ends the process at the time at which a member would stop lingering.
func (l *lab) restartBouncer(ctx context.Context, b *bouncer) {
	try.To(b.process.Signal(syscall.SIGTERM))
	select {
	case <-b.process.Done():
	case <-time.After(grace + l.linger):
	case <-ctx.Done():
	}
	try.To(b.process.Stop(syscall.SIGTERM, patience))
	l.startBouncer(ctx, b)
}
