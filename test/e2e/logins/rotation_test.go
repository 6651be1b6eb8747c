package logins

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"fencepost/internal/auth"
	. "fencepost/test/e2e"
)

// logins are clients that log in again and again. Each must be let in, and so must its query.
type logins struct {
	t     testing.TB
	count atomic.Int64
	all   errgroup.Group
	ended context.Context
	stop  context.CancelFunc
}

// begin logs in with each of several passwords.
func (a *account) begin(passwords ...string) *logins {
	g := &logins{t: a.l.T}
	g.ended, g.stop = context.WithCancel(a.l.T.Context())
	for _, password := range passwords {
		g.all.Go(func() error {
			for g.ended.Err() == nil {
				if who, err := whoIs(a.l.T.Context(), a.l.Transaction(), a.name, password); err != nil || who != a.name {
					g.stop()
					return fmt.Errorf("with %s: %s, %w", password, who, err)
				}
				g.count.Add(1)
			}
			return nil
		})
	}
	return g
}

// more waits for n further logins.
func (g *logins) more(n int64) {
	g.t.Helper()
	n += g.count.Load()
	Await(g.t, "more logins", func() bool { return g.count.Load() >= n || g.ended.Err() != nil })
}

func (g *logins) end() {
	g.t.Helper()
	g.stop()
	Should(g.t, g.all.Wait())
}

// A password is changed at the server while clients with the old one and with the new one log in, and server connections are opened all the
// time: no login fails, and the server hears the wrong password once at each step.
func TestPasswordIsChanged(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"password", "verifier"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "18", `auth_type = "scram-sha-256"`, `server_lifetime = "0s"`)
			a := newAccount(l, SCRAMUsers, "old")
			now, before := "new", "old"
			if kind == "verifier" {
				before = a.stored()
				var err error
				now, err = auth.NewVerifier("new", before)
				Must(t, err)
				setSecret(l, a.name, before)
				Check(t, "before", a.at(l.Transaction(), "old"), nil, a.name)
			}
			setSecret(l, a.name, now, before)
			Check(t, "the old one", a.at(l.Transaction(), "old"), nil, a.name)
			Check(t, "the new one, which the server does not know yet", a.at(l.Transaction(), "new"), nil, a.name)
			Check(t, "neither", a.at(l.Transaction(), "newer"), nil, wrong(a.name))

			clients := a.begin("old", "new")
			clients.more(10)
			l.SQL("ALTER ROLE " + a.name + " PASSWORD '" + now + "'")
			clients.more(20)
			clients.end()
			wrong := strings.Count(l.Node.Log(), fmt.Sprintf("password authentication failed for user %q", a.name))
			if wrong > 4 { // logins that are under way when the password changes count one each
				t.Errorf("the server has counted %d failed logins", wrong)
			}
			setSecret(l, a.name, now)
			Check(t, "the new one alone", a.at(l.Transaction(), "new"), nil, a.name)
			if got := a.at(l.Transaction(), "old"); !strings.HasPrefix(got, "28P01") {
				t.Errorf("the old one: %s", got)
			}
		})
	}
}

// Servers are logged in to with what a program prints, while clients have a password of their own. It is printed anew before it expires; when
// that fails clients hear why, and so does the console.
func TestPasswordCommand(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", `auth_type = "scram-sha-256"`, `server_lifetime = "0s"`)
	a := newAccount(l, SCRAMUsers, "first")
	writeFile(l, "token", "first\n3s\n")
	path := filepath.Join(filepath.Dir(l.Pooler.File), "token")
	l.Pooler.Edit(t, func(s string) string {
		return s + fmt.Sprintf("\n[users.%s]\npassword = \"client's\"\npassword_command = [\"cat\", %q]\n", a.name, path)
	})
	reload(l)
	Check(t, "login", a.at(l.Transaction(), "client's"), nil, a.name)
	Check(t, "with the server's password", a.at(l.Transaction(), "first"), nil, wrong(a.name))
	writeFile(l, "token", "second\n3s\n")
	a.change("second", false)
	a.password = "client's"
	a.soon("renewed", l.Transaction(), a.name)
	Must(t, os.Remove(path))
	Await(t, "the reason in the client's error", func() bool {
		got := a.at(l.Transaction(), "client's")
		return strings.Contains(got, "28000 there is no password to log in to the server with") && strings.Contains(got, "No such file")
	})
	rows := l.Rows("SHOW TOKENS")
	if len(rows) != 1 || rows[0]["user"] != a.name || !strings.Contains(rows[0]["error"], "No such file") {
		t.Errorf("SHOW TOKENS: %v", rows)
	}
}
