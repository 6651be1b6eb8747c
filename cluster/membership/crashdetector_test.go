package membership

import (
	"testing"
	"time"

	"fencepost/cluster/evidence"
)

func TestSearch(t *testing.T) {
	run := Entry{Boot: evidence.Boot{7}, UpdatedAt: now, LockUse: UsesLivenessLocks}
	mark := []int32{LivenessLockKey(run.Boot)}
	longAgo := now.Add(-time.Hour)
	for name, c := range map[string]struct {
		// change edits the look at the second shard's primary in that second.
		change     func(second int, look *LockScan)
		isMinority bool
		endsAfter  int // seconds; 0: never
	}{
		"no mark":             {change: func(int, *LockScan) {}, endsAfter: 4},
		"no mark, and alone":  {change: func(int, *LockScan) {}, isMinority: true, endsAfter: 4},
		"a mark on one shard": {change: func(_ int, l *LockScan) { l.LockKeys = mark }},
		"a mark now and then": {change: func(second int, l *LockScan) {
			if second%3 == 0 {
				l.LockKeys = mark
			}
		}},
		"no primary":               {change: func(_ int, l *LockScan) { l.IsOfEstablishedPrimary = false }},
		"a primary that is away":   {change: func(second int, l *LockScan) { l.IsOfEstablishedPrimary = second < 2 || second >= 10 }, endsAfter: 14},
		"a silent standby":         {change: func(_ int, l *LockScan) { l.HasUnreachableHost = true }, endsAfter: 4},
		"the same in the minority": {change: func(_ int, l *LockScan) { l.HasUnreachableHost = true }, isMinority: true},
		"a silent old primary": {change: func(_ int, l *LockScan) {
			l.HasUnreachableHost, l.HasUnreachablePrimary, l.PrimaryElectedAt = true, true, now
		}},
		"one from long ago": {change: func(_ int, l *LockScan) { l.HasUnreachableHost, l.HasUnreachablePrimary = true, true }, endsAfter: 4},
	} {
		var s CrashDetector
		endsAfter := 0
		for second := 0; second < 60 && endsAfter == 0; second++ {
			at := now.Add(time.Duration(second) * time.Second)
			s.SetSilentMembers(at, []SilentMember{{Boot: run.Boot, LastHeardAt: now}}, !c.isMinority)
			s.RecordScan(LockScan{Shard: "first", At: at, IsOfEstablishedPrimary: true, PrimaryElectedAt: longAgo})
			look := LockScan{Shard: "second", At: at, IsOfEstablishedPrimary: true, PrimaryElectedAt: longAgo}
			c.change(second, &look)
			s.RecordScan(look)
			if s.IsPresumedDead(run, []string{"first", "second"}) {
				endsAfter = second
			}
		}
		if endsAfter != c.endsAfter {
			t.Errorf("%s: it ends after %d s, not %d", name, endsAfter, c.endsAfter)
		}
	}
}
