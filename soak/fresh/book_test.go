package fresh

import (
	"strings"
	"testing"
	"time"

	"fencepost/soak/ledger"
)

func TestWhyAReadMissedACommit(t *testing.T) {
	const old, next = 1, 2 // ports
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	// The old primary acknowledged 1 and 2, and only 1 survived. 3 survived without an answer. The promotion is ordered at 100; the new
	// primary acknowledges 4 directly at 110, and 5 through member 0 at 150.
	once := ledger.Rows{Count: 1, Of: 1}
	survivors := ledger.Found{{N: 1}: once, {N: 3}: once, {N: 4}: once, {N: 5}: once}
	for _, tt := range []struct {
		name      string
		oldLives  bool
		saw, want int64
		member    int
		began     int
		is        cause
	}{
		{"before the promotion, of a commit that is lost later", false, 1, 2, 0, 50, stale},
		{"after it, of that commit", false, 1, 2, 0, 105, lost},
		{"of that one and an older one that survived", false, 0, 2, 0, 105, stale},
		{"of the new primary's, the old one dead", false, 3, 4, 0, 120, stale},
		{"of the new primary's, the old one alive", true, 2, 4, 0, 120, twoPrimaries},
		{"… and of one that both have", true, 0, 4, 0, 120, stale},
		{"… through a member that has led a write to the new one", true, 2, 4, 0, 151, stale},
		{"… through one that has not", true, 2, 4, 1, 151, twoPrimaries},
		{"… but should have by now", true, 2, 4, 1, 611, stale},
	} {
		b := newBook(1)
		for range 5 {
			b.begin(0)
		}
		b.acknowledged(write{0, 1}, old, 0, at(10))
		b.acknowledged(write{0, 2}, old, 0, at(20))
		b.promote(next, tt.oldLives)
		b.promoted.ordered = at(100)
		b.acknowledged(write{0, 4}, next, directly, at(110))
		b.acknowledged(write{0, 5}, next, 0, at(150))
		if got := b.judge(miss{saw: tt.saw, want: tt.want, member: tt.member, began: at(tt.began), ended: at(tt.began + 1)}, survivors); got != tt.is {
			t.Errorf("%s: cause %d, want %d", tt.name, got, tt.is)
		}
		if n, wrong := b.judgeWrites(survivors); n != 1 || len(wrong) > 0 {
			t.Errorf("%d lost commits and the faults %q, want 1 and none", n, wrong)
		}
	}
}

func TestADoubledWriteIsWrong(t *testing.T) {
	b := newBook(1)
	w := b.begin(0)
	b.acknowledged(w, 1, 0, time.Now())
	lostCommits, wrong := b.judgeWrites(ledger.Found{w.key(): {Count: 2, Of: 1}})
	if lostCommits != 0 || len(wrong) != 1 || !strings.Contains(wrong[0], string(ledger.Doubled)) {
		t.Errorf("%d lost commits and the faults %q, want one doubled write", lostCommits, wrong)
	}
}

func TestWhatFailsARun(t *testing.T) {
	failing := scene{failover: (*lab).crash}
	for _, tt := range []struct {
		row  Row
		want string // "": nothing
	}{
		{Row{Arm: armFresh}, ""},
		{Row{Arm: armFresh, Stale: 1}, "1 stale reads"},
		{Row{Arm: armFresh, scene: scene{serves: true}}, "no read ran on a standby"},
		{Row{Arm: armPrimary, Ran: Ran{OnStandbys: 1}}, "ran on standbys"},
		{Row{Arm: armLagging, scene: scene{lags: true}}, "the control had no stale read"},
		{Row{Arm: armLagging, scene: scene{lags: true}, Stale: 1}, ""},
		{Row{Arm: armFresh, Errors: map[string]int{"read 40001": 1}}, "errors without a failover"},
		{Row{Arm: armFresh, LostCommits: 1}, "lost without a failover"},
		{Row{Arm: armFresh, scene: failing, LostCommits: 1, OfLost: 1, Errors: map[string]int{"write 08007": 1}}, ""},
		{Row{Arm: armFresh, scene: failing, Wrong: []string{"x"}}, "wrong answers"},
	} {
		tt.row.Writes = 1
		got := strings.Join((&Report{Rows: []*Row{&tt.row}}).Problems(), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %q, want %q", tt.row, got, tt.want)
		}
	}
}
