//go:build pam

package logins

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// faillock is a server that checks the user daemon by PAM, with a service and a tally of its own. pam_faillock ignores a name that the
// system does not know. Fencepost has the password "old".
type faillock struct {
	*lockout
	dir string
}

// faillockService does not reset the tally after a success, so that the tally shows every failure.
const faillockService = `auth requisite pam_faillock.so preauth silent dir=%[1]s deny=3
auth sufficient %[2]s passdb=%[1]s/passwords
auth [default=die] pam_faillock.so authfail silent dir=%[1]s deny=3
account required pam_permit.so
`

func newFaillock(t *testing.T, f Front, password string) *faillock {
	t.Parallel()
	f.Sections += "[users.daemon]\npassword = \"old\"\n"
	l := &faillock{lockout: newLockout(t, f)}
	l.dir = l.Node.DataDir
	services := filepath.Join(l.dir, "services")
	Must(t, os.Mkdir(services, 0o755))
	Must(t, os.WriteFile(filepath.Join(services, "postgresql"), fmt.Appendf(nil, faillockService, l.dir, matrixModule(t)), 0o644))
	l.accept(password)
	l.SQL("CREATE ROLE daemon LOGIN PASSWORD 'old'", "CREATE DATABASE tenant")
	l.rules("host all daemon all pam")
	l.Node.Env = []string{"LD_PRELOAD=libpam_wrapper.so", "PAM_WRAPPER=1", "PAM_WRAPPER_SERVICE_DIR=" + services}
	Must(t, l.Node.Restart(t.Context()))
	return l
}

func (l *faillock) accept(password string) {
	Must(l.t, os.WriteFile(filepath.Join(l.dir, "passwords"), []byte("daemon:"+password+":postgresql\n"), 0o644))
}

func (l *faillock) tally() int {
	const recordBytes = 64
	records, _ := os.ReadFile(filepath.Join(l.dir, "daemon")) // The first failure creates it.
	return len(records) / recordBytes
}

func (l *faillock) tallyStopsAt(most int) {
	l.t.Helper()
	Await(l.t, "a failed login", func() bool { return l.tally() > 0 })
	if !poll.Stays(4*time.Second, func() bool { return l.tally() <= most }) {
		l.t.Fatalf("pam_faillock has counted %d failures, want at most %d", l.tally(), most)
	}
}

var daemonMonitor = []string{`monitor_user = "daemon"`}

const spareTenant = "[databases.tenant]\nshard = \"main\"\nuser = \"daemon\"\nmin_pool_size = 4\n"

func pamCountsNoConnectionProbe(t *testing.T) {
	l := newFaillock(t, Front{Shard: daemonMonitor}, "old")
	l.Pooler = StartPooler(t, l.Settings)
	l.Elects(l.Node, "healthy")
	l.accept("new") // A probe that logs in would now count too.
	Await(t, "a probe", func() bool {
		l.Writes(l.Node) // An idle shard is probed less often.
		return l.tally() > 0 || strings.Contains(l.Node.Log(), "fencepost_probe")
	})
	Must(t, l.Node.Stop(t.Context(), pgcluster.Smart))
	Same(t, "failures", l.tally(), 0)
}

func pamCountsOneSpareConnection(t *testing.T) {
	t.Parallel()
	for name, password := range map[string]string{"wrong password": "old", "only a hash": "md5" + strings.Repeat("0", 32)} {
		t.Run(name, func(t *testing.T) {
			sections := fmt.Sprintf("%spassword = %q\n", spareTenant, password)
			l := newFaillock(t, Front{Shard: otherMonitor, Lines: []string{`server_login_retry = "100ms"`}, Sections: sections}, "new")
			l.Pooler = StartPooler(t, l.Settings)
			l.tallyStopsAt(1)
			if password == "old" {
				l.accept("old")
				MustLogin(t, l.Transaction(), "database", "tenant").Asks(t, "SELECT current_user", "daemon")
			}
		})
	}
}

func pamCountsOnlyTheTriesOfAMonitor(t *testing.T) {
	l := newFaillock(t, Front{Shard: daemonMonitor}, "new")
	l.Pooler = StartPooler(t, l.Settings)
	l.tallyStopsAt(2)
	l.accept("old")
	l.Notes(l.Node.Addr(), "monitor=rejected", "note=backs off")

	Must(t, l.Node.Stop(t.Context(), pgcluster.Fast))
	Await(t, "the monitor sees the stop", func() bool { return l.Replication(l.Node.Addr())["monitor"] != "rejected" })
	Must(t, l.Node.Start(t.Context()))
	l.Elects(l.Node, "healthy")
}

func pamLeavesTheMonitorAnotherDatabase(t *testing.T) {
	l := newFaillock(t, Front{Shard: daemonMonitor, Sections: spareTenant}, "new")
	l.rules("host tenant daemon all scram-sha-256\nhost all daemon all pam")
	l.Pooler = StartPooler(t, l.Settings)
	MustLogin(t, l.Transaction(), "database", "tenant").Asks(t, "SELECT current_user", "daemon")
	l.Elects(l.Node, "healthy")
}
