package routine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file says which applications there are.

const (
	// defaultWorkTime keeps connections out of their pools most of the time, so that a process that simply exits hits requests.
	// It also sets the rate of requests. At 100 ms they saturate two slow cores, and checkouts then wait for a processor.
	defaultWorkTime = 600 * time.Millisecond
	// warmUpRequests is how many first requests run at once.
	warmUpRequests = 6
	reportsName    = "reports"
)

// application sends requests to one pool for each of its databases.
type application struct {
	*client
	kind          pools.Kind
	actions       []pools.Action
	usualRequests int // in a turn that is no burst
	workTime      time.Duration
	places        []int  // indexes of databases()
	alias         string // another name under which it uses its database; "": none
	target        string // fencepost.target; "": none
	pools         map[int]pools.Pool
}

// newApplication returns the usual one, which reads and writes in the main database.
func (l *lab) newApplication(c *client, kind pools.Kind) *application {
	return &application{
		client:        c,
		kind:          kind,
		actions:       []pools.Action{pools.Read, pools.Write, pools.Transaction},
		usualRequests: 1,
		workTime:      l.options.WorkTime,
		places:        []int{0},
	}
}

func (l *lab) openApplications(ctx context.Context) []*application {
	all := slices.Concat(l.commonPools(true), l.commonPools(false), l.tenantPools())
	for _, add := range []func(route) *application{l.healthRoute, l.reports, l.sessionMode} {
		for _, r := range l.routes() {
			all = append(all, add(r))
		}
	}
	all = append(all, l.loginPerRequest())
	if !l.options.PgBouncer {
		all = append(all, l.standbyReads())
	}
	for _, a := range all {
		l.openPools(a)
	}
	l.warmUp(ctx, all)
	return all
}

func (l *lab) commonPools(configured bool) (all []*application) {
	for _, kind := range pools.Kinds {
		for _, r := range l.routes() {
			if !kind.ListsHosts && len(r.addrs) > 1 {
				continue
			}
			a := l.newApplication(l.record.addClient(kind.Name, r, configured), kind)
			if a.sleepsBetweenChecks() {
				// It needs several requests for each connection to leave without a long sleep (docs/fleet.md), and the linger here
				// is a fraction of the usual one.
				a.workTime = min(a.workTime, 100*time.Millisecond)
			}
			all = append(all, a)
		}
	}
	return all
}

func (l *lab) tenantPools() (all []*application) {
	routes := l.routes()
	for i, r := range routes {
		a := l.newApplication(l.record.addClient("tenants", r, true), pools.Pgxpool)
		a.places = nil
		for place := 1 + i; place <= tenants; place += len(routes) {
			a.places = append(a.places, place)
		}
		all = append(all, a)
	}
	return all
}

// healthRoute also writes, because a health check that loses its connection can fail the next request too.
func (l *lab) healthRoute(by route) *application {
	a := l.newApplication(l.record.addClient(pools.HealthRoute.Name, by, true), pools.HealthRoute)
	a.actions = []pools.Action{pools.Health, pools.Write}
	a.workTime = 0
	return a
}

func (l *lab) reports(by route) *application {
	a := l.newApplication(l.record.addClient(reportsName, by, true), pools.Pgxpool)
	a.actions = []pools.Action{pools.Slow, pools.SlowTransaction}
	a.usualRequests = 2
	a.workTime = 0
	return a
}

func (l *lab) sessionMode(by route) *application {
	a := l.newApplication(l.record.addClient("session mode", by, true), pools.Pgxpool)
	a.alias = sessionDatabase
	a.usualRequests = 2
	return a
}

func (l *lab) loginPerRequest() *application {
	by := route{"DNS name", l.listOfHosts().addrs}
	return l.newApplication(l.record.addClient(pools.Unpooled.Name, by, true), pools.Unpooled)
}

func (l *lab) standbyReads() *application {
	a := l.newApplication(l.record.addClient("standby reads", l.listOfHosts(), true), pools.Pgxpool)
	a.actions = []pools.Action{pools.Read}
	a.target = "standby"
	return a
}

func (l *lab) openPools(a *application) {
	a.ownTime = a.workTime
	if slices.Contains(a.actions, pools.Slow) {
		a.ownTime += l.options.ReportTime
	}
	a.pools = map[int]pools.Pool{}
	for _, place := range a.places {
		pool := try.Get(a.kind.Open(l.poolConfig(a, place)))
		l.atClose(func() error {
			pool.Close()
			return nil
		})
		a.pools[place] = pool
	}
}

// warmUp sends each pool a first request. Its time does not count, because it includes the start of an interpreter.
func (l *lab) warmUp(ctx context.Context, all []*application) {
	var requests errgroup.Group
	requests.SetLimit(warmUpRequests)
	for _, a := range all {
		for _, place := range a.places {
			requests.Go(func() error {
				if err := l.request(ctx, a, place, pools.Read); err != nil {
					return fmt.Errorf("first request of %s: %w", a, err)
				}
				return nil
			})
		}
	}
	try.To(requests.Wait())
}

func (l *lab) poolConfig(a *application, place int) pools.Config {
	login := l.login(a.String(), a.route.addrs)
	login.Database = cmp.Or(a.alias, databases()[place])
	login.Target = a.target
	return pools.Config{
		Login:      login,
		Configured: a.configured,
		Lifetime:   l.lifetime(),
		Dir:        l.dir,
		WorkTime:   a.workTime,
		SlowSQL:    fmt.Sprintf("SELECT pg_sleep(%g)", l.options.ReportTime.Seconds()),
	}
}
