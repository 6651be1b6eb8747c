package statefile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/shardstate"
	"fencepost/soak/rig/try"
)

func inNewStateDir(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("STATE_DIRECTORY", dir)
	return dir
}

func shardOf(name, hosts string, databases ...string) Shard {
	return Shard{Name: name, Servers: strings.Fields(hosts), WrittenHosts: strings.Fields(hosts), Databases: databases}
}

// claimed returns the files of a process that runs until the test ends.
func claimed(t *testing.T, listeners string, shards ...Shard) map[string]Default {
	t.Helper()
	d := ClaimDefaults(Process{Listeners: listeners, Shards: shards})
	try.Must(t, d.Problem)
	t.Cleanup(d.Release)
	return d.ByShard
}

var someDay = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func seenOn(cluster uint64, timeline uint32, hour time.Duration) shardstate.Record {
	return shardstate.Record{SystemID: cluster, Floor: shardstate.TimelineSighting{Timeline: timeline, Seen: someDay.Add(hour * time.Hour)}}
}

func afterForget(r shardstate.Record, hour time.Duration) shardstate.Record {
	r.Generation = 1
	r.ForgetAt = someDay.Add(hour * time.Hour)
	return r
}

func TestDefaultFileFollowsItsShard(t *testing.T) {
	inNewStateDir(t)
	first := claimed(t, ":1", shardOf("main", "a b", "app"))["main"].Path
	for _, c := range []struct {
		change string
		shard  Shard
		isSame bool
	}{
		{"a host is added", shardOf("main", "a b c", "app"), true},
		{"the first hosts are removed", shardOf("main", "c", "app"), true},
		{"the shard is renamed", shardOf("c_d", "c d", "app"), true},
		{"the database is renamed", shardOf("c_d", "c d", "shop"), true},
		{"the first hosts return for another cluster", shardOf("main", "a b", "app"), false},
		{"only the hosts are in common", shardOf("other", "c d", "other"), false},
	} {
		if path := claimed(t, ":1", c.shard)[c.shard.Name].Path; (path == first) != c.isSame {
			t.Errorf("%s: the file is %s, and the first one %s", c.change, path, first)
		}
	}
}

func TestShardsOfOneProcessHaveTheirOwnFiles(t *testing.T) {
	inNewStateDir(t)
	first := claimed(t, ":1", shardOf("main", "a b", "app", "shop"))["main"].Path
	try.Get(Disk{}.Save(first, seenOn(7, 2, 0)))
	split := claimed(t, ":1", shardOf("apart", "a b", "shop"), shardOf("main", "a b", "app"))
	if split["main"].Path != first || split["apart"].Path == first || split["apart"].Inherited.Floor.Timeline != 2 {
		t.Errorf("after a split of %s: %+v", first, split)
	}
}

func TestUnrelatedProcessesHaveTheirOwnFiles(t *testing.T) {
	inNewStateDir(t)
	main := shardOf("main", "a b", "app")
	first := ClaimDefaults(Process{Listeners: ":1", Shards: []Shard{main}})
	path := first.ByShard["main"].Path
	if claimed(t, ":2", main)["main"].Path == path {
		t.Error("a process on another port writes the same file")
	}

	try.Must(t, writeOwner(path, owner{Listeners: ":1", Machine: "another container", Shard: main}))
	beside := ClaimDefaults(Process{Listeners: ":1", Shards: []Shard{main}})
	if beside.ByShard["main"].Path == path {
		t.Error("two running containers write the same file")
	}
	try.Must(t, os.Remove(beside.ByShard["main"].Path+ownerSuffix))
	beside.Release()
	first.Release()
	if claimed(t, ":1", main)["main"].Path != path {
		t.Error("a new container does not continue the file of the one that it replaces")
	}
}

