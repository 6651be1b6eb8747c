package logins

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// lockout is a server that counts the wrong passwords of the user shop, as a directory that locks accounts would.
type lockout struct {
	*Group
	t   *testing.T
	hba string
}

func newLockout(t *testing.T, f Front) *lockout {
	f.Sections += "[users.shop]\npassword = \"old\"\n"
	l := &lockout{Group: StartGroup(t, f), t: t}
	l.hba = File(t, filepath.Join(l.Node.DataDir, "pg_hba.conf"))
	l.SQL("CREATE ROLE shop LOGIN PASSWORD 'old'")
	a := testcert.New(t)
	OfferTLS(t, l.Node, a, a.Issue("server", nil))
	return l
}

// rules puts lines in front of pg_hba.conf, and waits until the server has read them.
func (l *lockout) rules(lines string) {
	loaded := func() (at time.Time) {
		Must(l.t, l.Node.QueryRow(l.t.Context(), "SELECT pg_conf_load_time()", &at))
		return at
	}
	before := loaded()
	Must(l.t, os.WriteFile(filepath.Join(l.Node.DataDir, "pg_hba.conf"), []byte(lines+"\n"+l.hba), 0o600))
	l.SQL("SELECT pg_reload_conf()")
	Await(l.t, "the server has reloaded", func() bool { return loaded().After(before) })
}

// byLDAP is the method of a rule whose directory takes this password.
func (l *lockout) byLDAP(password string) string {
	d := plant(l.t, testcert.New(l.t), map[string]string{"shop": password})
	return fmt.Sprintf(`ldap ldapserver=127.0.0.1 ldapport=%s ldapprefix="uid=" ldapsuffix="%s"`, d.plain, people)
}

func (l *lockout) setPassword(method, password string) {
	switch method {
	case "ldap":
		l.rules("host all shop all " + l.byLDAP(password))
	default:
		l.SQL(fmt.Sprintf("SET password_encryption = '%s'; ALTER ROLE shop PASSWORD '%s'", method, password))
		l.rules("host all shop all " + method)
	}
}

func (l *lockout) failures() int {
	return strings.Count(File(l.t, l.Node.LogFile()), `authentication failed for user "shop"`)
}

// failsAtMost runs work for a while, in which the server must see no more wrong passwords than most.
func (l *lockout) failsAtMost(most int, work func()) {
	l.t.Helper()
	isWithin := poll.Stays(3*time.Second, func() bool {
		work()
		return l.failures() <= most
	})
	if !isWithin {
		l.t.Fatalf("the server has refused %d passwords, want at most %d", l.failures(), most)
	}
}

var otherMonitor = []string{`monitor_user = "` + AppUser + `"`}

func TestCatalogReadsLockNoAccount(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"scram-sha-256", "md5", "ldap"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			l := newLockout(t, Front{Shard: otherMonitor, Lines: []string{`catalog_interval = "100ms"`}})
			l.setPassword(method, "old")
			l.Pooler = StartPooler(t, l.Settings)
			c := MustLogin(t, l.Transaction(), "user", "shop")
			l.KnowsCatalog(c)

			l.setPassword(method, "new")
			work := func() { // Only a read that finds a change logs in.
				l.SQL("CREATE OR REPLACE FUNCTION changed() RETURNS int LANGUAGE sql AS 'SELECT 1'")
				c.Does(t, "SELECT 1")
			}
			Await(t, "a read of the catalog", func() bool {
				work()
				return l.failures() > 0
			})
			l.failsAtMost(1, work)
			l.Logs(`"level":"warn"`, "to avoid locking the account")
			l.KnowsCatalog(c) // It is read on the pool's connection.

			l.Pooler.Edit(t, func(s string) string { return strings.NewReplacer(`"old"`, `"new"`, "'old'", "'new'").Replace(s) })
			Must(t, l.Node.Configure(map[string]string{"log_connections": "on"}))
			l.Command("RELOAD")
			Await(t, "a read of the catalog logs in with the new password", func() bool {
				work()
				return strings.Contains(l.Node.Log(), "application_name=fencepost catalog")
			})
		})
	}
}

