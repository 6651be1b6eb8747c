package fresh

import (
	"fmt"
	"strings"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/figures"
)

// Report is what a run has found; its JSON form is fresh.json.
type Report struct {
	Rows    []*Row   `json:"scenes"`
	Figures []Figure `json:"figures"`
}

// Row is one scene with one arm.
type Row struct {
	Scene string `json:"scene"`
	Arm   string `json:"arm"`
	Reads int64  `json:"reads"`
	Ran
	Writes        int            `json:"writes"` // acknowledged
	Stale         int            `json:"stale_reads"`
	Vanished      int            `json:"reads_of_vanished_writes"`
	LostCommits   int            `json:"lost_commits"`
	OfLost        int            `json:"reads_of_lost_commits"`
	TwoPrimaries  int            `json:"reads_between_two_primaries"`
	Unaware       time.Duration  `json:"last_of_them_ns"` // after the new primary's first commit
	Errors        map[string]int `json:"errors"`
	Wrong         []string       `json:"wrong_answers"`
	Examples      []string       `json:"first_stale_reads"`
	FirstVanished []string       `json:"first_vanished_writes"`

	scene scene
}

func newRow(s scene, arm string) *Row {
	return &Row{Scene: s.name, Arm: arm, Errors: map[string]int{}, scene: s}
}

const examples = 5

// add enters a load that has ended.
func (r *Row) add(ld *load, ran Ran, survivors ledger.Found) {
	b := ld.book
	r.Ran.add(ran)
	r.Reads += ld.reads.Load()
	r.Vanished += ld.sightings.vanished
	if r.FirstVanished == nil {
		r.FirstVanished = ld.sightings.examples
	}
	r.Writes += len(b.ackedBy)
	lostCommits, wrongWrites := b.judgeWrites(survivors)
	r.LostCommits += lostCommits
	r.Wrong = append(r.Wrong, wrongWrites[:min(len(wrongWrites), examples)]...)
	for _, c := range ld.clients {
		r.Wrong = append(r.Wrong, c.wrong[:min(len(c.wrong), examples)]...)
		for code, n := range c.errors {
			r.Errors[code] += n
		}
	}
	for _, m := range b.misses {
		switch b.judge(m, survivors) {
		case lost:
			r.OfLost++
		case twoPrimaries:
			r.TwoPrimaries, r.Unaware = r.TwoPrimaries+1, max(r.Unaware, m.began.Sub(b.promoted.first))
		case stale:
			if r.Stale++; len(r.Examples) < examples {
				r.Examples = append(r.Examples, fmt.Sprintf("at %s, through %s, in %s: counter %d was %d, and port %d had acknowledged %d",
					m.began.UTC().Format("15:04:05.000000"), ld.members[m.member].Name, m.ended.Sub(m.began), m.id, m.saw, b.ackedBy[write{m.id, m.want}], m.want))
			}
		}
	}
}

const columns = "%-12s %-8s %8v %8v %8v %12v %8v %13v %14v %14v  %s"

var heading = fmt.Sprintf(columns, "scene", "reads =", "reads", "stale", "vanished", "on standbys", "writes", "lost commits", "reads of them", "two primaries", "errors")

// String is a line below the heading.
func (r *Row) String() string {
	return strings.TrimSpace(fmt.Sprintf(columns, r.Scene, r.Arm, r.Reads, r.Stale, r.Vanished, fmt.Sprintf("%.1f %%", r.share()), r.Writes, r.LostCommits, r.OfLost, r.TwoPrimaries,
		figures.Ranking(r.Errors, "%s ×%d")))
}

// total sums up the scenes, without the control.
func (r *Report) total() string {
	var all, underSynchronous Row
	for _, row := range r.Rows {
		if row.scene.synchronous {
			underSynchronous.Reads += row.Reads
			underSynchronous.Vanished += row.Vanished
		}
		if row.Arm != armLagging {
			all.Ran.add(row.Ran)
			all.Reads, all.Stale, all.LostCommits = all.Reads+row.Reads, all.Stale+row.Stale, all.LostCommits+row.LostCommits
			all.OfLost, all.TwoPrimaries, all.Unaware = all.OfLost+row.OfLost, all.TwoPrimaries+row.TwoPrimaries, max(all.Unaware, row.Unaware)
		}
	}
	text := fmt.Sprintf("\n%d stale of %d reads. The servers count %d on standbys and %d on a primary.", all.Stale, all.Reads, all.OnStandbys, all.OnPrimary)
	if underSynchronous.Reads > 0 {
		text += fmt.Sprintf("\nUnder synchronous replication a write that a client had seen was missed %d times in %d reads.", underSynchronous.Vanished, underSynchronous.Reads)
	}
	if all.LostCommits > 0 {
		text += fmt.Sprintf("\nFailovers lost %d acknowledged commits, and %d reads missed those.", all.LostCommits, all.OfLost)
	}
	if all.TwoPrimaries > 0 {
		text += fmt.Sprintf("\nWhile two primaries lived, %d reads missed commits of the new one before their member knew of it; the last began %s after its first commit.",
			all.TwoPrimaries, all.Unaware.Round(time.Millisecond))
	}
	return text
}

// Problems are the reasons why the run has failed.
func (r *Report) Problems() (p figures.Problems) {
	for _, row := range r.Rows {
		s, name := row.scene, row.Scene+", "+row.Arm
		if row.Arm == armLagging {
			p.If(s.lags && row.Stale == 0, "%s: the control had no stale read, so this scene proves nothing", name)
		} else {
			p.If(row.Stale > 0, "%s: %d stale reads; %s", name, row.Stale, strings.Join(row.Examples, "; "))
		}
		p.If(row.Arm == armFresh && s.serves && row.OnStandbys == 0, "%s: no read ran on a standby, so this scene proves nothing", name)
		p.If(row.Arm == armPrimary && row.OnStandbys > 0, "%s: %d reads ran on standbys", name, row.OnStandbys)
		p.If(s.synchronous && row.Vanished > 0, "%s: %d reads missed a write that a client had seen; %s", name, row.Vanished, strings.Join(row.FirstVanished, "; "))
		p.If(row.Writes == 0, "%s: no write was acknowledged", name)
		p.If(len(row.Wrong) > 0, "%s: wrong answers; %s", name, strings.Join(row.Wrong[:min(len(row.Wrong), examples)], "; "))
		if s.failover == nil {
			p.If(len(row.Errors) > 0, "%s: errors without a failover: %s", name, figures.Ranking(row.Errors, "%s ×%d"))
			p.If(row.LostCommits > 0, "%s: %d commits were lost without a failover", name, row.LostCommits)
		}
	}
	for _, f := range r.Figures {
		p.Unless(f.met(), "%s", f)
	}
	return p
}
