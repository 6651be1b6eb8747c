// Package report is the result of `fencepost soak`, and its three forms: text, JSON and one HTML file. Texts that came from a server
// pass Printable before they enter a report.
package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Promise is something that a soak checks, by its key in JSON.
type Promise string

// The promises.
const (
	Once     Promise = "acknowledged_once"
	Absent   Promise = "refused_absent"
	Primary  Promise = "no_standby"
	Fresh    Promise = "fresh_reads"
	Answers  Promise = "own_answers"
	Settings Promise = "own_settings"
	Cancels  Promise = "own_cancels"
)

// promises is the order and the wording of the verdict.
var promises = []Result{
	{Promise: Once, Text: "acknowledged writes are there exactly once"},
	{Promise: Absent, Text: "refused writes are absent"},
	{Promise: Primary, Text: "no write reached a standby"},
	{Promise: Answers, Text: "no answer is another client's"},
	{Promise: Settings, Text: "no setting is another client's"},
	{Promise: Cancels, Text: "no cancel is another client's"},
	{Promise: Fresh, Text: "reads see what was acknowledged before them"},
}

// Verdict is the judgement of a promise or of the whole soak.
type Verdict string

// The verdicts.
const (
	Held    Verdict = "held"
	Broken  Verdict = "broken"
	Unknown Verdict = "unknown" // it could not be checked
)

// Result is the verdict on one promise.
type Result struct {
	Promise Promise `json:"promise"`
	Text    string  `json:"text"`
	Verdict Verdict `json:"verdict"`
	Checks  int     `json:"checks"`
	Broken  int     `json:"broken"` // how many of them
}

// Report is all that a soak has found. Times of type Duration count from Began; JSON has them in nanoseconds.
type Report struct {
	Verdict  Verdict  `json:"verdict"`
	Why      string   `json:"why,omitempty"` // the verdict is unknown
	Promises []Result `json:"promises"`
	Findings Findings `json:"findings"`

	Version string        `json:"version"`
	Began   time.Time     `json:"began"`
	Length  time.Duration `json:"length_ns"`
	Members []string      `json:"members"`
	Clients int           `json:"clients"`
	Rate    float64       `json:"rate"` // that was asked for
	Schema  string        `json:"schema"`

	Writes struct {
		Acknowledged int `json:"acknowledged"`
		Refused      int `json:"refused"`     // with RolledBack
		RolledBack   int `json:"rolled_back"` // by the soak itself, on purpose
		Unknown      int `json:"unknown"`
	} `json:"writes"`
	Pauses    []Pause   `json:"pauses"`
	Errors    []Error   `json:"errors"`
	Doubts    []Doubt   `json:"unknown_outcomes"`
	Latencies []Latency `json:"latencies"`
	Seconds   []Second  `json:"seconds"`

	ReadFrom   []string `json:"read_from"` // the primaries whose ledger was judged
	Notes      []string `json:"notes"`
	LeftBehind string   `json:"left_behind,omitempty"` // why the schema may still be there, and how to remove it

	// For Conclude.
	Checks map[Promise]int `json:"-"`
	Unread string          `json:"-"` // why the ledger was not read to its end
}

// Pause is a time in which clients waited and no write was acknowledged.
type Pause struct {
	At     time.Duration  `json:"at_ns"`
	Length time.Duration  `json:"length_ns"`
	Member string         `json:"member,omitempty"` // "": all of them
	Ended  bool           `json:"ended"`            // before the load did
	From   string         `json:"from,omitempty"`   // the server of the last write before it
	To     string         `json:"to,omitempty"`     // … and of the first one after it
	Errors map[string]int `json:"errors,omitempty"` // by code
}

// Error counts the errors with one code: a SQLSTATE, or a word for what no server said.
type Error struct {
	Code  string `json:"code"`
	Count int    `json:"count"`
	First string `json:"first"` // its text
}

