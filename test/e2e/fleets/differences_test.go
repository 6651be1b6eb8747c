package fleets

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// withOverrides adds 700 databases, and overrides.
func withOverrides(t *testing.T, s product.Settings) {
	for n := range 700 {
		Must(t, s.Add(fmt.Sprintf("[databases.tenant%03d]\nshard = 'main'\nquery_wait_timeout = '5s'", n)))
	}
	Must(t, s.Add("[users.reports]\nquery_timeout = '1m'"))
}

// differsOnlyIn waits until a member names a difference, and expects no other.
func differsOnlyIn(t *testing.T, m *fleet.Member, differences ...string) {
	t.Helper()
	shows(t, m, differences...)
	said, err := m.Problems(t.Context())
	if Must(t, err); strings.Count(said, " there") != len(differences) {
		t.Errorf("SHOW FLEET of %s: %s", m.Name, said)
	}
}

func TestDifferencesAmongManyDatabases(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(i int, s product.Settings) {
		withOverrides(t, s)
		if i == 1 {
			Must(t, s.Add("[databases.tenant000]\ndbname = 'old'\n[databases.tenant699]\nresolve_commits = true\n[users.reports]\npool_mode = 'session'"))
			shard := s["shards"]["main"].(product.Section)
			hosts := slices.Clone(shard["hosts"].([]string))
			slices.Reverse(hosts)
			shard["hosts"] = hosts
		}
	}})
	for _, m := range l.Members {
		differsOnlyIn(t, m, "databases.tenant000.dbname", "databases.tenant699.resolve_commits", "users.reports.pool_mode")
	}
}

func TestDifferencesThatClientsNotice(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(i int, s product.Settings) {
		withSessionSettings(t, s)
		if i == 1 {
			Must(t, s.Add("[databases.session]\ndatestyle = 'ISO, MDY'\nclient_encoding = 'LATIN1'\nconnect_query = ''\npin = 'allow'"))
			Must(t, s.Add("[databases.transaction]\npin = 'refuse'\napplication_name = 'second'\n[shards.main]\nsource_ttl = '2m'"))
		}
	}})
	for _, m := range l.Members {
		differsOnlyIn(t, m, "databases.session.datestyle", "databases.session.client_encoding", "databases.session.connect_query",
			"databases.transaction.pin", "shards.main.source_ttl")
		if strings.Contains(m.Log(), "s3cret") {
			t.Errorf("%s has logged a connect_query", m.Name)
		}
	}
}

func withSessionSettings(t *testing.T, s product.Settings) {
	Must(t, s.Add("[databases.session]\ndatestyle = 'ISO, DMY'\nconnect_query = \"SET app.key = 's3cret'\"\n[shards.main]\nsource_ttl = '1m'"))
}

// The one difference shows that each side has read the other's settings. The pool sizes may differ.
func TestDifferencesBesideAReleasedMember(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Members: 2, Programs: []string{released}, Change: func(i int, s product.Settings) {
		withOverrides(t, s)
		withSessionSettings(t, s)
		Must(t, s.Add(fmt.Sprintf("[databases.tenant699]\ndbname = 'copy%d'\npool_size = %d", i, 5+i)))
	}})
	for _, m := range l.Members {
		differsOnlyIn(t, m, "databases.tenant699.dbname")
	}
}
