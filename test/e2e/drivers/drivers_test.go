package drivers

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// extent is how much of its script a driver is to run.
type extent struct {
	full    bool // all of it, not only what every version runs
	session bool // with what lasts for a session, too
}

// A driver runs its script at a place as AppUser and writes down everything that came back.
type driver struct {
	name string
	run  func(t *testing.T, at Place, e extent) string
}

var drivers = []driver{{"psql", runPsql}, {"pgbench", runPgbench}, {"pgx", runPgx}, {"psycopg", runPsycopg}}

// Through Fencepost every driver gets what it gets from the server itself: in session mode all of it, in transaction mode
// what needs no session.
func TestDrivers(t *testing.T) {
	t.Parallel()
	for _, version := range pgcluster.Versions() {
		whole := version == "14" || version == "18" || EveryVersion
		for _, d := range drivers {
			t.Run(d.name+" on PostgreSQL "+version, func(t *testing.T) {
				t.Parallel()
				compare(t, NewLab(t, version, `auth_type = "scram-sha-256"`), d, whole)
			})
		}
	}
}

func compare(t *testing.T, l *Lab, d driver, whole bool) {
	want := ""
	for _, mode := range []string{"session", "transaction"} {
		e := extent{full: whole, session: whole && mode == "session"}
		if want == "" || whole && d.name != "pgbench" { // else both modes run the same script
			want = d.run(t, l.Direct(), e)
		}
		if t.Failed() {
			return
		}
		got := d.run(t, l.Mode(mode), e)
		if len(want) < 300 {
			t.Errorf("the transcript is short:\n%s", want)
		}
		if got != want {
			t.Errorf("in %s mode:\n%s", mode, Difference(want, got))
		}
		l.AtRest()
	}
}
