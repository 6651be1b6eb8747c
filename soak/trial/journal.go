package trial

import (
	"fmt"
	"sync"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/trial/report"
)

// journal is what the clients saw. It grows by a few bytes a second, and not with the number of requests.
type journal struct {
	began   time.Time
	members []*member

	mu          sync.Mutex // guards all below; nothing is printed or sent while it is held
	length      time.Duration
	all         service
	each        []service // by member
	seconds     []report.Second
	latencies   map[report.Kind]*report.Histogram
	errors      map[string]*report.Error
	checks      map[report.Promise]int
	findings    report.Findings
	lateCancels int // cancels that may have been a time limit's
	shown       struct {
		at     time.Duration
		writes int
	}
	writes int // acknowledged
}

func newJournal(members []*member) *journal {
	return &journal{began: time.Now(), members: members, each: make([]service, len(members)), errors: map[string]*report.Error{}, checks: map[report.Promise]int{},
		latencies: map[report.Kind]*report.Histogram{report.Write: {}, report.Read: {}, report.Login: {}}}
}

func (j *journal) now() time.Duration { return time.Since(j.began) }

func (j *journal) second(at time.Duration) *report.Second {
	for len(j.seconds) <= int(at/time.Second) {
		j.seconds = append(j.seconds, report.Second{})
	}
	return &j.seconds[at/time.Second]
}

// begin is followed by served or failed.
func (j *journal) begin(m *member, kind report.Kind) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now()
	j.all.begin(now, kind)
	j.each[m.index].begin(now, kind)
	return now
}

func (j *journal) served(m *member, kind report.Kind, began time.Duration, server string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now()
	j.all.served(now, kind, server)
	j.each[m.index].served(now, kind, server)
	if h := j.latencies[kind]; h != nil {
		h.Add(now - began)
	}
	if s := j.second(now); kind == report.Write {
		j.writes++
		s.Writes++
		s.Slowest = max(s.Slowest, figures.Milliseconds(now-began))
	}
}

func (j *journal) failed(m *member, began time.Duration, code, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.all.failed(began, code)
	j.each[m.index].failed(began, code)
	j.second(j.now()).Errors++
	if j.errors[code] == nil {
		j.errors[code] = &report.Error{Code: code, First: text}
	}
	j.errors[code].Count++
}

// checked counts one chance for a promise to be seen broken.
func (j *journal) checked(p report.Promise) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.checks[p]++
}

// count adds one to a field of the journal.
func (j *journal) count(n *int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	*n++
}

func (j *journal) broke(f report.Finding) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.findings.Add(f)
}

// end closes the pauses that are still open.
func (j *journal) end() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.length = j.now()
	j.second(j.length)
	j.all.close(j.length, false)
	for i := range j.each {
		j.each[i].close(j.length, false)
	}
}

// progress is a line about the time since the last one.
func (j *journal) progress() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now()
	line := fmt.Sprintf("%7s  %d writes, %.0f/s", now.Round(time.Second), j.writes, float64(j.writes-j.shown.writes)/(now-j.shown.at).Seconds())
	j.shown.at, j.shown.writes = now, j.writes
	if len(j.errors) > 0 {
		line += "; errors: " + figures.Ranking(j.errorCounts(), "%s ×%d")
	}
	for i, s := range j.each {
		if s.waiting && now-s.open.At >= time.Second {
			line += fmt.Sprintf("; %s waits for %s", j.members[i].name, report.Length(now-s.open.At))
		}
	}
	if n := figures.Total(j.findings.Counts); n > 0 {
		line += fmt.Sprintf("; A PROMISE IS BROKEN (×%d)", n)
	}
	return line
}

func (j *journal) errorCounts() map[string]int {
	counts := map[string]int{}
	for code, e := range j.errors {
		counts[code] = e.Count
	}
	return counts
}

// report is all that is known before the ledger is read. The clients have ended.
func (j *journal) report(r *run) *report.Report {
	rep := &report.Report{Version: r.Version, Began: j.began, Length: j.length, Clients: r.Clients, Rate: r.Rate, Schema: r.schema.name,
		Pauses: pausesOf(&j.all, j.each, j.members), Seconds: j.seconds, Checks: j.checks, Findings: j.findings}
	rep.Writes.Refused, rep.Writes.Unknown, rep.Writes.Acknowledged = r.book.Count()
	for _, code := range figures.Ranked(j.errorCounts()) {
		rep.Errors = append(rep.Errors, *j.errors[code])
	}
	for _, kind := range []report.Kind{report.Write, report.Read, report.Login} {
		rep.Latencies = append(rep.Latencies, j.latencies[kind].Summary(kind))
	}
	for _, c := range r.clients {
		rep.Doubts = append(rep.Doubts, c.doubts...)
		rep.Writes.RolledBack += c.rolledBack
	}
	for _, m := range j.members {
		rep.Members = append(rep.Members, m.name)
		if m.noBlocks {
			rep.Note("%s refuses transaction blocks; its clients sent none.", m.name)
		}
		if m.hasty {
			rep.Note("%s ends statements within %s, so cancels were not judged there.", m.name, youngRequest)
		}
	}
	if j.lateCancels > 0 {
		rep.Note("Requests that were cancelled when a time limit may have been over, and so do not count as hit by another client's cancel: %d.", j.lateCancels)
	}
	return rep
}
