package statefile

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/saved"
)

// Files as the programs have written them: format 1 before the first release, format 2 in it, and with all keys up to 0.4.0.
const (
	format1 = `{"system_identifier":"7588122031470263345","generation":2,"timeline":3}` + "\n"
	keysOf2 = `{"system_identifier":"7588122031470263345","generation":2,"timeline":3,"host":"10.0.0.2:5432","seen":"2020-01-02T03:04:05.678Z",` +
		`"forgotten":"2020-01-01T00:00:00Z","claims":[{"host":"10.0.0.3:5432","system_identifier":"7588122031470263345","generation":2,"timeline":4,` +
		`"seen":"2020-01-02T03:04:06Z","member":"m2","observer":"0123456789abcdef0123456789abcdef","seq":17}],"members":["10.0.1.2:7946"]`
	format2 = keysOf2 + "}\n"
	copied  = `{"host":"10.0.0.4:5432","system_identifier":"7588122031470263345","timeline":5`
	allKeys = keysOf2 + `,"forked":[` + copied + `,"position":"99","started":"11","still_writes":true}],` +
		`"unsettled_promotion":{"timeline":3,"old_timeline":2,"old_primary":"10.0.0.1:5432","lacks_commits":true,"contested":true},` +
		`"barred":[` + copied + `,"withdrawn":true,"reason":"it was withdrawn","started":"11"}],"promoted_before_forget":[` + copied + `}],` +
		`"identifier_unconfirmed":true,"missed_forget":true,"fleet_system_identifier":"9"}` + "\n"
)

var allFiles = map[string]string{
	mainSuffix: allKeys,
	primarySuffix: `{"host":"10.0.0.1:5432","system_identifier":"7588122031470263345","timeline":2,"started":"12","position":"1152921504606846977",` +
		`"transactions":"700","cascaded_standbys":2,"generation":2,"seen":"2020-01-02T03:04:05.678Z"}`,
	NoticeSuffix: `{"primary":"db:5432","addresses":["10.0.0.1:5432"],"switchover":true,"generation":4,"system_identifier":"7","posted":"2020-01-02T00:00:00Z",` +
		`"spent":true,"vacated":true,"sitting":"10.0.0.1:5432","started":"2020-01-01T00:00:00Z"}`,
	lostSuffix: `[{"system_identifier":"7","timeline":1,"position":"5","old_primary":"a","new_primary":"b","bytes":8,"since":"2020-01-01T00:00:00Z","acknowledged":true}]`,
}

var floor = role.Floor{SystemID: 7588122031470263345, Generation: 2, Timeline: 3}

func lay(t *testing.T, texts map[string]string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "state")
	for suffix, text := range texts {
		try.Must(t, os.WriteFile(path+suffix, []byte(text), 0o600))
	}
	return path
}

func load(path string) shardstate.Record { return Disk{}.Load(path, zerolog.Nop()) }

func opened(t *testing.T, text string) shardstate.Record {
	t.Helper()
	r := load(lay(t, map[string]string{mainSuffix: text}))
	if r.FloorWithoutPeerClaims() != floor {
		t.Fatalf("floor %v of %s", r.FloorWithoutPeerClaims(), text)
	}
	return r
}

func save(t *testing.T, path string, r shardstate.Record) string {
	t.Helper()
	if _, err := (Disk{}).Save(path, r); err != nil {
		t.Error(err)
	}
	return path
}

func textOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	try.Must(t, err)
	return string(text)
}

func TestStateFilesOfOtherVersions(t *testing.T) {
	opened(t, format1)
	later := strings.ReplaceAll(format2, `"generation"`, `"later":{"timeline":[9]},"generation"`)
	oddClaim := strings.Replace(format2, `"claims":[`, `"claims":[{"host":"a later kind"},`, 1)
	for _, text := range []string{later, oddClaim} {
		if r := opened(t, text); !shardstate.Equal(r, opened(t, format2)) {
			t.Errorf("%+v of %s", r, text)
		}
	}
}

