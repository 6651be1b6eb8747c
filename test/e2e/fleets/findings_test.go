package fleets

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// othersLeadWith reads the pages of m1 and m3. Nobody looks at m2, which suffers. A part that begins with "!" must be absent.
func othersLeadWith(t *testing.T, l *fleet.Lab, headline string, parts ...string) {
	t.Helper()
	began := time.Now()
	var page string
	defer func() { t.Logf("after %v:\n%s", time.Since(began), strings.Split(page, "\n/ ")[0]) }()
	for _, m := range []*fleet.Member{l.Members[0], l.Members[2]} {
		Await(t, m.Name+" begins with "+headline, func() bool {
			page, _ = m.Get(t.Context(), "/")
			return strings.HasPrefix(page, headline) && !slices.ContainsFunc(parts, func(p string) bool { return p[0] != '!' && !strings.Contains(page, p) })
		})
		for _, part := range parts {
			if part[0] == '!' && strings.Contains(page, part[1:]) {
				t.Errorf("%s says %q", m.Name, part[1:])
			}
		}
	}
	RecordIncident(t, l.Members[0].Fencepost)
}

// begin runs a statement at a member until it ends, or the test does.
func begin(t *testing.T, m *fleet.Member, sql string) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if c, err := m.Connect(t.Context(), "transaction"); err == nil {
			_, _ = c.Exec(t.Context(), sql)
			_ = c.Close(t.Context())
		}
	})
}

func onSecond(t *testing.T, lines string) func(int, product.Settings) {
	return func(i int, s product.Settings) {
		if i == 1 {
			Must(t, s.Add(lines))
		}
	}
}

func TestOthersExplainABlockedStatement(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	blocker, err := l.Members[1].Connect(t.Context(), "transaction")
	Must(t, err)
	_, err = blocker.Exec(t.Context(), "SET application_name = 'batch'; BEGIN; LOCK written")
	Must(t, err)
	begin(t, l.Members[1], "SELECT count(*) AS private FROM written")
	othersLeadWith(t, l, `On m2: Clients of database transaction wait for a lock held by the application "batch"`,
		"KILL_CLIENT", "on the admin console of member m2", "!private", "!this process")
	Must(t, blocker.Close(t.Context()))
	othersLeadWith(t, l, "Fencepost")

	begin(t, l.Members[1], "DO $$BEGIN RAISE 'private card' USING errcode = '53100'; END$$")
	othersLeadWith(t, l, "On m2: ", "disk is full", "!private")
}

func TestOthersExplainAFullPool(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Change: onSecond(t, "[fencepost]\ndefault_pool_size = 1")})
	for range 3 {
		begin(t, l.Members[1], "SELECT pg_sleep(600)")
	}
	othersLeadWith(t, l, "On m2: Clients of database transaction wait: the pool is held by slow queries", "!pg_sleep", "!The members' settings differ")
	Freeze(t, l.Members[1])
	othersLeadWith(t, l, "The fleet has 2 of 3 members", "!slow queries")
	Must(t, l.Members[1].Kill())
}

func TestOthersGiveTheCommandsThatEndAPause(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	client, err := l.Members[1].Connect(t.Context(), "transaction")
	Must(t, err)
	defer client.Close(t.Context())
	for _, command := range []string{"PAUSE transaction FLEET", "PAUSE"} {
		_, err = l.Members[1].Console(t.Context(), command)
		Must(t, err)
	}
	othersLeadWith(t, l, "On m2: Database transaction is paused", "run RESUME; and RESUME transaction FLEET; on the admin console of member m2")
}

func TestOthersBlameTheMemberThatFailsAlone(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	for _, s := range l.Servers {
		Must(t, l.Net.Cut("m2", l.ServerName(s)))
	}
	othersLeadWith(t, l, "On m2: Logins to "+l.Servers[0].Front+" of shard main fail for a reason at that member: its network path",
		"The cause is at member m2", "tried from m1 and m3", "!promote a standby")
}

func TestOthersTryTheLoginOfAPool(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Change: onSecond(t, "[databases.transaction]\nuser = 'misspelt'\npassword = 'private'")})
	begin(t, l.Members[1], "SELECT 1")
	othersLeadWith(t, l, "On m2: Logins to", "its database or user name", `databases.transaction.user is "misspelt" on m2, but not set on m1 and m3`, "!private")
}

func TestOthersDoNotTryARefusedPassword(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Change: func(_ int, s product.Settings) {
		Must(t, s.Add("[databases.transaction]\nuser = 'shop'\npassword = 'old'"))
	}})
	server := l.Servers[0]
	hba := filepath.Join(server.DataDir, "pg_hba.conf")
	Must(t, os.WriteFile(hba, []byte("host all shop all scram-sha-256\n"+File(t, hba)), 0o600))
	Must(t, server.Exec(t.Context(), "CREATE ROLE shop LOGIN PASSWORD 'new'", "SELECT pg_reload_conf()"))
	failures := func() int { return strings.Count(server.Log(), `authentication failed for user "shop"`) }

	begin(t, l.Members[1], "SELECT 1")
	Await(t, "the trial", func() bool {
		page, _ := l.Members[0].Get(t.Context(), "/")
		return failures() > 1 || strings.Contains(page, "could lock the account")
	})
	Same(t, "wrong passwords", failures(), 1)
}

