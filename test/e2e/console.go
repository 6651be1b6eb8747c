package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// Atoi ends the test if s is not a number.
func Atoi(t testing.TB, s string) (n int) {
	t.Helper()
	if _, err := fmt.Sscan(s, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// Mentions checks that a text contains all of the parts.
func Mentions(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, text)
		}
	}
}

var membersOfFinding = regexp.MustCompile(`^On [^:\n]+: `)

// LeadsWith waits until the plain status page begins with a text, after the names of members if it has any, and returns the page.
func LeadsWith(t *testing.T, f *product.Fencepost, headline string) (page string) {
	t.Helper()
	Await(t, "the status begins with "+headline, func() bool {
		page, _ = f.Get(t.Context(), "/")
		return strings.HasPrefix(membersOfFinding.ReplaceAllString(page, ""), headline)
	})
	RecordIncident(t, f)
	return page
}

// RecordIncident saves the process's survey in the folder that FENCEPOST_E2E_RECORD names, if that is set. See test/kit/incident.
func RecordIncident(t *testing.T, f *product.Fencepost) {
	t.Helper()
	folder := os.Getenv("FENCEPOST_E2E_RECORD")
	if folder == "" {
		return
	}
	taken, err := f.Get(t.Context(), "/debug/survey")
	Must(t, err)
	name := fmt.Sprintf("%s-%d.json", strings.ReplaceAll(t.Name(), "/", "-"), time.Now().UnixMilli())
	text := fmt.Appendf(nil, `{"Staging": %q, "Survey": %s}`, "Recorded in "+t.Name()+".", taken)
	Must(t, os.WriteFile(filepath.Join(folder, name), text, 0o600))
}

// Checkup runs check --connect, and checks its exit status and parts of what it says. The settings have a database that does not exist,
// but no user for it.
func (l *Lab) Checkup(passes bool, want ...string) string {
	l.T.Helper()
	path, err := Program()
	Must(l.T, err)
	out, err := exec.Command(path, "check", "--connect", "-c", l.Pooler.File).CombinedOutput()
	if (err == nil) != passes {
		l.T.Errorf("check --connect: %v\n%s", err, out)
	}
	if err != nil && strings.Contains(string(out), "no problems") {
		l.T.Errorf("check --connect fails, but says that there are no problems:\n%s", out)
	}
	for _, w := range want {
		if !strings.Contains(string(out), w) {
			l.T.Errorf("check --connect does not say %q:\n%s", w, out)
		}
	}
	return string(out)
}

// LastFailover describes the newest row of SHOW FAILOVERS.
func (l *Lab) LastFailover() string {
	rows := l.Rows("SHOW FAILOVERS")
	if len(rows) == 0 {
		return ""
	}
	return strings.Replace(rows[len(rows)-1]["reason"], "NULL", "", 1)
}

// Measured is the present value of a metric.
func (l *Lab) Measured(name string) int {
	m, err := l.Pooler.Metrics(l.T.Context())
	Must(l.T, err)
	return int(m.Sum("fencepost_" + name))
}

// PoolsAtRest checks the console's figures when nobody is there.
func (l *Lab) PoolsAtRest() {
	l.T.Helper()
	var last string
	err := poll.Eventually(func() (bool, error) {
		last = ""
		for _, row := range l.Rows("SHOW POOLS") {
			if row["database"] == "fencepost" || row["database"] == "pgbouncer" {
				continue
			}
			for _, column := range []string{"cl_active", "cl_waiting", "cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active", "sv_active_cancel",
				"sv_being_canceled", "sv_tested", "sv_login", "maxwait"} {
				if row[column] != "0" {
					last += fmt.Sprintf("%s of %s is %s; ", column, row["database"], row[column])
				}
			}
		}
		return last == "", nil
	})
	if err != nil {
		l.T.Errorf("SHOW POOLS at rest: %s", last)
	}
}