// Every key of the released files goes through a record, and comes out as it was. The keys of .primary come out in .record.
func TestReleasedFilesOpenWhole(t *testing.T) {
	path := save(t, lay(t, nil), load(lay(t, allFiles)))
	for _, suffix := range []string{mainSuffix, NoticeSuffix, lostSuffix} {
		var want, got any
		try.Must(t, json.Unmarshal([]byte(allFiles[suffix]), &want))
		try.Must(t, json.Unmarshal([]byte(textOf(t, path+suffix)), &got))
		if !reflect.DeepEqual(got, want) {
			t.Errorf("state%s was\n%v\nand is\n%v", suffix, want, got)
		}
	}
	want := shardstate.ElectedPrimary{
		WritableServerID: shardstate.WritableServerID{Host: "10.0.0.1:5432", SystemID: floor.SystemID, Timeline: 2},
		CommitProgress:   shardstate.CommitProgress{LSN: 1<<60 + 1, EndedTransactions: 700, StartedMicros: 12},
	}
	if r := load(path); r.Primary.Value != want || r.CascadedStandbys.Value != 2 {
		t.Errorf("the last primary is %+v, with %d cascaded standbys", r.Primary.Value, r.CascadedStandbys.Value)
	}
}

// A newer main file may be a copy from another machine, or the work of an older version. Its writer may have had another primary.
func TestPrimaryIsForgottenBesideANewerMainFile(t *testing.T) {
	path := save(t, lay(t, nil), load(lay(t, allFiles)))
	later := strings.NewReplacer(`"seen":"2020-`, `"seen":"2021-`, `"timeline":3`, `"timeline":6`).Replace(format2)
	try.Must(t, os.WriteFile(path, []byte(later), 0o600))
	try.Must(t, os.WriteFile(path+primarySuffix, []byte(allFiles[primarySuffix]), 0o600))
	if r := load(path); r.Primary.Value != (shardstate.ElectedPrimary{}) || r.Floor.Timeline != 6 || r.Promotion.Timeline != 0 {
		t.Errorf("%+v", r)
	}
}

// The main file is replaced by one whose writer had not heard of FORGET, and still saw the rejected server.
func TestOtherMainFileUndoesNoForget(t *testing.T) {
	r := opened(t, format2)
	at := r.Floor.Seen.Add(time.Second)
	r.Bans.Put(at, shardstate.ElectionBan{WritableServerID: shardstate.WritableServerID{Host: r.Floor.Host, SystemID: r.SystemID, Timeline: 3}, PromotionWithdrawn: true})
	r = r.ApplyForget(at)
	r.Generation, r.SystemID, r.Floor = 3, floor.SystemID, shardstate.TimelineSighting{Timeline: 2, Seen: at.Add(time.Second)}
	path := save(t, lay(t, nil), r)
	try.Must(t, os.WriteFile(path, []byte(strings.Replace(format2, `"seen":"2020-`, `"seen":"2021-`, 1)), 0o600))
	if got := load(path); got.FloorWithoutPeerClaims() != r.FloorWithoutPeerClaims() || len(got.Bans.Values()) != 1 || got.Claims != nil {
		t.Errorf("the next start knows %+v", got)
	}
	if text := textOf(t, save(t, path, r)); !strings.Contains(text, `"generation":3,"timeline":2`) {
		t.Errorf("the main file is not repaired: %s", text)
	}
}

