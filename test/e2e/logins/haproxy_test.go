//go:build proxies

package logins

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/haproxy"
	"fencepost/soak/rig/product"
	process "fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// haproxied is a fleet of three behind HAProxy. The rules let 127.0.1.0/24 in, with TLS.
type haproxied struct {
	*Lab
	members []*Pooler
	addr    string // HAProxy's
	ca      string
}

// Three members behind Debian 12's HAProxy, with the settings of docs/fleet.md for both.
func TestBehindHAProxy(t *testing.T) {
	t.Parallel()
	h := startHAProxied(t)
	for i := range h.members {
		h.reaches(i)
	}
	for from, more := range map[string]string{"127.0.2.1": "", "127.0.1.1": "sslmode=disable"} {
		if _, err := h.connect(from, more); sqlstateOf(err) != "28000" || !strings.Contains(err.Error(), `host "`+from+`"`) {
			t.Errorf("from %s %s: %v", from, more, err)
		}
	}
	for i := range h.members {
		h.cancels(t, h.reaches(i))
	}
	h.restartUnderLoad(t)
	for _, m := range h.members {
		Same(t, "refusals and failed handshakes", len(m.Lines(time.Time{}, refusedHeader))+len(m.Lines(time.Time{}, "TLS handshake")), 0)
	}
}

// blockOf is the first block of a language in the page's section on load balancers.
func blockOf(t *testing.T, language string) string {
	t.Helper()
	m := regexp.MustCompile("(?s)\n## Behind a load balancer\n.*?```" + language + "\n(.*?)```").FindStringSubmatch(File(t, "../../docs/fleet.md"))
	if m == nil {
		t.Fatalf("docs/fleet.md has no block of %s for a load balancer", language)
	}
	return m[1]
}

