package statefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/rs/zerolog"

	"fencepost/actors/shard/shardstate"
	"fencepost/soak/rig/try"
)

// copyOfReleased copies a folder of testdata, and returns the path of the state file in the copy.
func copyOfReleased(t *testing.T, folder string) (path string) {
	t.Helper()
	dir := t.TempDir()
	try.Must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", folder))))
	return filepath.Join(dir, "main.state")
}

// loadWithWarnings also returns a line for each warning and error that Load has logged.
func loadWithWarnings(t *testing.T, path string) (r shardstate.Record, warnings string) {
	t.Helper()
	var log bytes.Buffer
	r = Disk{}.Load(path, zerolog.New(&log).Level(zerolog.WarnLevel))
	for line := range bytes.Lines(log.Bytes()) {
		var event struct{ Level, Message string }
		try.Must(t, json.Unmarshal(line, &event))
		warnings += fmt.Sprintf("%s: %s\n", event.Level, event.Message)
	}
	return r, warnings
}

func describe(r shardstate.Record) string {
	var b strings.Builder
	fmt.Fprintf(&b, "floor: system=%d generation=%d timeline=%d host=%s\n", r.SystemID, r.Generation, r.Floor.Timeline, r.Floor.Host)
	if p := r.Primary.Value; p != (shardstate.ElectedPrimary{}) {
		fmt.Fprintf(&b, "last primary: %s system=%d timeline=%d lsn=%d transactions=%d started=%d\n",
			p.Host, p.SystemID, p.Timeline, p.LSN, p.EndedTransactions, p.StartedMicros)
	}
	if p := r.Promotion; p != (shardstate.UnelectedPromotion{}) {
		fmt.Fprintf(&b, "hold: timeline=%d old_timeline=%d old_primary=%s cascaded_standbys=%d\n",
			p.Timeline, p.OldTimeline, p.OldPrimary, r.CascadedStandbys.Value)
	}
	for _, ban := range r.Bans.Values() {
		fmt.Fprintf(&b, "ban: %s system=%d timeline=%d withdrawn=%t: %s\n", ban.Host, ban.SystemID, ban.Timeline, ban.PromotionWithdrawn, ban.Why)
	}
	for _, f := range r.Forks.Values() {
		fmt.Fprintf(&b, "forked: %s system=%d timeline=%d lsn=%d\n", f.Host, f.SystemID, f.Timeline, f.LSN)
	}
	for _, f := range r.LostCommits {
		fmt.Fprintf(&b, "lost commits: from %s to %s system=%d timeline=%d fork=%s bytes=%d acknowledged=%t\n",
			f.OldPrimary, f.NewPrimary, f.SystemID, f.Timeline, f.ForkLSNText(), f.LostBytes, f.Acknowledged)
	}
	return b.String()
}

// The files that each release has written open whole, and saving them loses nothing. testdata/README.md describes the scenarios.
func TestFilesOfEveryRelease(t *testing.T) {
	datadriven.RunTest(t, "testdata/released.txt", func(t *testing.T, d *datadriven.TestData) string {
		path := copyOfReleased(t, d.CmdArgs[0].Key)
		r, warnings := loadWithWarnings(t, path)
		for where, savedPath := range map[string]string{"in place": path, "under a new name": lay(t, nil)} {
			again, warningsAgain := loadWithWarnings(t, save(t, savedPath, r))
			if !shardstate.Equal(again, r) || warningsAgain != "" {
				t.Errorf("%s: saved %s, the record\n%+v\nbecomes\n%+v\n%s", d.Pos, where, r, again, warningsAgain)
			}
		}

		// The other arguments name the scenario's cluster and servers.
		var replacements []string
		for _, arg := range d.CmdArgs[1:] {
			replacements = append(replacements, arg.Vals[0], arg.Key)
		}
		return strings.NewReplacer(replacements...).Replace(describe(r)) + warnings
	})
}

// After a rollback, the previous release must find the files as it would have written them, or it loses the last primary.
func TestFilesAreWrittenAsThePreviousReleaseReadsThem(t *testing.T) {
	for _, scenario := range []string{"failover", "lost-commits", "hold", "forget"} {
		released := copyOfReleased(t, "0.7.0/"+scenario)
		path := save(t, lay(t, nil), load(released))
		for _, suffix := range []string{mainSuffix, recordSuffix} {
			if want, got := textOf(t, released+suffix), textOf(t, path+suffix); got != want {
				t.Errorf("%s: the release has written\n%sand this version writes\n%s", scenario, want, got)
			}
		}
	}
}
