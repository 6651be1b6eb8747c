package trial

import (
	"cmp"
	"slices"
	"time"

	"fencepost/soak/trial/report"
)

// shortestPause is the least that counts as one.
const shortestPause = 250 * time.Millisecond

// service finds the pauses of one member, or of all together: the times in which clients wanted something and no write was acknowledged.
// A gap in which nobody asked, as at a low rate, is none.
type service struct {
	busy    int  // acts under way
	waiting bool // open holds the present gap
	owed    bool // a write has begun in it or something has failed: only an acknowledged write ends it
	open    report.Pause
	server  string // that acknowledged the last write
	pauses  []report.Pause
}

func (s *service) begin(now time.Duration, kind report.Kind) {
	s.busy++
	s.wait(now)
	s.owed = s.owed || kind == report.Write
}

func (s *service) wait(now time.Duration) {
	if !s.waiting {
		s.waiting, s.open = true, report.Pause{At: now, From: s.server}
	}
}

func (s *service) served(now time.Duration, kind report.Kind, server string) {
	s.busy--
	if kind == report.Write {
		s.server, s.open.To = server, server
	} else if s.owed {
		return
	}
	s.close(now, true)
	if s.busy > 0 {
		s.wait(now)
	}
}

// failed counts an error for the pause in which its act was under way: an error may come long after the others are served again.
func (s *service) failed(began time.Duration, code string) {
	s.busy--
	p := &s.open
	if n := len(s.pauses); n > 0 && began < s.pauses[n-1].At+s.pauses[n-1].Length {
		p = &s.pauses[n-1]
	}
	if p.Errors == nil {
		p.Errors = map[string]int{}
	}
	p.Errors[code]++
	s.owed = true
}

func (s *service) close(now time.Duration, ended bool) {
	if s.open.Length, s.open.Ended = now-s.open.At, ended; s.waiting && s.open.Length >= shortestPause {
		s.pauses = append(s.pauses, s.open)
	}
	s.waiting, s.owed = false, false
}

// pausesOf lists the pauses of all members together, and those of single members that say more than these.
func pausesOf(all *service, each []service, members []*member) []report.Pause {
	// At a low rate the clients of one lost member make every gap between the others' writes look like a pause.
	common := slices.DeleteFunc(slices.Clone(all.pauses), func(p report.Pause) bool {
		return slices.ContainsFunc(each, func(s service) bool { return overlap(p, s.pauses) == 0 })
	})
	pauses := slices.Clone(common)
	for i := range each {
		for _, p := range each[i].pauses {
			if p.Length-overlap(p, common) >= shortestPause {
				p.Member = members[i].name
				pauses = append(pauses, p)
			}
		}
	}
	slices.SortStableFunc(pauses, func(a, b report.Pause) int { return cmp.Compare(a.At, b.At) })
	return pauses
}

func overlap(p report.Pause, others []report.Pause) (sum time.Duration) {
	for _, o := range others {
		sum += max(0, min(p.At+p.Length, o.At+o.Length)-max(p.At, o.At))
	}
	return sum
}