func TestSpareConnectionsLockNoAccount(t *testing.T) {
	t.Parallel()
	l := newLockout(t, Front{Shard: otherMonitor, Lines: []string{`server_login_retry = "100ms"`},
		Sections: "[databases.shop]\nshard = \"main\"\ndbname = \"postgres\"\nuser = \"shop\"\nmin_pool_size = 4\n"})
	l.setPassword("ldap", "new")
	l.Pooler = StartPooler(t, l.Settings)
	Await(t, "a login for min_pool_size", func() bool { return l.failures() > 0 })
	l.failsAtMost(4, func() {}) // On a busy machine, the first logins may not wait for each other.
	refused := l.failures()
	l.Command("SET max_client_conn = 99")
	l.failsAtMost(refused, func() {})

	// A client is worth a try, and needs no reload.
	l.setPassword("ldap", "old")
	MustLogin(t, l.Transaction(), "database", "shop").Asks(t, "SELECT current_user", "shop")
}

func TestMonitorBacksOffFromAWrongPassword(t *testing.T) {
	t.Parallel()
	l := newLockout(t, Front{Shard: []string{`monitor_user = "shop"`}})
	l.setPassword("ldap", "new")
	began := time.Now()
	l.Pooler = StartPooler(t, l.Settings)
	Await(t, "three tries", func() bool { return l.failures() >= 3 })
	NotBefore(t, "the third try", began, 10*time.Second)
	l.Notes(l.Node.Addr(), "monitor=rejected", "note=backs off")
	l.Logs(`"level":"warn"`, "backs off")

	l.setPassword("ldap", "old")
	l.Command("RELOAD")
	l.Elects(l.Node, "healthy")
}

// A password that one rule of pg_hba.conf refuses can be right for another.
func TestMonitorBorrowsAPasswordOfAnotherMethod(t *testing.T) {
	t.Parallel()
	l := newLockout(t, Front{Shard: []string{`monitor_user = "shop"`, `monitor_dbname = "template1"`}})
	l.SQL("ALTER ROLE shop PASSWORD NULL")
	l.rules("host template1 shop all scram-sha-256\nhost all shop all " + l.byLDAP("old"))
	l.Pooler = StartPooler(t, l.Settings)
	MustLogin(t, l.Transaction(), "user", "shop").Does(t, "SELECT 1")
	l.Notes(l.Node.Addr(), "monitor=up")
}

// Two databases can ask two directories about the same user.
func TestOneDatabaseRefusesWhatAnotherTakes(t *testing.T) {
	t.Parallel()
	for name, password := range map[string]string{"one password": `"old"`, "rotation": `["new", "old"]`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const section = "[databases.%s]\nshard = \"main\"\nuser = \"shop\"\npassword = %s\n"
			l := newLockout(t, Front{Shard: otherMonitor, Lines: []string{`server_login_retry = "100ms"`, `server_lifetime = "0s"`},
				Sections: fmt.Sprintf(section+section, "template1", password, "postgres", password)})
			l.rules("host template1 shop all " + l.byLDAP("other") + "\nhost all shop all " + l.byLDAP("old"))
			l.Pooler = StartPooler(t, l.Settings)
			refusing, taking := l.Transaction(), l.Transaction()
			refusing.Database, taking.Database = "template1", "postgres"
			var refused sync.WaitGroup
			t.Cleanup(refused.Wait)
			refused.Go(func() {
				for t.Context().Err() == nil {
					whoIs(t.Context(), refusing, "shop", "old")
				}
			})
			Await(t, "a refusal", func() bool { return l.failures() > 0 })
			for range 30 {
				_, err := whoIs(t.Context(), taking, "shop", "old")
				Must(t, err)
			}
		})
	}
}

// A monitor without a password cannot answer a prompt for clear text. It needs no RELOAD when the server stops asking.
func TestMonitorRecoversWhenTheMethodIsCorrected(t *testing.T) {
	t.Parallel()
	l := newLockout(t, Front{Shard: []string{`monitor_user = "watcher"`}})
	l.SQL("CREATE ROLE watcher LOGIN")
	l.rules("host all watcher all password")
	l.Pooler = StartPooler(t, l.Settings)
	l.Notes(l.Node.Addr(), "monitor=rejected")
	l.rules("host all watcher all trust")
	l.Elects(l.Node, "healthy")
}