// The .record file is written first. A crash may leave the main file as it was, with or without a .primary file that matches it.
func TestCrashBetweenTwoWrites(t *testing.T) {
	for name, change := range map[string]func(r shardstate.Record) shardstate.Record{
		"the floor is seen again": func(r shardstate.Record) shardstate.Record {
			r.Floor.Seen = r.Floor.Seen.Add(time.Hour)
			return r
		},
		"a ban is lifted": func(r shardstate.Record) shardstate.Record {
			r.Bans.Replace(r.Floor.Seen.Add(time.Second), nil)
			return r
		},
		"FORGET": func(r shardstate.Record) shardstate.Record {
			r.Generation++
			return r.ApplyForget(r.Floor.Seen.Add(time.Second))
		},
	} {
		for _, unwritten := range [][]string{{mainSuffix}, {mainSuffix, primarySuffix}} {
			before := load(lay(t, allFiles))
			before.Primary.Since = before.Floor.Seen.Add(-time.Hour) // The primary has long been idle.
			path := save(t, lay(t, nil), change(before))
			want := load(path)
			for _, suffix := range unwritten {
				try.Must(t, os.WriteFile(path+suffix, []byte(allFiles[suffix]), 0o600))
			}
			if got, warnings := loadWithWarnings(t, path); describe(got) != describe(want) || warnings != "" {
				t.Errorf("%s, with the old files %q: got\n%s%swant\n%s", name, unwritten, describe(got), warnings, describe(want))
			}
		}
	}
}

// Another process saves a later sighting of the floor after each file that this process reads.
func TestLoadDuringSaves(t *testing.T) {
	r := load(lay(t, allFiles))
	path := save(t, lay(t, nil), r)
	found := readAll(path, func(file string) ([]byte, error) {
		text, err := readText(file)
		r.Floor.Seen = r.Floor.Seen.Add(time.Hour)
		save(t, path, r)
		return text, err
	})
	if got := found.decode(true); got.Primary != r.Primary || len(found.problems) > 0 {
		t.Errorf("the last primary is %+v, with the problems %v", got.Primary, found.problems)
	}
}

// Another server is elected, and the floor's last sighting stays, as when the clock was set back. The old .primary file would still match.
func TestOutdatedPrimaryFileIsNeverUsed(t *testing.T) {
	path := lay(t, allFiles)
	r := load(path)
	r.Primary.Set(r.Floor.Seen, shardstate.ElectedPrimary{WritableServerID: shardstate.WritableServerID{Host: "10.0.0.9:5432"}})
	save(t, path, r)
	try.Must(t, os.WriteFile(path+recordSuffix, []byte("damaged"), 0o600))
	got, warnings := loadWithWarnings(t, path)
	if got.Primary.Value.Host != "" || !strings.Contains(warnings, "the last primary's position is not known") {
		t.Errorf("the last primary is %+v, with the warnings\n%s", got.Primary.Value, warnings)
	}
}

// The .primary file has the only copy of the last primary until the .record file is written.
func TestFailedSaveKeepsThePrimaryFile(t *testing.T) {
	path := lay(t, allFiles)
	r := load(path)
	try.Must(t, os.Mkdir(path+recordSuffix, 0o700))
	if _, err := (Disk{}).Save(path, r); err == nil {
		t.Error("the record was written over a directory")
	}
	if got := load(path); got.Primary != r.Primary {
		t.Errorf("the last primary is %+v", got.Primary)
	}
}

func TestDamagedRecordCostsARunningProcessNothing(t *testing.T) {
	r := load(lay(t, allFiles))
	r.Floor.Seen = r.Floor.Seen.Add(time.Hour)
	path := save(t, lay(t, nil), r)
	try.Must(t, os.WriteFile(path+recordSuffix, []byte("damaged"), 0o600))
	if got := load(save(t, path, r)); !shardstate.Equal(got, r) {
		t.Errorf("the record\n%+v\nbecomes\n%+v", r, got)
	}
}

func TestDeletedFilesStayDeleted(t *testing.T) {
	path := save(t, lay(t, nil), load(lay(t, allFiles)))
	try.Must(t, os.WriteFile(path+primarySuffix, []byte(allFiles[primarySuffix]), 0o600))
	try.Must(t, os.Remove(path+NoticeSuffix))
	if r := load(path); r.WebhookNotice != nil || r.FloorWithoutPeerClaims() != floor {
		t.Errorf("without the notice: %+v", r)
	}
	try.Must(t, os.Remove(path))
	if r := load(path); r.SystemID != 0 || r.Bans != nil || r.Primary.Value.Host != "" {
		t.Errorf("without the state file: %+v", r)
	}
}