// The server may be using PAM, which would count each member that lacks the password.
func TestOthersDoNotTryAPoolsLoginInClearText(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Change: func(i int, s product.Settings) {
		password := "stale"
		if i == 1 {
			password = "right"
		}
		Must(t, s.Add("[databases.transaction]\nuser = 'shop'\npassword = '"+password+"'"))
	}})
	server := l.Servers[0]
	hba := filepath.Join(server.DataDir, "pg_hba.conf")
	Must(t, os.WriteFile(hba, []byte("host all shop all password\n"+File(t, hba)), 0o600))
	Must(t, server.Exec(t.Context(), "CREATE ROLE shop NOLOGIN PASSWORD 'right'", "ALTER SYSTEM SET log_connections = on", "SELECT pg_reload_conf()"))

	begin(t, l.Members[1], "SELECT 1")
	Await(t, "two trials", func() bool { return strings.Count(server.Log(), "fencepost login trial") >= 2 })
	Same(t, "wrong passwords", strings.Count(server.Log(), `authentication failed for user "shop"`), 0)
}

func TestOthersTryAHostThatComesFromASource(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	client, err := l.Members[0].Connect(t.Context(), "transaction")
	Must(t, err)
	var systemID string
	Must(t, client.QueryRow(t.Context(), "SELECT system_identifier::text FROM pg_control_system()").Scan(&systemID))
	Must(t, client.Close(t.Context()))
	host, port, _ := net.SplitHostPort(l.Servers[0].Front)
	patroni := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"database_system_identifier": %q, "members": [{"name": "a", "role": "leader", "state": "running", "host": %q, "port": %s}]}`,
			systemID, host, port)
	}))
	t.Cleanup(patroni.Close)
	for _, m := range l.Members {
		Must(t, m.Rewrite(regexp.MustCompile(`hosts = .*`).ReplaceAllString(File(t, m.File), "sources = ['patroni+"+patroni.URL+"']")))
		_, err = m.Console(t.Context(), "RELOAD")
		Must(t, err)
	}
	Must(t, l.Net.Cut("m2", l.ServerName(l.Servers[0])))
	othersLeadWith(t, l, "On m2: Logins to "+l.Servers[0].Front, "tried from m1 and m3")
}

// The others' monitors stay connected, which says nothing about new logins.
func TestOpenConnectionsOfOthersProveNothing(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	Must(t, l.Servers[0].Exec(t.Context(), "ALTER ROLE watcher NOLOGIN"))
	second := l.Members[1]
	second.Tolerate("not permitted to log in")
	Must(t, second.Stop())
	Must(t, second.Start(t.Context()))
	othersLeadWith(t, l, "On m2: Shard main has no primary", "A new login fails from m1 and m3 too", "!The cause is at member", "!promote a standby")
}

func TestAnotherSecretKeyIsNamedOnBothSides(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	second := l.Members[1]
	right := File(t, second.File)
	Must(t, second.Stop())
	Must(t, second.Rewrite(strings.Replace(right, fleet.Key, base64.StdEncoding.EncodeToString(make([]byte, 32)), 1)))
	Must(t, second.Start(t.Context()))
	othersLeadWith(t, l, "The secret_key is wrong on ", "that the other 2 members have", "!heck the network")
	t.Log(LeadsWith(t, second.Fencepost, "The secret_key is wrong on this member"))
	Must(t, second.Rewrite(right))
	_, err := second.Console(t.Context(), "RELOAD")
	Must(t, err)
	othersLeadWith(t, l, "Fencepost")
}

func TestHealthChecksOfTheFleetPortAreNoMembers(t *testing.T) {
	t.Parallel()
	m := StartFleet(t, fleet.Config{Members: 1}).Members[0]
	bind := regexp.MustCompile(`bind = .([0-9.:]+)`).FindStringSubmatch(File(t, m.File))[1]
	for range 3 {
		for _, probe := range []string{"", "GET / HTTP/1.0\r\n\r\n", "\x16\x03\x01\x00\x05hello"} {
			c, err := net.Dial("tcp", bind)
			Must(t, err)
			_, err = io.WriteString(c, probe)
			Must(t, errors.Join(err, c.(*net.TCPConn).CloseWrite()))
			_, _ = io.ReadAll(c) // The member has dealt with it when it closes or resets the connection.
			Must(t, c.Close())
		}
	}
	shows(t, m, "sent no fleet name")
	page, err := m.Get(t.Context(), "/")
	Must(t, err)
	Same(t, "findings in\n"+page, strings.Count(page, "What to do"), 0)
}

func TestUnfinishedHTTPRequestDoesNotFailAShutdown(t *testing.T) {
	t.Parallel()
	m := StartFleet(t, fleet.Config{Members: 1}).Members[0]
	c, err := net.Dial("tcp", m.HTTP)
	Must(t, err)
	defer c.Close()
	login := base64.StdEncoding.EncodeToString([]byte(m.Login.String()))
	_, err = io.WriteString(c, "GET /debug/pprof/profile?seconds=100 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic "+login+"\r\n\r\n")
	Must(t, err)
	Await(t, "the request runs", func() bool {
		stacks, _ := m.Get(t.Context(), "/debug/pprof/goroutine?debug=1")
		return strings.Contains(stacks, "net/http/pprof.Profile")
	})
	Must(t, m.Stop())
}
