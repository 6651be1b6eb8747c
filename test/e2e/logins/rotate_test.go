package logins

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// lasting is how long a test goes on that could do so for ever: FENCEPOST_E2E_FOR=10m.
func lasting(t testing.TB) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(cmp.Or(os.Getenv("FENCEPOST_E2E_FOR"), "30s"))
	Must(t, err)
	return d
}

// Passwords, certificates of both sides and their authorities change every second, while clients with the old and with the new ones log in over new
// server connections: no login fails.
func TestTimedEverythingRotates(t *testing.T) {
	authorities := []*testcert.Authority{testcert.New(t), testcert.New(t)}
	dir := t.TempDir()
	// bundle has the authorities of the last, the present and the next turn.
	bundle := func(name string) string {
		text := ""
		for _, one := range authorities[max(0, len(authorities)-3):] {
			text += File(t, one.CA)
		}
		path := filepath.Join(dir, name)
		Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	first, l := authorities[0].Issue("localhost", nil), StartGroup(t, Front{}).Lab
	serveTLS(t, l.Node, authorities[0], first)
	l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: TLSLines("verify-full", first, `auth_type = "scram-sha-256"`, `server_lifetime = "0s"`,
		fmt.Sprintf("client_tls_ca_file = %q\nserver_tls_ca_file = %[1]q", bundle("0")), `server_tls_sslmode = "verify-full"`, `server_channel_binding = "require"`)})
	a := newAccount(l, SCRAMUsers, "0")
	// turn makes everything number i, and returns what clients log in with from now on; what it returned before stays valid until the next turn.
	turn := func(i int) string {
		signer := authorities[len(authorities)-1]
		authorities = append(authorities, testcert.New(t))
		trusted, own, client := bundle(strconv.Itoa(i)), signer.Issue("localhost", nil), signer.Issue(a.name, nil)
		l.Pooler.Edit(t, func(s string) string {
			s = ReplaceLine(s, "client_tls_ca_file", fmt.Sprintf("client_tls_ca_file = %q", trusted))
			s = ReplaceLine(s, "server_tls_ca_file", fmt.Sprintf("server_tls_ca_file = %q", trusted))
			s = ReplaceLine(s, "client_tls_cert_file", fmt.Sprintf("client_tls_cert_file = %q", own.Cert))
			return ReplaceLine(s, "client_tls_key_file", fmt.Sprintf("client_tls_key_file = %q", own.Key))
		})
		setSecret(l, a.name, strconv.Itoa(i), strconv.Itoa(i-1))
		OfferTLS(t, l.Node, signer, own)
		return fmt.Sprintf("host=localhost port=%d user=%s dbname=transaction password=%d sslmode=verify-full sslrootcert=%s sslcert=%s sslkey=%s connect_timeout=30",
			l.Transaction().Port(), a.name, i, trusted, client.Cert, client.Key)
	}
	var present atomic.Pointer[string]
	next := turn(1)
	present.Store(&next)
	end := time.Now().Add(lasting(t))
	var count atomic.Int64
	var underWay sync.RWMutex // read-locked by each login
	// half waits for half a turn, and for the logins that began before: however slow the machine, none is overtaken by two changes.
	tick := time.NewTicker(time.Second / 2)
	defer tick.Stop()
	half := func() {
		underWay.Lock()
		underWay.Unlock() //nolint:staticcheck // a barrier
		<-tick.C
	}
	var g errgroup.Group
	for range 3 {
		g.Go(func() error {
			for time.Now().Before(end) {
				<-time.After(rand.N(300 * time.Millisecond)) //nolint:gosec // any
				underWay.RLock()
				with := *present.Load()
				c, err := pgconn.Connect(t.Context(), with)
				if err == nil {
					_, err = c.Exec(t.Context(), "SELECT 1").ReadAll()
					err = errors.Join(err, c.Close(t.Context()))
				}
				underWay.RUnlock()
				if err != nil {
					return fmt.Errorf("login %d with %s: %w", count.Load(), with, err)
				}
				count.Add(1)
			}
			return nil
		})
	}
	turns := 1
	for ; time.Now().Before(end); turns++ {
		half()
		l.SQL(fmt.Sprintf("ALTER ROLE %s PASSWORD '%d'", a.name, turns))
		half()
		next := turn(turns + 1)
		present.Store(&next)
	}
	Must(t, g.Wait())
	t.Logf("%d logins over %d changes, 0 failed", count.Load(), turns)
}

// cut is a connection that ends after some bytes of its client's.
type cut struct {
	net.Conn
	left int
}

func (c *cut) Write(b []byte) (int, error) {
	if len(b) <= c.left {
		c.left -= len(b)
		return c.Conn.Write(b)
	}
	n, _ := c.Conn.Write(b[:c.left]) // it is the end either way
	c.left = 0
	c.Close()
	return n, net.ErrClosed
}

// Logins over TLS that end after any number of bytes leave nothing behind, and hold up nobody. FENCEPOST_E2E_FULL=1: 20 000.
func TestLoginsThatAreCut(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", TLSLines("require", testcert.New(t).Issue("localhost", nil), `auth_type = "scram-sha-256"`)...)
	good := func() time.Duration {
		began := time.Now()
		Check(t, "a good login", ask(t, l.Transaction(), "sslmode=require password=any"), nil, "100000")
		return time.Since(began)
	}
	median := func(n int) time.Duration {
		var all []time.Duration
		for range n {
			all = append(all, good())
		}
		slices.Sort(all)
		return all[n/2]
	}
	goroutines := func() float64 {
		m, err := l.Pooler.Metrics(t.Context())
		Must(t, err)
		return m.Sum("go_goroutines")
	}
	many, samples := 300, 7
	if Full {
		many, samples = 20000, 101
	}
	alone, before, running := median(samples), l.Pooler.Open(t), goroutines()
	var g errgroup.Group
	g.SetLimit(runtime.NumCPU()) // more would measure how long the good client waits for a processor
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range many {
			g.Go(func() error {
				cfg, err := pgconn.ParseConfig(fmt.Sprintf("host=127.0.0.1 port=%d user=%s dbname=transaction password=any sslmode=require", l.Transaction().Port(), AnyUser))
				if err != nil {
					return err
				}
				dial := cfg.DialFunc
				cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					c, err := dial(ctx, network, addr)
					return &cut{c, rand.IntN(2500)}, err //nolint:gosec // any
				}
				if c, err := pgconn.ConnectConfig(t.Context(), cfg); err == nil {
					_ = c.Close(t.Context()) // it may be cut there
				}
				return nil
			})
		}
		Should(t, g.Wait())
	}()
	beside := median(samples)
	<-done
	t.Logf("a good login: %s alone, %s beside %d that are cut", alone, beside, many)
	Await(t, "their sockets to be closed", func() bool { return l.Pooler.Open(t) <= before+20 }) // the pool may have grown
	Await(t, "their goroutines to end", func() bool { n := goroutines(); return n > 0 && n <= running+20 })
}
