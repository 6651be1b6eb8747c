package roll

import (
	"testing"
	"time"

	"fencepost/cluster/evidence"
)

func TestSearch(t *testing.T) {
	run := Entry{Boot: evidence.Boot{7}, At: now, Marking: Marked}
	mark := []int32{MarkOf(run.Boot)}
	longAgo := now.Add(-time.Hour)
	for name, c := range map[string]struct {
		// change edits the look at the second shard's primary in that second.
		change     func(second int, look *Look)
		isMinority bool
		endsAfter  int // seconds; 0: never
	}{
		"no mark":             {change: func(int, *Look) {}, endsAfter: 4},
		"no mark, and alone":  {change: func(int, *Look) {}, isMinority: true, endsAfter: 4},
		"a mark on one shard": {change: func(_ int, l *Look) { l.Marks = mark }},
		"a mark now and then": {change: func(second int, l *Look) {
			if second%3 == 0 {
				l.Marks = mark
			}
		}},
		"no primary":               {change: func(_ int, l *Look) { l.IsOfPrimary = false }},
		"a primary that is away":   {change: func(second int, l *Look) { l.IsOfPrimary = second < 2 || second >= 10 }, endsAfter: 14},
		"a silent standby":         {change: func(_ int, l *Look) { l.HasSilentHost = true }, endsAfter: 4},
		"the same in the minority": {change: func(_ int, l *Look) { l.HasSilentHost = true }, isMinority: true},
		"a silent old primary":     {change: func(_ int, l *Look) { l.HasSilentHost, l.HasSilentPrimary, l.Elected = true, true, now }},
		"one from long ago":        {change: func(_ int, l *Look) { l.HasSilentHost, l.HasSilentPrimary = true, true }, endsAfter: 4},
	} {
		var s Search
		endsAfter := 0
		for second := 0; second < 60 && endsAfter == 0; second++ {
			at := now.Add(time.Duration(second) * time.Second)
			s.Seek(at, []Sought{{Boot: run.Boot, Heard: now}}, !c.isMinority)
			s.Note(Look{Shard: "first", At: at, IsOfPrimary: true, Elected: longAgo})
			look := Look{Shard: "second", At: at, IsOfPrimary: true, Elected: longAgo}
			c.change(second, &look)
			s.Note(look)
			if s.HasEnded(run, []string{"first", "second"}) {
				endsAfter = second
			}
		}
		if endsAfter != c.endsAfter {
			t.Errorf("%s: it ends after %d s, not %d", name, endsAfter, c.endsAfter)
		}
	}
}

func TestOlderMemberLosesNoMarking(t *testing.T) {
	r := New(now, self)
	r.Seen(now, other, "b", addr, Marked)
	r.Merge(now, Copy{Entries: []Entry{{Boot: other, At: now.Add(time.Second)}}})
	if e, _ := r.Get(other); e.Marking != Marked {
		t.Errorf("after a later contact: %+v", e)
	}
	r.Merge(now, Copy{Entries: []Entry{{Boot: other, At: now, Changes: 1}}})
	if e, _ := r.Get(other); e.Marking == Marked {
		t.Errorf("after its DISMISS: %+v", e)
	}
}
