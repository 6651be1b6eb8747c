package protocol

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// startMixedClients starts a Fencepost and logs clients in, every second one over TLS.
func startMixedClients(t *testing.T, count int, settings ...string) (*Lab, []*Raw) {
	l := NewLab(t, "18", TLSLines("allow", testcert.New(t).Issue("localhost", nil), settings...)...)
	at := l.Transaction()
	clients := make([]*Raw, count)
	for i := range clients {
		socket, err := net.DialTimeout("tcp", at.Addr, Patience)
		Must(t, err)
		if i%2 == 1 {
			socket = tls.Client(socket, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"postgresql"}}) //nolint:gosec // a test's
		}
		t.Cleanup(func() { socket.Close() })
		clients[i] = NewRaw(socket)
		_, err = clients[i].Startup(pgproto3.ProtocolVersion30, "user", AnyUser, "database", at.Database)
		Must(t, err)
	}
	return l, clients
}

// Long requests of every kind fit in the memory that the chart asks for.
func TestLongRequestsTakeLittleMemory(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	const size = 12 * MiB
	value := strings.Repeat("x", size)
	sql := "SELECT length('" + value + "')"
	for name, forms := range map[string][][]pgproto3.FrontendMessage{
		"passed on": {
			Script(Query(sql)),
			Script(Run("SELECT length($1)", value), Sync),
		},
		"copied": {
			Script(Run(sql), Sync),
			Script(Run(sql), Run("SELECT 1"), Sync),
			Script(Parse("", sql+", $1::int"), DescribeStatement(""), Sync, Bind("", "", "1"), Execute("", 0), Sync),
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, clients := startMixedClients(t, 24, "default_pool_size = 4")
			var requests [][]byte
			for _, form := range forms {
				requests = append(requests, try.Get(soakraw.Encode(form...)))
			}
			l.Each(len(clients), func(i int) error {
				c := clients[i]
				defer c.Terminate()
				if err := c.Write(requests[i/2%len(requests)]); err != nil { // Each form is sent with and without TLS.
					return err
				}
				got, err := c.First("DE")
				if !strings.Contains(got, fmt.Sprint("D[", size)) {
					t.Errorf("client %d got %s", i, got)
				}
				return err
			})
			peak := l.Pooler.Status(t).VmHWM
			t.Logf("at most %d MiB were resident", peak/MiB)
			if peak >= 100*MiB && !RaceDetector {
				t.Error("that is 100 MiB or more")
			}
		})
	}
}

// The memory of a dropped text goes to the next client, and that of a text which may still be needed does not.
func TestLongTextsStayWithTheirClients(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2", "event_loops = 2")
	l.Clients(l.Transaction(), 4, func(i int, c *Raw) error {
		result := fmt.Sprintf("2 D[%d] C[SELECT 1] Z[I]", i)
		for _, drop := range [][]pgproto3.FrontendMessage{
			Script(Query("SELECT 0")),
			Script(Run("SELECT 0"), Sync),
			Script(CloseStatement(""), Sync),
			Script(Run(LongSelect(9, MiB/2)), Sync),
		} {
			c.Says(t, "1 "+result, Script(Run(LongSelect(i, MiB/2)), Sync)...)
			c.Says(t, "E[34000] Z[I]", Execute("none", 0), Parse("", "SELECT 'skipped'"), Sync)
			c.Says(t, result, Script(RunNamed(""), Sync)...)
			if _, err := c.Exchange(1, drop...); err != nil {
				return err
			}
		}
		return nil
	})
}

// The requests exceed the memory for waiting clients, so most of each stays in the kernel, where no further event announces it.
func TestCrowdWaitsWithLongRequests(t *testing.T) {
	// Not parallel, for the same reason.
	const count, size = 800, 200_000
	l, clients := startMixedClients(t, count, "default_pool_size = 1")
	holder := MustLogin(t, l.Transaction())
	holder.Does(t, "BEGIN")
	answered := make(chan error, 1)
	go func() {
		answered <- Together(count, func(i int) error {
			sql := LongSelect(i, size)
			forms := [][]pgproto3.FrontendMessage{
				Script(Query(sql)),
				Script(Run(sql), Sync),
				Script(Run(fmt.Sprintf("SELECT %d WHERE $1 <> ''", i), sql), Sync),
			}
			got, err := clients[i].Exchange(1, forms[i%len(forms)]...)
			if err == nil && !strings.HasSuffix(got, fmt.Sprintf("D[%d] C[SELECT 1] Z[I]", i)) {
				return fmt.Errorf("the answer is %s", got)
			}
			return err
		})
	}()
	l.Waiting(count)
	holder.Does(t, "COMMIT")
	if err := <-answered; err != nil {
		t.Errorf("%.2000s\npools: %v\nholders: %v", err, l.Rows("SHOW POOLS"), l.Rows("SHOW HOLDERS"))
	}
}