func TestWhatAShardTakesFromAnotherProcess(t *testing.T) {
	for name, c := range map[string]struct {
		own, other shardstate.Record
		otherHosts string
		want       uint32 // the inherited timeline
	}{
		"it has no record":           {other: seenOn(7, 2, 1), otherHosts: "b c", want: 2},
		"a FORGET is not passed on":  {other: afterForget(seenOn(7, 2, 2), 1), otherHosts: "b", want: 2},
		"a clone on other hosts":     {other: seenOn(7, 2, 1), otherHosts: "c d"},
		"it has missed a failover":   {own: seenOn(7, 1, 0), other: seenOn(7, 2, 1), otherHosts: "b", want: 2},
		"the other file is outdated": {own: seenOn(7, 1, 2), other: seenOn(7, 2, 1), otherHosts: "b"},
		"it has run FORGET":          {own: afterForget(seenOn(7, 1, 2), 1), other: seenOn(7, 2, 3), otherHosts: "b"},
		"the other has run FORGET":   {own: seenOn(7, 2, 0), other: afterForget(seenOn(7, 1, 2), 1), otherHosts: "b"},
		"another cluster":            {own: seenOn(7, 1, 0), other: seenOn(8, 2, 1), otherHosts: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			inNewStateDir(t)
			main := shardOf("main", "a b")
			try.Get(Disk{}.Save(claimed(t, ":1", main)["main"].Path, c.own))
			try.Get(Disk{}.Save(claimed(t, ":2", shardOf("main", c.otherHosts))["main"].Path, c.other))
			got := claimed(t, ":1", main)["main"].Inherited
			if got.Floor.Timeline != c.want || got.Generation != 0 || !got.ForgetAt.IsZero() {
				t.Errorf("inherited %+v, want timeline %d", got, c.want)
			}
		})
	}
}

func TestFileOfAnEarlierReleaseIsFound(t *testing.T) {
	released := filepath.Join(inNewStateDir(t), "3067f1e597c14d5e.state") // Release 0.7.0 chooses this name for pg1:5432 and pg2:5432.
	try.Get(Disk{}.Save(released, seenOn(7, 2, 0)))
	if got := claimed(t, ":1", shardOf("main", "pg3:5432 pg2:5432 pg1:5432"))["main"]; got.Inherited.Floor.Timeline != 2 || got.Path == released {
		t.Errorf("a settings file with one more host: %+v", got)
	}
	url := ClaimDefaults(Process{Listeners: ":2", IsOfURL: true, Shards: []Shard{shardOf("main", "pg2:5432 pg1:5432")}})
	defer url.Release()
	if path := url.ByShard["main"].Path; path != released || (Disk{}).Load(path, zerolog.Nop()).Floor.Timeline != 2 {
		t.Errorf("the same URL writes %s, want %s", path, released)
	}
}

func TestChoiceOfTheDirectory(t *testing.T) {
	if !isMissing(ServiceDir) {
		t.Skip(ServiceDir + " exists, and would be chosen")
	}
	lasting := try.Get(os.MkdirTemp("/var/tmp", "fencepost-"))
	temporary := try.Get(os.MkdirTemp("/tmp", "fencepost-"))
	defer os.RemoveAll(lasting)
	defer os.RemoveAll(temporary)
	try.Must(t, os.Symlink(temporary, lasting+"/link"))
	const inHome = "/.local/state/fencepost"
	for _, c := range []struct {
		xdg, home, logfile, want string
		isLasting                bool
	}{
		{temporary, lasting, "", temporary + "/fencepost", true},
		{"", lasting, lasting + "/log", lasting + inHome, true},
		{"", "", lasting + "/log", lasting, true},
		{"", temporary, lasting + "/log", lasting, true},
		{"", temporary, "", temporary + inHome, false},
		{"", "", temporary + "/log", "", false},
		{"", "", lasting + "/link/log", "", false},
		{"", "", "/dev/stdout", "", false},
	} {
		t.Setenv("STATE_DIRECTORY", "")
		t.Setenv("XDG_STATE_HOME", c.xdg)
		t.Setenv("HOME", c.home)
		if got := findFolders(c.logfile); got.writable != c.want || (got.problem == nil) != c.isLasting {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
