package pooling

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

// nat stands between the pooler and its server. When it forgets its connections, it tells neither end.
type nat struct {
	addr       string
	generation atomic.Int64 // Connections of earlier generations are forgotten.
}

func startNAT(t *testing.T, addr string, resets bool) *nat {
	n := &nat{}
	n.addr = tcpproxy.Listen(t, tcpproxy.AnyPort, tcpproxy.To(addr, func(pooler, server net.Conn) {
		generation := n.generation.Load()
		tcpproxy.NAT(pooler, server, resets, func() bool { return generation != n.generation.Load() })
	}))
	return n
}

// checkDelay is the server_check_delay of these tests.
const checkDelay = 200 * time.Millisecond

// forgetPool fills the pool with idle connections, which the NAT then forgets. It returns a client that has none of them.
func (n *nat) forgetPool(t *testing.T, at Place, size int) *Raw {
	var clients []*Raw
	for range size {
		c := MustLogin(t, at)
		c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
		clients = append(clients, c)
	}
	for _, c := range clients {
		c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	}
	<-time.After(5 * checkDelay)
	n.generation.Add(1)
	return clients[0]
}

func eachNAT(t *testing.T, test func(t *testing.T, l *Lab, n *nat)) {
	for name, resets := range map[string]bool{"reset": true, "silence": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := BareLab(t)
			l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
			test(t, l, startNAT(t, l.Node.Addr(), resets))
		})
	}
}

// The first write after a quiet time succeeds, although a NAT has forgotten every connection of a full pool.
func TestNATForgetsThePool(t *testing.T) {
	t.Parallel()
	const size = 3
	writes := func(t *testing.T, c *Raw) { c.Says(t, "C[INSERT 0 1] Z[I]", Query("INSERT INTO w VALUES (1)")) }
	t.Run("TOML", func(t *testing.T) {
		t.Parallel()
		eachNAT(t, func(t *testing.T, l *Lab, n *nat) {
			lines := []string{fmt.Sprintf("server_check_delay = %q", checkDelay), fmt.Sprint("default_pool_size = ", size)}
			l.Pooler = StartPooler(t, Settings{Host: n.addr, DBName: l.DB, Lines: lines})
			writes(t, n.forgetPool(t, l.Transaction(), size))
		})
	})
	t.Run("ini", func(t *testing.T) {
		t.Parallel()
		eachNAT(t, func(t *testing.T, l *Lab, n *nat) {
			ini := strings.ReplaceAll(PlainINI, "$PG", "dbname=$DB host="+strings.Replace(n.addr, ":", " port=", 1))
			b := LayBouncer(t, l, ini+fmt.Sprintf("server_check_delay = %g\ndefault_pool_size = %d\n", checkDelay.Seconds(), size))
			b.Start(nil)
			writes(t, n.forgetPool(t, b.Place, size))
		})
	})
}

// A login succeeds although a NAT has forgotten the connection that runs auth_query.
func TestNATForgetsTheLookupConnection(t *testing.T) {
	t.Parallel()
	eachNAT(t, func(t *testing.T, l *Lab, n *nat) {
		user := "unlisted_" + l.DB
		l.SQL(fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD 'secret' IN ROLE %s", user, SCRAMUsers))
		l.Pooler = StartPooler(t, Settings{Host: n.addr, DBName: l.DB, Lines: []string{`auth_type = "scram-sha-256"`, `auth_user = "postgres"`}})
		for range 2 {
			c, err := Connect(t.Context(), l.Transaction(), user, "secret")
			Must(t, err)
			Should(t, c.Close(t.Context()))
			n.generation.Add(1)
		}
	})
}

// Without the check, the request meets the forgotten connection.
func TestIdleCheckIsSwitchedOff(t *testing.T) {
	t.Parallel()
	for _, off := range []string{"server_check_idle = false", `server_check_query = ""`} {
		t.Run(off, func(t *testing.T) {
			t.Parallel()
			l := BareLab(t)
			l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
			n := startNAT(t, l.Node.Addr(), true)
			lines := []string{off, fmt.Sprintf("server_check_delay = %q", checkDelay)}
			l.Pooler = StartPooler(t, Settings{Host: n.addr, DBName: l.DB, Lines: lines})
			_, err := n.forgetPool(t, l.Transaction(), 1).Query("INSERT INTO w VALUES (1)")
			if err == nil {
				t.Error("the connection was checked")
			}
		})
	}
}
