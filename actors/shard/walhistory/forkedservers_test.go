package walhistory

import (
	"testing"
	"time"

	"fencepost/internal/role"
)

const otherWAL = "it has WAL that the primary does not have"

func TestTimelineNumberIsUsedAgain(t *testing.T) {
	for name, rehearsal := range map[string]func(w *world){
		"seen as a standby": func(w *world) { w.standby("copy", 2, 200) },
		"seen promoted":     func(w *world) { w.writable("copy", 2, 150, 2) },
		"elected and withdrawn": func(w *world) {
			w.primary("copy", 2, 150, 2)
			w.primary("a", 1, 100, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.primary("a", 1, 100, 1)
			rehearsal(w)
			w.pass(time.Second)
			w.standby("b", 1, 500)
			for flushed := uint64(600); flushed < 900; flushed += 10 {
				w.primary("b", 2, flushed, 3, recovered(500))
				w.astray(w.standby("copy", 2, 200, received(flushed), restarted), otherWAL)
			}
			// It is rebuilt, and always lags a little.
			w.standby("copy", 2, 880, restarted, restarted)
			w.primary("b", 2, 1000, 4)
			w.astray(w.standby("copy", 2, 990, restarted, restarted), "")
		})
	}
}

func TestStandbyFollowsBeforeTheElection(t *testing.T) {
	w := newWorld(t)
	w.primary("a", 1, 100, 1)
	w.standby("b", 1, 100)
	w.standby("c", 2, 150)
	w.primary("a", 1, 100, 1)
	accusation := w.ForkedHosts()[0]
	w.primary("b", 2, 150, 1, recovered(100))
	w.RecordPeerFork(accusation, w.now)
	w.astray(w.standby("c", 2, 150), "")
	if forks := w.ForkedHosts(); forks != nil {
		t.Errorf("an ordinary failover leaves %v", forks)
	}
}

func TestFalseAlarmEnds(t *testing.T) {
	w := newWorld(t)
	accusation := ForkedHost{Host: "b", SystemID: 7, DivergedWALRecord: role.DivergedWALRecord{LSN: 50, Timeline: 1, StartedMicros: time.Unix('b', 0).UnixMicro()}}
	w.RecordPeerFork(accusation, w.now)
	flushed := uint64(100)
	lagging := func() Lag {
		flushed += 100
		w.primary("a", 1, flushed, 1)
		return w.standby("b", 1, flushed-10)
	}
	w.astray(lagging(), otherWAL)
	for range 2 * catchUpsToRejoin {
		lagging()
	}
	w.RecordPeerFork(accusation, w.now)
	w.astray(lagging(), "")
}

func TestStandbyOfASlowerServerStaysForked(t *testing.T) {
	w := newWorld(t)
	w.standby("b", 1, 301)
	for step := range uint64(1000) {
		w.primary("a", 1, 100+100*step, 1)
		w.astray(w.standby("b", 1, 301+50*step), otherWAL)
	}
}

func TestForkOfAnUnlistedHostExpires(t *testing.T) {
	w := newWorld(t)
	w.RecordObservedFork(ForkedHost{Host: "b", SystemID: 7, DivergedWALRecord: role.DivergedWALRecord{LSN: 50}}, time.Time{})
	for _, want := range []int{1, 0} {
		w.primary("a", 1, 100, 1)
		w.RetainHosts(func(role.Host) bool { return false })
		if got := len(w.ForkedHosts()); got != want {
			t.Errorf("%d forks, want %d", got, want)
		}
		w.pass(unlistedForkTTL)
	}
}

func TestAnotherPrimaryOnTheTimelineAfterARestart(t *testing.T) {
	for timeline, isRival := range map[uint32]bool{2: true, 3: false} {
		w := newWorld(t)
		w.RestorePrimaryProgress(PrimaryID{Host: "a", SystemID: 7, Timeline: 2}, CommitProgress{LSN: 100}, w.now)
		w.primary("b", timeline, 100, 1)
		if fork := w.ForkOf("a", 7); fork.MayStillWrite != isRival {
			t.Errorf("beside a primary on timeline %d: %+v", timeline, fork)
		}
	}
}

func TestSwitchOfWALFilesIsNoFork(t *testing.T) {
	const fileEnd = 16 << 20
	for name, c := range map[string]struct {
		replayed, inserted uint64
		want               string
	}{
		"the primary is flushing its switch": {fileEnd, fileEnd + 40, ""},
		"only the standby has switched":      {fileEnd, 900, "with WAL that the primary"},
		"the standby is ahead within a file": {800, 900, "with WAL that the primary"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.primary("a", 2, 100, 1)
			w.standby("b", 1, c.replayed) // Without pg_monitor, it shows the timeline of its control file.
			w.primary("a", 2, 200, 1, inserted(c.inserted))
			w.astray(w.standby("b", 1, c.replayed), c.want)
			w.primary("a", 2, fileEnd, 1, inserted(fileEnd+40))
			w.astray(w.standby("b", 1, c.replayed), c.want)
		})
	}
}
