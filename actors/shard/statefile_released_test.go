package shard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/trail"
	"fencepost/internal/role"
	"fencepost/soak/rig/try"
)

// Files as the programs have written them: format 1 before the first release, format 2 in it.
const (
	stateFormat1 = `{"system_identifier":"7588122031470263345","generation":2,"timeline":3}` + "\n"
	stateFormat2 = `{"system_identifier":"7588122031470263345","generation":2,"timeline":3,"host":"10.0.0.2:5432","seen":"2020-01-02T03:04:05.678Z",` +
		`"forgotten":"2020-01-01T00:00:00Z","claims":[{"host":"10.0.0.3:5432","system_identifier":"7588122031470263345","generation":2,"timeline":4,` +
		`"seen":"2020-01-02T03:04:06Z","member":"m2","observer":"0123456789abcdef0123456789abcdef","seq":17}],"members":["10.0.1.2:7946"]}` + "\n"
)

func opened(t *testing.T, text string) state {
	t.Helper()
	path := filepath.Join(t.TempDir(), "state")
	try.Must(t, os.WriteFile(path, []byte(text), 0o600))
	s, err := readState(path, "main")
	if want := (role.Floor{SystemID: 7588122031470263345, Generation: 2, Timeline: 3}); err != nil || s.floor != want {
		t.Fatalf("floor %v, %v of %s", s.floor, err, text)
	}
	return s
}

func TestStateFilesOfOtherVersions(t *testing.T) {
	opened(t, stateFormat1)
	later := strings.ReplaceAll(stateFormat2, `"generation"`, `"later":{"timeline":[9]},"generation"`)
	oddClaim := strings.Replace(stateFormat2, `"claims":[`, `"claims":[{"host":"a later kind"},`, 1)
	for _, text := range []string{stateFormat2, later, oddClaim} {
		if s := opened(t, text); s.host != "10.0.0.2:5432" || s.seen.IsZero() || s.ordered.IsZero() || len(s.members) != 1 || len(s.claims) != 1 || s.claims[0].Record.Floor.Timeline != 4 {
			t.Errorf("%+v of %s", s, text)
		}
	}
}

// The first release ignores a file with a key that it does not know, so an ordinary shard's file must stay as that release wrote it.
func TestStateFileOpensInTheRelease(t *testing.T) {
	s, path := opened(t, stateFormat2), filepath.Join(t.TempDir(), "state")
	s.learnt.Primary = election.Copy{Host: s.host, SystemID: s.floor.SystemID, Timeline: s.floor.Timeline}
	s.committed = trail.Progress{Position: 1 << 24, Ended: 700}
	try.Must(t, writeState(path, &s))
	text, err := os.ReadFile(path)
	try.Must(t, err)
	if string(text) != stateFormat2 {
		t.Errorf("the release has written\n%sand this version writes\n%s", stateFormat2, text)
	}
}

func TestStateFileKeepsWhatTheElectionRemembers(t *testing.T) {
	s, path := opened(t, stateFormat2), filepath.Join(t.TempDir(), "state")
	copied := election.Copy{Host: "10.0.0.4:5432", SystemID: s.floor.SystemID, Timeline: 5}
	s.learnt = election.Memory{
		Unsettled: election.UnsettledPromotion{Timeline: 3, Served: 2, OldPrimary: "10.0.0.1:5432", Stale: true},
		Losers:    []election.Loser{{Copy: copied, Withdrawn: true, Why: "it was withdrawn"}},
		Forgotten: []election.Copy{copied},
		FloorHost: s.host, Unconfirmed: true, MissedForget: true, FleetCluster: 9, Cascaded: 2,
		Primary: election.Copy{Host: s.host, SystemID: s.floor.SystemID, Timeline: 2},
	}
	s.committed = trail.Progress{Position: 1 << 60, Ended: 1 << 59, StartedMicros: 1 << 58}
	try.Must(t, writeState(path, &s))
	again, err := readState(path, "main")
	if err != nil || !again.learnt.Equal(s.learnt) || again.committed != s.committed {
		t.Errorf("read %+v, %v; wrote %+v", again.learnt, err, s.learnt)
	}
}

// An older version rewrites only the state file, and may have had another primary.
func TestPrimaryIsForgottenAfterAnOlderVersion(t *testing.T) {
	s, path := opened(t, stateFormat2), filepath.Join(t.TempDir(), "state")
	s.learnt.Primary = election.Copy{Host: s.host, SystemID: s.floor.SystemID, Timeline: s.floor.Timeline}
	try.Must(t, writeState(path, &s))
	later := strings.Replace(stateFormat2, `"seen":"2020-`, `"seen":"2021-`, 1)
	try.Must(t, os.WriteFile(path, []byte(later), 0o600))
	again, err := readState(path, "main")
	if err != nil || again.learnt.Primary != (election.Copy{}) {
		t.Errorf("the primary is %+v, %v", again.learnt.Primary, err)
	}
}
