package demo

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"fencepost/soak/rig/figures"
)

// kind of client.
type kind int

const (
	writer kind = iota
	reader
	bounced // writes through PgBouncer
	kinds
)

func (k kind) String() string { return [...]string{"writes", "reads", "PgBouncer's writes"}[k] }

// tally is what the clients have seen: since the last line that was printed, and since the last failover began.
type tally struct {
	mu     sync.Mutex // guards the fields
	second [kinds]seen
	event  [kinds]seen
	last   map[string]time.Time // the last success of each client
}

// seen is what the clients of one kind have seen.
type seen struct {
	took    []time.Duration
	servers map[int]int // port: transactions
	errors  map[string]int
	pause   time.Duration // longest time that a client was without a success
}

func newTally() *tally {
	t := &tally{last: map[string]time.Time{}}
	t.forget()
	for k := range kinds {
		t.second[k] = newSeen()
	}
	return t
}

func newSeen() seen { return seen{servers: map[int]int{}, errors: map[string]int{}} }

// forget begins to count anew for a failover.
func (t *tally) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range kinds {
		t.event[k] = newSeen()
	}
}

func (t *tally) done(k kind, client string, port int, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	pause := time.Duration(0)
	if last, ok := t.last[client]; ok {
		pause = now.Sub(last)
	}
	t.last[client] = now
	for _, s := range []*seen{&t.second[k], &t.event[k]} {
		s.servers[port]++
		s.pause = max(s.pause, pause)
	}
	t.second[k].took = append(t.second[k].took, now.Sub(began))
}

func (t *tally) failed(k kind, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.second[k].errors[text]++
	t.event[k].errors[text]++
}

// line is the last second in a line, with the percentage of its reads on standbys.
func (t *tally) line(share string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var parts, errors []string
	t.second[bounced] = newSeen()
	for k := range bounced {
		s := &t.second[k]
		p99 := figures.Quantile(s.took, 0.99)
		where := " on " + s.where()
		if k == reader {
			where = fmt.Sprintf(", %3s%% standby", share)
		}
		parts = append(parts, fmt.Sprintf("%3d %s%s, p99 %3d ms", len(s.took), k, where, p99.Milliseconds()))
		if len(s.errors) > 0 {
			errors = append(errors, s.failures(k))
		}
		*s = newSeen()
	}
	line := time.Now().Format("15:04:05") + " " + strings.Join(parts, "; ")
	if len(errors) > 0 {
		line += "\n         " + strings.Join(errors, ", ")
	}
	return line
}

func (s *seen) where() string {
	var list []string
	for _, port := range slices.Sorted(maps.Keys(s.servers)) {
		list = append(list, fmt.Sprint(port))
	}
	return cmp.Or(strings.Join(list, "+"), "none")
}

func (s *seen) failures(k kind) string {
	var list []string
	for _, text := range slices.Sorted(maps.Keys(s.errors)) {
		list = append(list, fmt.Sprintf("%d with %s", s.errors[text], text))
	}
	if len(list) == 0 {
		return "no " + k.String() + " failed"
	}
	return k.String() + " failed: " + strings.Join(list, ", ")
}

// report sets side by side what the kinds below last have noticed since forget.
func (t *tally) report(last kind) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	heads, pauses, counts, details := "                 ", "    longest pause", "    failures     ", ""
	for k := range last {
		s := &t.event[k]
		heads += fmt.Sprintf("%19s", [...]string{"Fencepost, writes", "Fencepost, reads", "PgBouncer, writes"}[k])
		pauses += fmt.Sprintf("%19s", s.pause.Round(time.Millisecond))
		counts += fmt.Sprintf("%19d", figures.Total(s.errors))
		details += "\n    " + s.failures(k)
	}
	return strings.Join([]string{heads, pauses, counts, details}, "\n")
}

// servedBy reports whether a transaction of the kind was done at a server since forget.
func (t *tally) servedBy(k kind, port int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.event[k].servers[port] > 0
}
