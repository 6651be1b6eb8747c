package routine

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/prometheus"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

const (
	// fleetSize is the number of members between two steps.
	fleetSize  = 3
	maxMembers = 8
	appUser    = "app"
	// patience bounds a wait. Only a hang reaches it.
	patience = 45 * time.Second
)

// lab is everything that a run has started. Its methods end the run at an error, by package try, unless they return one.
type lab struct {
	options  Options
	random   *rand.Rand // for the operator's goroutine
	began    time.Time
	dir      string
	cleanups []func() error
	record   *record

	cluster  *pgcluster.Cluster
	ca       *testcert.Authority
	password string // of appUser

	present, released    string // Fencepost's programs
	linger, drainTimeout time.Duration
	settings             product.Settings   // of the fleet's one file
	machines             []machine          // all on which a member may run
	vacant               []machine          // those without a member, the longest vacant first
	named                int                // how many names of members have been given out
	members              []*member          // the oldest first; none in the arm with PgBouncer
	bouncers             []*bouncer         // only in that arm
	replaced             int                // how many turns nextInTurn has given out
	balancer             string             // HAProxy's address
	prometheus           *prometheus.Server // nil in the arm with PgBouncer
	alerted              []string           // the alerts that have been recorded

	applications []*application
	load         sync.WaitGroup
	stopLoad     func()
	direct       *directClient
	leader       *client
	stopLeader   func()
	jobsMayRun   sync.RWMutex // Each job holds it for reading while it wants or has the advisory lock.
	failedOverAt time.Time    // when the clients had got over the last failover
	bystanders   []*client    // none before the first kill
}

func newLab(o Options) *lab {
	return &lab{
		options:    o,
		random:     rand.New(rand.NewPCG(o.Seed, 0)),
		began:      time.Now(),
		record:     newRecord(o),
		stopLoad:   func() {},
		stopLeader: func() {},
	}
}

// start starts everything but the clients.
func (l *lab) start(ctx context.Context) {
	l.dir = try.Get(program.Folder("", "fencepost-routine", nil))
	l.atClose(func() error { return os.RemoveAll(l.dir) })
	l.atClose(l.saveLogs)
	l.say("building the programs")
	l.present = try.Get(product.Build(ctx, l.options.Binary, l.dir))
	if slices.Contains(l.options.Steps, "upgrade") {
		released, _, err := fetch.Release(fetch.LastRelease)
		try.To(err)
		l.released = released
	}
	l.say("starting the servers")
	l.ca = testcert.New(testcert.Folder(l.dir))
	l.givePassword("first-password")
	l.startServers(ctx)
	l.beginStage("start", sparesAll)
	l.reserveMachines()
	l.runInit(ctx)
	if l.options.PgBouncer {
		l.startBouncers(ctx)
		l.startBalancer(ctx)
	} else {
		l.startBalancer(ctx)
		l.startPrometheus(ctx)
		l.addMembers(ctx, fleetSize)
	}
	l.say("seed %d, grace %v, linger %v, drain_timeout %v, lifetime %v", l.options.Seed, grace, l.linger, l.drainTimeout, l.lifetime())
}

func (l *lab) atClose(cleanup func() error) { l.cleanups = append(l.cleanups, cleanup) }

func (l *lab) close() (err error) {
	l.stopLoad()
	for _, cleanup := range slices.Backward(l.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

func (l *lab) saveLogs() (err error) {
	defer try.Catch(&err)
	for _, file := range try.Get(filepath.Glob(filepath.Join(l.dir, "*.log"))) {
		try.To(figures.Save(l.options.OutDir, filepath.Base(file), try.Get(os.ReadFile(file))))
	}
	return nil
}

func (l *lab) say(format string, args ...any) {
	fmt.Fprintf(l.options.Out, "%4.0f s  %s\n", time.Since(l.began).Seconds(), fmt.Sprintf(format, args...))
}

// reservePort keeps a port for the whole run, because the processes that use it restart.
func (l *lab) reservePort() int {
	port, held, err := pgcluster.ReservePort()
	try.To(err)
	l.atClose(held.Close)
	return port
}

func (l *lab) reserveAddr() string { return fmt.Sprint("127.0.0.1:", l.reservePort()) }

// nextInTurn returns the index of the member to replace next. A random choice would often hit the one that has just started
// and has few clients.
func (l *lab) nextInTurn() int {
	l.replaced++
	return (l.replaced - 1) % fleetSize
}

// issueCertificate writes a new certificate for the poolers, always into the same files.
func (l *lab) issueCertificate() testcert.Pair {
	return l.ca.Issue(pools.FleetName, func(c *x509.Certificate) {
		for _, m := range l.machines {
			c.IPAddresses = append(c.IPAddresses, net.ParseIP(m.host))
		}
	})
}

func (l *lab) passfile() string { return filepath.Join(l.dir, "pgpass") }

// givePassword makes all clients use a password for their next logins.
func (l *lab) givePassword(password string) {
	l.password = password
	next := l.passfile() + ".next"
	try.To(os.WriteFile(next, []byte("*:*:*:*:"+password+"\n"), 0o600))
	try.To(os.Rename(next, l.passfile()))
}

func (l *lab) login(application string, addrs []string) pools.Login {
	return pools.Login{Addrs: addrs, User: appUser, Database: mainDatabase, Application: application, CA: l.ca.CA, Passfile: l.passfile()}
}

// await ends the run unless something becomes true in time.
func await(ctx context.Context, what string, isTrue func() bool) {
	err := poll.Within(ctx, patience, 200*time.Millisecond, func() (bool, error) { return isTrue(), nil })
	if err != nil {
		try.To(fmt.Errorf("wait until %s: %w", what, err))
	}
}
