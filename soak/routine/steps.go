package routine

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// step is something that an operator does. It leaves fleetSize members and all servers running.
type step struct {
	name    string
	promise promise
	run     func(*lab, context.Context)
}

var steps = []step{
	{"restart", sparesConfigured, (*lab).restart},
	{"restart-all", sparesAll, (*lab).restartAll},
	{"lone", sparesAll, (*lab).restartLone},
	{"upgrade", sparesConfigured, (*lab).upgrade},
	{"takeover", sparesConfigured, (*lab).takeOver},
	{"hosts", sparesAll, (*lab).changeHosts},
	{"password", sparesAll, (*lab).rotatePassword},
	{"certificate", sparesAll, (*lab).renewCertificate},
	{"migration", sparesAll, (*lab).migrate},
	{"standby", sparesAll, (*lab).restartStandby},
	{"grow", sparesAll, (*lab).resize},
	{"replace", sparesConfigured, (*lab).replace},
	{"kill", sparesNobody, (*lab).killServing},
	{"kill-linger", sparesNobody, (*lab).killLingering},
	{"kill-start", sparesNobody, (*lab).killStarting},
	{"switchover", sparesAllButListeners, (*lab).switchOverAndBack},
}

// failover is no routine, and comes between the steps.
var failover = step{"failover", sparesNobody, (*lab).failOver}

// withFailovers puts a failover after every so many steps, but not after the last. 0 means none.
func withFailovers(planned []step, every int) (all []step) {
	for i, s := range planned {
		if every > 0 && i > 0 && i%every == 0 {
			all = append(all, failover)
		}
		all = append(all, s)
	}
	return all
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

// plan shuffles the chosen kinds round by round, so that none comes twice before each has come once.
func plan(o Options, random *mathrand.Rand) (planned []step) {
	kinds := slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return !slices.Contains(o.Steps, s.name) })
	count := cmp.Or(o.Count, len(kinds))
	for len(planned) < count {
		for _, i := range random.Perm(len(kinds)) {
			planned = append(planned, kinds[i])
		}
	}
	return planned[:count]
}

// restart follows "Restarting one member after another" in docs/fleet.md.
func (l *lab) restart(ctx context.Context) {
	if l.options.PgBouncer {
		l.restartBouncer(ctx, l.bouncers[l.nextInTurn()])
		return
	}
	l.restartMember(ctx, l.members[l.nextInTurn()], l.present)
}

// upgrade rolls a member back to the last release and upgrades it again (docs/upgrading.md). The restart of another member in
// between gives the old one clients of every pool.
func (l *lab) upgrade(ctx context.Context) {
	m := l.members[l.nextInTurn()]
	l.restartMember(ctx, m, l.released)
	l.restart(ctx)
	l.finishStage(ctx)

	l.beginStage("old stops", sparesConfigured)
	l.restartMember(ctx, m, l.present)
}

// takeOver follows "Restarting on the same port" in docs/fleet.md. That needs so_reuseport, which changes how a process stops. So only a
// new member gets that setting, and it stops at the end. At the next reload it would rightly ask for a restart.
func (l *lab) takeOver(ctx context.Context) {
	l.edit(product.Settings{"fencepost": {"so_reuseport": true}})
	l.addMembers(ctx, 1)
	l.awaitNewConnections(ctx)

	m := l.members[len(l.members)-1]
	old := *m
	m.variables["MEMBER_NAME"] = l.newName()
	m.variables["MEMBER_BIND"] = l.reserveAddr()
	l.lay(m, l.present)
	began := time.Now()
	try.To(m.Start(ctx))
	await(ctx, m.Name+" listens", func() bool {
		try.To(m.Process().Alive())
		return len(m.Lines(began, `"message":"listening"`)) > 0
	})
	l.stop(ctx, l.longestStop(), &old)
	l.awaitFleet(ctx)
	l.removeMembers(ctx, m)
	l.edit(product.Settings{"fencepost": {"so_reuseport": false}})
}

// changeHosts takes a standby out of the shard, and puts it back.
func (l *lab) changeHosts(ctx context.Context) {
	removed := l.anyStandby().Addr()
	fewer := slices.DeleteFunc(l.hosts(), func(addr string) bool { return addr == removed })
	for _, hosts := range [][]string{fewer, l.hosts()} {
		l.reload(ctx, product.Settings{"shards": {"main": product.Section{"hosts": hosts}}})
		for _, m := range l.members {
			await(ctx, m.Name+" monitors the new list of hosts", func() bool {
				return len(try.Get(m.console(ctx, "SHOW REPLICATION"))) == len(hosts)
			})
		}
		l.awaitTurns(ctx)
	}
}

// rotatePassword follows "Changing a password" in docs/logins.md.
func (l *lab) rotatePassword(ctx context.Context) {
	accept := func(passwords any) {
		l.reload(ctx, product.Settings{"users": {appUser: product.Section{"password": passwords}}})
	}
	next := rand.Text()
	accept([]string{next, l.password})
	try.To(poll.For(ctx, time.Second))
	try.To(l.cluster.Primary().Exec(ctx, fmt.Sprintf("ALTER ROLE %s PASSWORD '%s'", appUser, next)))
	l.awaitTurns(ctx)
	l.givePassword(next)
	l.awaitTurns(ctx)
	accept(next)
}

// renewCertificate follows "Renewing and revoking certificates" in docs/tls.md.
func (l *lab) renewCertificate(ctx context.Context) {
	files := l.issueCertificate()
	renewed := try.Get(tls.LoadX509KeyPair(files.Cert, files.Key)).Leaf
	for _, m := range l.members {
		await(ctx, m.Name+" presents the new certificate", func() bool {
			conn := try.Get(l.login("operator", []string{m.Addr}).Connect(ctx))
			defer pgcluster.HangUp(conn)
			state := conn.PgConn().Conn().(*tls.Conn).ConnectionState()
			return state.PeerCertificates[0].Equal(renewed)
		})
	}
}

// migration changes both tables that the applications use, and can run any number of times. Like the migrations of Rails and
// Flyway, it holds an advisory lock.
var migration = []string{
	"SELECT pg_advisory_lock(2)",
	"BEGIN",
	"ALTER TABLE item DROP COLUMN IF EXISTS price, ADD COLUMN price int DEFAULT 1",
	"ALTER TABLE ledger DROP COLUMN IF EXISTS created, ADD COLUMN created timestamptz",
	"CREATE OR REPLACE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.created = now(); RETURN NEW; END'",
	"DROP TRIGGER IF EXISTS stamp ON ledger",
	"CREATE TRIGGER stamp BEFORE INSERT ON ledger FOR EACH ROW EXECUTE FUNCTION stamp()",
	"COMMIT",
	"CREATE INDEX CONCURRENTLY ON ledger (created)",
	"SELECT pg_advisory_unlock(2)",
}

// migrate changes every database through the fleet, as docs/session-state.md advises.
func (l *lab) migrate(ctx context.Context) {
	login := l.login("migration", []string{l.balancer})
	for _, database := range databases() {
		login.Database = database
		conn := try.Get(login.Connect(ctx))
		for _, statement := range migration {
			try.Get(conn.Exec(ctx, statement))
		}
		pgcluster.HangUp(conn)
	}
}

// restartStandby keeps the standby down for long enough that every client works without it.
func (l *lab) restartStandby(ctx context.Context) {
	standby := l.anyStandby()
	try.To(standby.Stop(ctx, pgcluster.Fast))
	l.awaitTurns(ctx)
	try.To(standby.Start(ctx))
}