// Doubt is a request that got 08007, or a write whose session ended before its answer.
type Doubt struct {
	At      time.Duration `json:"at_ns"`
	Member  string        `json:"member"`
	Client  int           `json:"client"`
	Write   int           `json:"write,omitempty"` // 0: the request wrote nothing
	Code    string        `json:"code"`
	Outcome string        `json:"outcome"`
}

// What became of a Doubt.
const (
	Committed    = "committed"
	NotCommitted = "not committed"
	NotYet       = "not committed, or still running"
	NotRead      = "not known"
	NoWrite      = "no write"
)

// Second is one of the run.
type Second struct {
	Writes  int     `json:"writes"` // acknowledged
	Errors  int     `json:"errors"`
	Slowest float64 `json:"slowest_write_ms"`
}

// Finding is one breach of a promise, or the same one in neighbouring writes.
type Finding struct {
	Promise    Promise       `json:"promise"`
	At         time.Duration `json:"at_ns"`
	Member     string        `json:"member"`
	Client     int           `json:"client"`
	FirstWrite int           `json:"first_write,omitempty"`
	LastWrite  int           `json:"last_write,omitempty"`
	Count      int           `json:"count"`
	Text       string        `json:"text"`
}

// Findings counts all breaches and keeps the first ones of each promise. The zero value is empty.
type Findings struct {
	List   []Finding       `json:"list"`
	Counts map[Promise]int `json:"counts"`
	kept   map[Promise]int
}

const maxFindings = 10000 // of one promise

// Add enters a finding.
func (fs *Findings) Add(f Finding) {
	if fs.Counts == nil {
		fs.Counts, fs.kept = map[Promise]int{}, map[Promise]int{}
	}
	fs.Counts[f.Promise] += f.Count
	if fs.kept[f.Promise]++; fs.kept[f.Promise] <= maxFindings {
		fs.List = append(fs.List, f)
	}
}

// Merge enters those of other.
func (fs *Findings) Merge(other Findings) {
	for _, f := range other.List {
		fs.Add(f)
		fs.Counts[f.Promise] -= f.Count
	}
	for p, n := range other.Counts {
		fs.Counts[p] += n
	}
}

// Note adds a sentence about what limits the verdict.
func (r *Report) Note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Conclude gives the verdicts. A broken promise is broken whatever else is unknown. Promises have held only if writes were acknowledged and
// the ledger was read.
func (r *Report) Conclude() {
	slices.SortStableFunc(r.Findings.List, func(a, b Finding) int { return cmp.Compare(a.At, b.At) })
	slices.SortStableFunc(r.Doubts, func(a, b Doubt) int { return cmp.Compare(a.At, b.At) })
	r.Promises = slices.Clone(promises)
	r.Verdict, r.Why = Held, r.Unread
	if r.Why == "" && r.Writes.Acknowledged == 0 {
		r.Why = "no write was acknowledged"
	}
	if r.Why != "" {
		r.Verdict = Unknown
	}
	if r.Unread == "" {
		r.Checks[Once], r.Checks[Absent] = r.Writes.Acknowledged, r.Writes.Refused
	}
	for i := range r.Promises {
		p := &r.Promises[i]
		switch p.Checks, p.Broken = r.Checks[p.Promise], r.Findings.Counts[p.Promise]; {
		case p.Broken > 0:
			p.Verdict, r.Verdict = Broken, Broken
		case p.Checks == 0:
			p.Verdict = Unknown
		default:
			p.Verdict = Held
		}
	}
	if r.Verdict == Broken && r.Why != "" {
		r.Note("The check is incomplete: %s.", r.Why)
		r.Why = ""
	}
}

// ExitCode is 0 if the promises held, 1 if one was broken, and 2 without a verdict.
func (r *Report) ExitCode() int { return slices.Index([]Verdict{Held, Broken, Unknown}, r.Verdict) }

// Printable is a text of at most a few lines' length in which nothing acts on a terminal.
func Printable(text string) string {
	const limit = 500
	var b strings.Builder
	for _, r := range text {
		switch {
		case b.Len() >= limit:
			return b.String() + "…"
		case r == '\n' || r == '\t':
			b.WriteByte(' ')
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