func TestOneDamagedFileCostsNoFloor(t *testing.T) {
	for _, p := range readableSpecs {
		path := save(t, lay(t, nil), load(lay(t, allFiles)))
		try.Must(t, os.WriteFile(path+p.suffix, []byte(`{"system_ident`), 0o600))
		if r := load(path); r.FloorWithoutPeerClaims() != floor || len(r.Bans.Values()) != 1 {
			t.Errorf("state%s: %+v", p.suffix, r)
		}
	}
}

// An editor that has saved the files costs nothing.
func TestStateFileAsSaved(t *testing.T) {
	want := load(lay(t, allFiles))
	path := save(t, lay(t, nil), want)
	for name, form := range saved.Forms {
		texts := map[string]string{}
		for _, p := range fileSpecs {
			texts[p.suffix] = textOf(t, form.Copy(t, path+p.suffix))
		}
		if got := load(lay(t, texts)); !shardstate.Equal(got, want) {
			t.Errorf("%s: %+v", name, got)
		}
	}

	// encoding/json writes these characters without an escape.
	const odd = "a\ufeff\ufffd"
	want.Bans.Put(time.Now(), shardstate.ElectionBan{WritableServerID: shardstate.WritableServerID{Host: odd}})
	if got := load(save(t, lay(t, nil), want)); !shardstate.Equal(got, want) {
		t.Errorf("with a ban of %q: %+v", odd, got)
	}
}

// During an upgrade, a process and its successor have the same state file.
func TestStateFileWithTwoWriters(t *testing.T) {
	path, base := lay(t, nil), opened(t, format1)
	var writers sync.WaitGroup
	for round := range 10 {
		for writer := range 2 {
			r := base
			r.Bans.Put(time.Now(), shardstate.ElectionBan{WritableServerID: shardstate.WritableServerID{Host: role.Host(fmt.Sprint(round, writer))}})
			writers.Go(func() { save(t, path, r) })
		}
		writers.Wait()
	}
	if bars := load(path).Bans; len(bars) != 20 {
		t.Errorf("%d of 20 bars are left", len(bars))
	}
}

func TestFrozenWriterHoldsNobodyUp(t *testing.T) {
	path, r := lay(t, nil), opened(t, format1)
	defer lockFile(path + ".lock")()
	synctest.Test(t, func(t *testing.T) {
		if got := load(save(t, path, r)); got.FloorWithoutPeerClaims() != floor {
			t.Errorf("%+v", got)
		}
	})
}

func TestDamagedStateFileIsKnownByItsCompanion(t *testing.T) {
	r := opened(t, format1)
	for _, suffix := range []string{recordSuffix, primarySuffix} {
		path := lay(t, map[string]string{mainSuffix: "damaged", suffix: ""})
		save(t, path, shardstate.Record{}) // A shard saves before it knows anything.
		if got := load(save(t, path, r)); got.FloorWithoutPeerClaims() != floor {
			t.Errorf("beside state%s: %+v", suffix, got)
		}
	}
}

func TestStateReplacesOnlyAStateFile(t *testing.T) {
	r := opened(t, format1)
	for text, isState := range map[string]bool{
		"":                          true,
		`{"system_identifier":"7",`: true,
		"\ufeff{\r\n  \"timeline\": 1,\r\n  \"system_identifier\": \"7\"\r\n}": true,

		"a password\n":                    false,
		"\x30\x82\xff\xfe":                false,
		"system_identifier = \"7\"\n":     false,
		`{"host": "db", "password": "p"}`: false,
	} {
		path := lay(t, map[string]string{mainSuffix: text})
		_, _ = Disk{}.Save(path, r) // A refused write must not prepare the way for its retry.
		_, err := Disk{}.Save(path, r)
		after := textOf(t, path)
		if (after != text) != isState || (err == nil) != isState {
			t.Errorf("%q became %q, with the error %v", text, after, err)
		}
	}
}
