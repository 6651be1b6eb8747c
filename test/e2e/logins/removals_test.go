package logins

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// removal replaces the contents of a file, and thereby locks AppUser out.
type removal struct{ name, file, text string }

var removalsFromFiles = []removal{
	{"empty ident file", "ident", ""},
	{"ident file with a comment", "ident", "# nobody\n"},
	{"map gone", "ident", "other a b\n"},
	{"empty HBA file", "hba", ""},
	{"HBA file with a comment", "hba", "# nobody\n"},
	{"empty included file", "included", ""},
	{"empty list of users", "people", ""},
	{"empty list of databases", "places", "# none\n"},
	{"last user", "users", "; nobody\n"},
}

func writeAccess(t *testing.T, write func(name, text string)) {
	t.Helper()
	write("people", AppUser)
	write("places", "app")
	write("ident", "m "+systemUser(t)+" "+AppUser)
	write("included", "local @places @people peer map=m")
	write("hba", "include included")
	write("users", fmt.Sprintf("%q %q\n", AppUser, AppPassword))
}

// expectLockout reloads twice after a removal, because the state that it leaves must not stop a later reload either.
func expectLockout(t *testing.T, socket Place, remove func()) {
	t.Helper()
	reloadAsOwner(t, socket)
	Same(t, "admitted before", admits(t, socket, AppUser, AppPassword), true)
	remove()
	for range 2 {
		reloadAsOwner(t, socket)
		Same(t, "admitted after", admits(t, socket, AppUser, AppPassword), false)
	}
}

func TestRemovalsReloadWithINI(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), rulesINI+"admin_users = "+AppUser+"\n")
	writeAccess(t, b.File)
	b.Start(nil)
	for _, r := range removalsFromFiles {
		t.Run(r.name, func(t *testing.T) {
			writeAccess(t, b.File)
			expectLockout(t, onSocket(b.Dir, b.Place), func() { b.File(r.file, r.text) })
		})
	}
}

// removalLab is a Fencepost with a monitored shard, and only the users and databases that a test gives it.
type removalLab struct {
	*Lab
	socket Place
	app    string // the section of the database
}

func newRemovalLab(t *testing.T) removalLab {
	t.Helper()
	dir, err := os.MkdirTemp(WorkDir, "s")
	Must(t, err)
	l := NewLab(t, "15", fmt.Sprintf("unix_socket_dir = %q", dir))
	l.Pooler.Tolerate("reload failed") // The process may notice an emptied password file before RELOAD.
	return removalLab{l, onSocket(dir, l.Mode("app")), fmt.Sprintf("[databases.app]\nshard = 'main'\ndbname = %q\n", l.DB)}
}

func (l removalLab) write(name, text string) { writeFile(l.Lab, name, text) }

// configure writes the settings. text has lines of [fencepost] and more sections, and shard has lines of [shards.main].
func (l removalLab) configure(text, shard string) {
	l.Pooler.Edit(l.T, func(string) string {
		return fmt.Sprintf("[fencepost]\nadmin_users = [%q]\n%s[shards.main]\nhosts = [%q]\n%s", AppUser, text, l.Node.Addr(), shard)
	})
}

func TestRemovalsReloadWithTOML(t *testing.T) {
	t.Parallel()
	l := newRemovalLab(t)
	l.configure("auth_type = 'hba'\nauth_hba_file = 'hba'\nauth_ident_file = 'ident'\nauth_file = 'users'\n"+l.app, "")
	for _, r := range removalsFromFiles {
		t.Run(r.name, func(t *testing.T) {
			writeAccess(t, l.write)
			expectLockout(t, l.socket, func() { l.write(r.file, r.text) })
		})
	}
	l.write("secret", AppPassword)
	section := "[users." + AppUser + "]\npassword = 'file:secret'\n"
	asker := "[users.postgres]\npassword = 'x'\n"
	lookups := strings.Replace(l.app, ".app]", ".lookups]", 1)
	for _, c := range []struct{ name, settings, removed string }{
		{"last section of a user", l.app + section, section},
		{"password", l.app + section, "file:secret"},
		{"last database", l.app + section, l.app},
		{"database of auth_dbname", "auth_user = 'postgres'\nauth_dbname = 'lookups'\n" + l.app + lookups + asker, lookups},
		{"auth_user", "auth_user = 'postgres'\n" + l.app + "auth_dbname = 'app'\n" + asker, "auth_user = 'postgres'\n"},
		{"section of auth_user", "auth_user = '" + AppUser + "'\n" + l.app + section, section},
	} {
		t.Run(c.name, func(t *testing.T) {
			l.configure(c.settings, "")
			expectLockout(t, l.socket, func() { l.configure(strings.Replace(c.settings, c.removed, "", 1), "") })
		})
	}
	t.Run("empty password file", func(t *testing.T) {
		l.configure(l.app+section, "")
		expectLockout(t, l.socket, func() { l.write("secret", "\n") })
	})
}

// The removal is applied by the command that systemd runs. The other users can still write after the monitor has had to log in again.
func TestMonitorOutlivesItsUser(t *testing.T) {
	t.Parallel()
	for name, shard := range map[string]string{"implied": "", "named": "monitor_user = 'NAME'\n"} {
		t.Run(name, func(t *testing.T) {
			l := newRemovalLab(t)
			leaves, stays := newAccount(l.Lab, SCRAMUsers, "first"), newAccount(l.Lab, SCRAMUsers, "second")
			shard = strings.ReplaceAll(shard, "NAME", leaves.name)
			remaining := l.app + fmt.Sprintf("[users.%s]\npassword = %q\n", stays.name, stays.stored())
			l.configure(remaining+fmt.Sprintf("[users.%s]\npassword = %q\n", leaves.name, leaves.password), shard)
			reloadAsOwner(t, l.socket)
			Same(t, "before", leaves.at(l.socket, leaves.password), leaves.name)
			l.configure(remaining, shard)
			program, err := Program()
			Must(t, err)
			out, err := exec.Command(program, "reload", "-c", l.Pooler.File, strconv.Itoa(l.Pooler.Process().PID())).CombinedOutput()
			Must(t, err, string(out))
			leaves.soon("removed", l.socket, wrong(leaves.name))
			reloadAsOwner(t, l.socket)
			monitors := " FROM pg_stat_activity WHERE datname = 'postgres' AND usename = '" + leaves.name + "'"
			ended := l.Value("SELECT now()::text")
			l.SQL("SELECT pg_terminate_backend(pid)" + monitors)
			Await(t, "the monitor logs in again", func() bool {
				return l.Value("SELECT count(*)::text"+monitors+" AND backend_start > '"+ended+"'") != "0"
			})
			stays.soon("another user", l.socket, stays.name)
		})
	}
}
