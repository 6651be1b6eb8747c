package panics

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
	"fencepost/test/e2e/panics/trap"
)

const (
	inChecker  = "Started recoveryconflict.standbyChecker"
	inBorrower = "message catalogs.poolBorrower"
)

// Every site panics once under load, once after a failover whose old primary stays writable, once at a shutdown, and once at a start.
func TestPanicsEverywhere(t *testing.T) {
	t.Parallel()
	v := start(t, withAllParts(t))
	v.Tolerate("cannot listen on the fleet address") // The link before a restart may still have it.
	primary, standby := v.fleet.Servers[0], v.fleet.Servers[1]
	v.createLimitedRole()
	writers := v.write("transaction")

	// A checker starts only while reads on the standby work, which they seldom do while everything panics.
	v.order(trap.Always, inChecker)
	Await(t, "a slow read on the standby", func() bool {
		Should(t, v.run("fresh", "SELECT count(*) FROM generate_series(1, 1000000)"))
		return slices.Contains(v.journal(trap.Sprung), inChecker)
	})

	v.order(trap.Everywhere, "under load")
	v.tourUntilQuiet()
	v.serves(writers, 0)

	Promoted(t, standby.Node)
	v.serves(writers, 1)
	deposed := time.Now()
	v.order(trap.Everywhere, "after the failover")
	v.tourUntilQuiet()
	v.order(trap.Nowhere, "now")
	v.serves(writers, 1)
	writers.End()
	late, _ := Late(writers, primary, deposed)
	Same(t, "writes to the old primary", late, 0)
	Should(t, v.fleet.Whole(t.Context(), standby))
	v.leaksNothing()

	v.order(trap.Everywhere, "at the shutdown")
	Should(t, v.End())

	before := len(v.journal(trap.Sprung))
	v.order(trap.Everywhere, "at the start")
	Must(t, v.Start(t.Context()))
	v.tourUntilQuiet()
	for _, site := range v.journal(trap.Sprung)[before:] {
		if strings.HasPrefix(site, "loop ") {
			Await(t, site+" runs again", func() bool { return slices.Contains(v.journal(trap.RanAgain), site) })
		}
	}
	v.reportSites()
}

// withAllParts adds the settings without which some actors and goroutines never start.
func withAllParts(t *testing.T) func(product.Settings) {
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	lines := TLSLines("allow", testcert.New(t).Issue("localhost", nil), fmt.Sprintf("trace_endpoint = %q", web.URL),
		fmt.Sprintf("unix_socket_dir = %q", WorkDir))
	return func(s product.Settings) {
		Must(t, s.Add("[fencepost]\n"+strings.Join(lines, "\n")))
		byName := strings.Replace(firstHost(s), "127.0.0.1", "localhost", 1)
		s["shards"]["other"] = product.Section{"hosts": product.AnyRole(byName)}
		s["shards"]["managed"] = product.Section{"hosts": []string{byName},
			"monitor_user": fleet.User, "sources": []string{"patroni+etcd3://" + web.Listener.Addr().String() + "/service/main"}}
		s["databases"]["managed"] = database("managed")
		addLimitedPool(s)
	}
}

// tourUntilQuiet repeats the tour until all of it works and no further site has panicked.
func (v *victim) tourUntilQuiet() {
	v.t.Helper()
	var last error
	err := poll.Eventually(func() (bool, error) {
		before := len(v.journal(trap.Sprung))
		last = v.tour()
		return last == nil && len(v.journal(trap.Sprung)) == before, nil
	})
	Must(v.t, err, last)
}

// tour uses many features at once.
func (v *victim) tour() error {
	steps := []func() error{
		func() error { return v.Signal(syscall.SIGHUP) },
		func() error { return v.Signal(syscall.SIGUSR2) },
		func() error { return v.run("session", "SELECT 1") },
		func() error { return v.run("other", "LISTEN news", "NOTIFY news") },
		func() error { return v.run("limited", "CREATE TABLE t (); DROP TABLE t", "SELECT 1") },
		func() error {
			return v.run("fresh", "SELECT count(*) FROM written")
		},
		func() error { return v.answered("a cancel", v.cancel) },
		func() error { return v.answered("a lost connection", v.loseConnection) },
	}
	for _, command := range []string{"SHOW FLEET", "SHOW SHARDS", "SHOW HOLDERS FLEET", "RELOAD"} {
		steps = append(steps, func() error {
			return v.answered(command, func(ctx context.Context) error {
				_, err := v.Console(ctx, command)
				return err
			})
		})
	}
	for _, path := range []string{"/", "/metrics", "/healthz"} {
		steps = append(steps, func() error {
			return v.answered(path, func(ctx context.Context) error {
				_, err := v.Get(ctx, path)
				return err
			})
		})
	}
	return Together(len(steps), func(i int) error { return steps[i]() })
}

// cancel cancels a statement, and leaves during the next one.
func (v *victim) cancel(ctx context.Context) error {
	c, err := v.Connect(ctx, "other")
	if err != nil {
		return err
	}
	defer c.PgConn().Conn().Close()
	if _, err := c.Exec(ctx, "BEGIN; SELECT 1"); err != nil {
		return err
	}
	running := c.PgConn().Exec(ctx, "SELECT pg_sleep(1)")
	err = c.PgConn().CancelRequest(ctx)
	_ = running.Close() // The cancel may come too early.
	c.PgConn().Exec(ctx, "ROLLBACK; SELECT pg_sleep(1)")
	return err
}

// loseConnection terminates the server process of a read, which Fencepost then repeats.
func (v *victim) loseConnection(ctx context.Context) error {
	c, err := v.Connect(ctx, "transaction")
	if err != nil {
		return err
	}
	defer writer.HangUp(c)
	const read = "SELECT count(*) FROM generate_series(1, 3000001)"
	running := c.PgConn().Exec(ctx, read)
	for _, server := range v.fleet.Servers {
		if err := server.Exec(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = '"+read+"'"); err != nil {
			return err
		}
	}
	_ = running.Close() // Whether the read is repeated is not the subject here.
	return ctx.Err()
}

// reportSites fails unless every actor and every kind of site has panicked.
func (v *victim) reportSites() {
	sprung := slices.Compact(slices.Sorted(slices.Values(v.journal(trap.Sprung))))
	missed := slices.DeleteFunc(slices.Clone(v.sites), func(site string) bool { return slices.Contains(sprung, site) })
	v.t.Logf("%d sites have panicked:\n%s", len(sprung), strings.Join(sprung, "\n"))
	v.t.Logf("%d were not reached:\n%s", len(missed), strings.Join(missed, "\n"))

	required := []string{"group", "message", "Restarting", "Stopping", "Stopped", "Terminated", inHTTP, inCollector}
	required = slices.AppendSeq(required, maps.Values(kinds))
	for _, site := range v.sites {
		if strings.HasPrefix(site, "Started ") {
			required = append(required, site)
		}
	}
	for _, kind := range required {
		if !slices.ContainsFunc(sprung, func(site string) bool { return strings.HasPrefix(site+" ", kind+" ") }) {
			v.t.Errorf("no panic in %s", kind)
		}
	}
}