// moved replaces addresses of the page, each of which must be there.
func moved(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("docs/fleet.md lacks %q in\n%s", pair[0], text)
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func startHAProxied(t *testing.T) *haproxied {
	t.Helper()
	dir, ca := t.TempDir(), testcert.New(t)
	argv, err := debian.From(t.Context(), dir, debian.HAProxy, "bookworm")
	Must(t, err)
	n, db := NewDatabase(t, "15")
	h := &haproxied{Lab: &Lab{T: t, Node: n, DB: db}, addr: FreeAddr(t), ca: ca.CA}
	rules := filepath.Join(dir, "hba")
	Must(t, os.WriteFile(rules, []byte("host all ops 127.0.0.1/32 trust\nhostssl all all 127.0.1.0/24 trust\n"), 0o600))
	lines := TLSLines("allow", ca.Issue("fencepost", nil), `auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", rules))
	conf := moved(t, blockOf(t, "haproxy"), "bind :5432", "bind "+h.addr) + "    source " + balancerAddr + "\n"
	binds := []string{FreeAddr(t), FreeAddr(t), FreeAddr(t)}
	for i, bind := range binds {
		web := FreeAddr(t)
		own := moved(t, blockOf(t, "toml"), `listen_addr = "10.0.0.9"`, "", "10.0.0.9:6433", web, "10.0.1.0/28", balancerAddr)
		own += fmt.Sprintf("[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = \"test\"\nmember = \"m%d\"\npeer_id = %[1]d\nbind = %q\njoin = [%q, %q]\nfleet_size = 3\n", i+1, bind, binds[(i+1)%3], binds[(i+2)%3])
		m := StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines[:len(lines)-1], Sections: own}) // with log_pooler_errors
		h.members = append(h.members, m)
		_, port, _ := net.SplitHostPort(web)
		// Beyond the page: one member gets TLVs, and one version 1.
		more := []string{"", " proxy-v2-options crc32c,unique-id", " no-send-proxy-v2 send-proxy"}[i]
		conf = moved(t, conf, fmt.Sprintf("10.0.0.%d:6432", 9+i), m.Addr+" port "+port+more)
	}
	p, err := haproxy.Start(argv, dir, conf, nil)
	Must(t, err)
	t.Cleanup(func() {
		if _ = p.Stop(syscall.SIGTERM, Patience); t.Failed() {
			t.Log(process.ReadLog(p.Log()))
		}
	})
	Must(t, p.Listening(t.Context(), Patience, h.addr))
	h.allAlive()
	return h
}

// allAlive waits until each member has all three alive.
func (h *haproxied) allAlive() {
	for _, m := range h.members {
		Await(h.T, "the fleet is whole", func() bool {
			rows, _ := m.Console(h.T.Context(), "SHOW FLEET")
			return len(slices.DeleteFunc(rows, func(r product.Row) bool { return r["state"] != "alive" })) == len(h.members)
		})
	}
}

// connect logs in through HAProxy from an address, and verifies the member's certificate.
func (h *haproxied) connect(from, more string) (*pgconn.PgConn, error) {
	at := Place{Addr: h.addr}
	cfg, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d user=%s dbname=transaction sslmode=verify-full sslrootcert=%s %s", at.Host(), at.Port(), AnyUser, h.ca, more))
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = dialerFrom(from).DialContext
	ctx, cancel := context.WithTimeout(h.T.Context(), Patience)
	defer cancel()
	return pgconn.ConnectConfig(ctx, cfg)
}

// reaches connects until a member has the client, under the client's own address and port.
func (h *haproxied) reaches(member int) (c *pgconn.PgConn) {
	Await(h.T, fmt.Sprintf("member %d gets a client", member+1), func() bool {
		var err error
		c, err = h.connect("127.0.1.1", "")
		Must(h.T, err)
		h.T.Cleanup(func() { c.Conn().Close() })
		rows, err := h.members[member].Console(h.T.Context(), "SHOW CLIENTS")
		Must(h.T, err)
		return slices.ContainsFunc(rows, func(r product.Row) bool { return r["addr"]+":"+r["port"] == c.Conn().LocalAddr().String() })
	})
	return c
}

// cancels cancels several statements of a client, so that HAProxy gives the requests to several members.
func (h *haproxied) cancels(t *testing.T, c *pgconn.PgConn) {
	t.Helper()
	for range 3 {
		running := c.Exec(t.Context(), "SELECT pg_sleep(60)")
		h.Eventually(1, "wait_event = 'PgSleep'")
		Must(t, c.CancelRequest(t.Context()))
		Same(t, "a cancelled statement", sqlstateOf(running.Close()), "57014")
	}
}

func sqlstateOf(err error) string {
	if e := new(pgconn.PgError); errors.As(err, &e) {
		return e.Code
	}
	return fmt.Sprint(err)
}

// restartUnderLoad restarts each member. No login and no transaction may fail; a session may end with 57P01 in place of a BEGIN.
func (h *haproxied) restartUnderLoad(t *testing.T) {
	t.Helper()
	h.SQL("CREATE TABLE written (n int)", "GRANT ALL ON written TO PUBLIC")
	var committed, ended atomic.Int64
	var clients sync.WaitGroup
	going, stop := context.WithCancel(t.Context())
	defer func() { stop(); clients.Wait() }()
	for i := range 12 {
		clients.Go(func() {
			for going.Err() == nil {
				err := h.writes(going, i%4 == 0, &committed)
				if errors.Is(err, errEndedBetween) {
					ended.Add(1)
				} else if err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
			}
		})
	}
	for i, m := range h.members {
		Must(t, m.Process().Stop(syscall.SIGTERM, Patience))
		Must(t, m.Start(t.Context()))
		h.allAlive()
		h.reaches(i)
	}
	stop()
	clients.Wait()
	Same(t, "rows", h.Value("SELECT count(*)::text FROM written"), fmt.Sprint(committed.Load()))
	if t.Logf("%d transactions; %d sessions ended between two", committed.Load(), ended.Load()); ended.Load() == 0 {
		t.Error("no restart has met a session")
	}
}

var errEndedBetween = errors.New("the session has ended between two transactions")

// writes runs transactions in one session while going lasts, or one alone.
func (h *haproxied) writes(going context.Context, once bool, committed *atomic.Int64) error {
	c, err := h.connect("127.0.1.2", "")
	if err != nil {
		return err
	}
	ctx := h.T.Context()
	defer c.Close(ctx)
	for going.Err() == nil {
		for _, sql := range []string{"BEGIN", "INSERT INTO written SELECT 1 FROM pg_sleep(0.05)", "COMMIT"} {
			if err := c.Exec(ctx, sql).Close(); sql == "BEGIN" && !once && sqlstateOf(err) == "57P01" {
				return errEndedBetween
			} else if err != nil {
				return fmt.Errorf("%s: %w", sql, err)
			}
		}
		if committed.Add(1); once {
			break
		}
	}
	return nil
}
