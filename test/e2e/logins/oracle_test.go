package logins

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

// lapse is a proxy that ends TLS with a certificate of its own before a server that speaks TLS.
func lapse(t testing.TB, server string, pair testcert.Pair) (addr string) {
	t.Helper()
	own, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	Must(t, err)
	return tcpproxy.Listen(t, tcpproxy.AnyPort, tcpproxy.To(server, func(c, up net.Conn) {
		first := make([]byte, len(AskTLS)+1)
		_, _ = io.ReadFull(c, first[1:]) // what fails here fails there
		_, _ = up.Write(AskTLS)
		_, _ = io.ReadFull(up, first[:1])
		_, _ = c.Write(first[:1])
		near, far := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}}), tls.Client(up, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a test's
		tcpproxy.Join(near, far)
	}))
}

// Behind a proxy that ends TLS logins to the server need server_channel_binding = "disable".
func TestServerBehindATLSProxy(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := StartGroup(t, Front{})
	g.SQL("CREATE ROLE bound LOGIN PASSWORD 'secret'")
	hba := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	Must(t, os.WriteFile(hba, []byte("hostssl all bound all scram-sha-256\n"+File(t, hba)), 0o600))
	OfferTLS(t, g.Node, a, a.Issue("server", nil))
	addr := lapse(t, g.Node.Addr(), a.Issue("proxy", nil))
	l := &Lab{T: t, Node: g.Node, DB: "postgres", Pooler: StartPooler(t, Settings{Host: addr, DBName: "postgres",
		Lines: []string{`server_tls_sslmode = "require"`, `server_channel_binding = "prefer"`}, Sections: "[users.bound]\npassword = \"secret\"\n"})}
	if _, err := whoIs(t.Context(), l.Transaction(), "bound", ""); err == nil || !strings.Contains(err.Error(), "channel binding") {
		t.Errorf("bound to the proxy's certificate: %v", err)
	}
	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "server_channel_binding", `server_channel_binding = "disable"`)
	})
	reload(l)
	Await(t, "a login that is not bound", func() bool {
		who, err := whoIs(t.Context(), l.Transaction(), "bound", "")
		return err == nil && who == "bound"
	})
}

// An unknown user, a wrong password and a wrong database look the same. They also take the same time: each the median
// of many by turns, on a machine that does nothing else.
func TestTimedRefusalsAreTheSame(t *testing.T) {
	for _, method := range []string{"scram-sha-256", "md5", "password"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "15", fmt.Sprintf("auth_type = %q", method), "log_pooler_errors = false")
			a := newAccount(l, SCRAMUsers, "right")
			setSecret(l, a.name, a.password)
			tries := map[string][2]string{"wrong password": {a.name, "transaction"}, "unknown user": {a.name[:len(a.name)-1] + "x", "transaction"}, "wrong database": {a.name, "transactiom"}}
			took, said := map[string][]time.Duration{}, map[string]string{}
			for range 300 {
				for what, try := range tries {
					began := time.Now()
					_, err := pgconn.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s password=wrong sslmode=disable", l.Transaction().Host(), l.Transaction().Port(), try[0], try[1]))
					took[what] = append(took[what], time.Since(began))
					refusal := new(pgconn.PgError)
					if !errors.As(err, &refusal) {
						t.Fatalf("%s: %v", what, err)
					}
					said[what] = strings.ReplaceAll(fmt.Sprintf("%+v", *refusal), try[0], "…")
				}
			}
			median := func(what string) time.Duration { slices.Sort(took[what]); return took[what][len(took[what])/2] }
			for what := range tries {
				Check(t, what, said[what], nil, said["wrong password"])
			}
			t.Run("time", func(t *testing.T) {
				base := median("wrong password")
				for what := range tries {
					m := median(what)
					t.Logf("%s: %s", what, m)
					if m > base*5/4 || m < base*3/4 {
						t.Errorf("%s takes %s, a wrong password %s", what, m, base)
					}
				}
			})
		})
	}
}
