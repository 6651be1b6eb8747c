package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
)

// The most rows of a table in the text, and on the page.
const textRows, pageRows = 100, 1000

// table is a part of the report, for the text and for the page.
type table struct {
	Title string
	figures.Table
}

func newTable(title string, head ...string) table {
	return table{Title: title, Table: figures.Table{Head: head}}
}

// Length is a time for people.
func Length(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%.0f ms", figures.Milliseconds(d))
	}
	return fmt.Sprintf("%.2f s", d.Seconds())
}

// clock is the time of day, by which the servers' logs are searched.
func (r *Report) clock(at time.Duration) string { return r.Began.Add(at).Format("15:04:05.000") }

func (r *Report) summary() string {
	w := r.Writes
	text := fmt.Sprintf("%d clients for %s from %s, at %s. Writes: %d acknowledged, %d refused, %d of unknown outcome; the soak rolled back %d more on purpose.",
		r.Clients, r.Length.Round(time.Second), r.Began.Format("2006-01-02 15:04:05 MST"), strings.Join(r.Members, ", "),
		w.Acknowledged, w.Refused-w.RolledBack, w.Unknown, w.RolledBack)
	for _, p := range r.longestPauses(1) {
		text += fmt.Sprintf(" The longest pause lasted %s, from %s at %s.", Length(p.Length), r.clock(p.At), cmp.Or(p.Member, "all members"))
	}
	return text
}

// longestPauses returns so many of them at most, in the order of time.
func (r *Report) longestPauses(most int) []Pause {
	pauses := slices.Clone(r.Pauses)
	slices.SortStableFunc(pauses, func(a, b Pause) int { return cmp.Compare(b.Length, a.Length) })
	pauses = pauses[:min(len(pauses), most)]
	slices.SortStableFunc(pauses, func(a, b Pause) int { return cmp.Compare(a.At, b.At) })
	return pauses
}

func (r *Report) tables(mostPauses int) []table {
	pauses := newTable("Pauses", "at", "length", "member", "server", "errors")
	if len(r.Pauses) > mostPauses {
		pauses.Title += fmt.Sprintf(" (the %d longest of %d; the JSON has all)", mostPauses, len(r.Pauses))
	}
	for _, p := range r.longestPauses(mostPauses) {
		length, server := Length(p.Length), cmp.Or(p.From, p.To, "-")
		if !p.Ended {
			length += ", to the end"
		} else if p.To != "" && p.To != server {
			server += " → " + p.To
		}
		pauses.Add(r.clock(p.At), length, cmp.Or(p.Member, "all"), server, cmp.Or(figures.Ranking(p.Errors, "%s ×%d"), "none"))
	}
	errors := newTable("Errors", "code", "count", "the first one")
	for _, e := range r.Errors {
		errors.Add(e.Code, e.Count, e.First)
	}
	doubts := newTable("Unknown outcomes", "at", "member", "client", "write", "code", "what became of it")
	outcomes := map[string]int{}
	for _, d := range r.Doubts {
		write := "-"
		if outcomes[d.Outcome]++; d.Write > 0 {
			write = fmt.Sprint(d.Write)
		}
		doubts.Add(r.clock(d.At), d.Member, d.Client, write, d.Code, d.Outcome)
	}
	if len(outcomes) > 0 {
		doubts.Title += " (" + figures.Ranking(outcomes, "%s ×%d") + ")"
	}
	latencies := newTable("Latencies in ms", "of", "count", "p50", "p95", "p99", "max")
	for _, l := range r.Latencies {
		ms := func(v float64) string { return fmt.Sprintf("%.2f", v) }
		latencies.Add(l.Kind, l.Count, ms(l.P50), ms(l.P95), ms(l.P99), ms(l.Max))
	}
	return []table{pauses, errors, doubts, latencies}
}

func (r *Report) verdicts() table {
	t := newTable("Promises", "verdict", "promise", "checks")
	for _, p := range r.Promises {
		t.Add(map[Verdict]string{Held: "held", Broken: "BROKEN", Unknown: "not checked"}[p.Verdict], p.Text, p.Checks)
	}
	return t
}

// breaches has a table for each broken promise.
func (r *Report) breaches() (tables []table) {
	for _, p := range r.Promises {
		t := newTable("Against \""+p.Text+"\"", "at", "member", "client", "what")
		for _, f := range r.Findings.List {
			if f.Promise == p.Promise {
				t.Add(r.clock(f.At), f.Member, f.Client, f.Text)
			}
		}
		if p.Broken > 0 {
			tables = append(tables, t)
		}
	}
	return tables
}

// lastLines say the verdict.
func (r *Report) lastLines() (lines []string) {
	switch r.Verdict {
	case Held:
		return []string{"The promises held."}
	case Unknown:
		return []string{"NO VERDICT: " + r.Why + "."}
	}
	for _, p := range r.Promises {
		if p.Broken > 0 {
			lines = append(lines, fmt.Sprintf("BROKEN: the promise that %s (×%d).", p.Text, p.Broken))
		}
	}
	return lines
}

// cut keeps the first rows, and says how many more there are.
func (t table) cut(rows int) table {
	if more := len(t.Rows) - rows; more > 0 {
		t.Rows = append(t.Rows[:rows:rows], []string{fmt.Sprintf("… %d more in the JSON", more)})
	}
	return t
}

// Text is the report for a terminal. Its last lines are the verdict.
func (r *Report) Text() string {
	var b strings.Builder
	write := func(tables ...table) {
		for _, t := range tables {
			if len(t.Rows) == 0 {
				fmt.Fprintf(&b, "\n%s: none\n", t.Title)
				continue
			}
			fmt.Fprintf(&b, "\n%s\n%s", t.Title, t.cut(textRows).Text("  "))
		}
	}
	fmt.Fprintf(&b, "\n%s\n", r.summary())
	write(r.tables(textRows)...)
	write(r.verdicts())
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "\nNote: %s\n", note)
	}
	if r.LeftBehind != "" {
		fmt.Fprintf(&b, "\nWarning: %s\n", r.LeftBehind)
	}
	write(r.breaches()...)
	fmt.Fprintf(&b, "\n%s\n", strings.Join(r.lastLines(), "\n"))
	return b.String()
}

// JSON is the whole report, for programs. A list without entries is empty, and never null.
func (r *Report) JSON() ([]byte, error) {
	c := *r
	c.Pauses, c.Errors, c.Doubts, c.Notes = listed(c.Pauses), listed(c.Errors), listed(c.Doubts), listed(c.Notes)
	c.ReadFrom, c.Findings.List = listed(c.ReadFrom), listed(c.Findings.List)
	if c.Findings.Counts == nil {
		c.Findings.Counts = map[Promise]int{}
	}
	b, err := json.MarshalIndent(&c, "", "  ")
	return append(b, '\n'), err
}

func listed[T any](list []T) []T { return append([]T{}, list...) }
