// Package story keeps the last failovers of a shard as this process saw them, for the status page and for traces. No decision
// depends on it. It has no clock: callers say when.
//
//	calm -- an event --> draft -- the primary is lost --> open -- an election --> elected -- 5 s --> complete
//	  ^------ no doubt, 2 s ------'
package story

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Story is the time from one primary to the next, which may be the same host again.
type Story struct {
	ID, Shard string
	From, To  Primary // To is zero until Elected
	// Began is the first sign: the doubt that led to the loss, else the loss. Events may be a little older.
	// Writes stopped at Lost and could resume at Elected. FirstWrite is the first grant of a server
	// connection for writing after that. Zero: not yet.
	Began, Lost, Elected, FirstWrite time.Time
	Complete                         bool
	// WasPlanned is set if writes waited for a switchover.
	WasPlanned bool

	Events  []Event
	Omitted int // events in the middle that did not fit
	Bands   []Band
	Hosts   []Host // as of the election, or of now before it
	Clients Clients
	Tail    string // what To lacks of the WAL of From, in words; "": nothing is known to be missing
}

// Primary is an elected host, with the shard's floor at that time.
type Primary struct {
	Host                 string
	Timeline             uint32
	SystemID, Generation uint64
}

// Event is a transition as in SHOW ELECTIONS, or one of the kinds below. At is by this process's clock: for another member's
// report, when it arrived.
type Event struct {
	At               time.Time
	Member           string // "": this one
	Kind, Host, Text string
}

// Kinds of events besides the shard's transitions.
const (
	Saw        = "saw"
	NoPrimary  = "no primary"
	Elected    = "elected"
	FirstWrite = "first write"
)

// Tone is the kind of a State.
type Tone string

// The tones.
const (
	Writes  Tone = "writes"
	Reads   Tone = "reads"
	Doubted Tone = "doubted"
	Away    Tone = "away"
)

// State is what a host is, or where a member writes.
type State struct {
	Tone     Tone
	Label    string
	Timeline uint32 // 0: not known
}

func (s State) String() string {
	if s.Timeline == 0 {
		return s.Label
	}
	return fmt.Sprintf("%s, timeline %d", s.Label, s.Timeline)
}

// Band is the states of one host or member in their order. The first one may be older than the story, or have a zero At.
type Band struct {
	Member bool
	Name   string // "": this member
	Steps  []Step
}

// Step is a state from a moment on.
type Step struct {
	At time.Time
	State
}

// Host is a host's last answer.
type Host struct {
	Addr    string
	Said    State
	Asked   time.Time // zero: it never answered
	LSN     uint64
	Failure string // since that answer; "" for none
}

func (h *Host) state() State {
	if h.Failure != "" || h.Asked.IsZero() {
		return State{Tone: Away, Label: "no answer"}
	}
	return h.Said
}

// Clients is what a failover meant for the requests of this process's clients.
type Clients struct {
	Served, Refused int // requests for the primary that were waiting at the election, or were refused before it
	Waiting         int // see StillWaiting
	Longest         time.Duration
	From, Until     time.Time      // of all these waits
	Losses          map[string]int // server connections lost under a client, by the SQLSTATE it got; "": it noticed nothing
	Commits         Commits
}

// Commits counts what resolve_commits has found out about the transactions that lost their connection during a commit.
type Commits struct{ Found, NotFound, Unknown int }

func (c Commits) without(earlier Commits) Commits {
	return Commits{Found: c.Found - earlier.Found, NotFound: c.NotFound - earlier.NotFound, Unknown: c.Unknown - earlier.Unknown}
}

// StillWaiting adds the present queues to a copy of a story without an election.
func (c *Clients) StillWaiting(now time.Time, n int, oldest time.Duration) {
	if c.Waiting = n; n > 0 {
		c.wait(now.Add(-oldest), now)
	}
}

func (c *Clients) wait(from, until time.Time) {
	if c.From.IsZero() || from.Before(c.From) {
		c.From = from
	}
	c.Longest, c.Until = max(c.Longest, until.Sub(from)), until
}

// Bounds of one story.
const (
	maxEvents = 60
	maxSteps  = 24
	maxBands  = 32
)

// note keeps the beginning and the end of a long story.
func (s *Story) note(e Event) {
	if len(s.Events) == maxEvents {
		s.Events, s.Omitted = slices.Delete(s.Events, maxEvents/3, maxEvents/3+1), s.Omitted+1
	}
	// The view comes last in a step of the shard. What was seen, and the election, go before the transitions that they caused.
	i := len(s.Events)
	for (e.Kind == Saw || e.Kind == Elected) && i > 0 && s.Events[i-1].At.Equal(e.At) && s.Events[i-1].Kind != Saw && s.Events[i-1].Member == e.Member {
		i--
	}
	s.Events = slices.Insert(s.Events, i, e)
}

func (s *Story) step(of subject, step Step) {
	i := slices.IndexFunc(s.Bands, func(b Band) bool { return subject{b.Member, b.Name} == of })
	if i < 0 {
		if i = len(s.Bands); i == maxBands {
			return
		}
		s.Bands = append(s.Bands, Band{Member: of.member, Name: of.name})
	}
	b := &s.Bands[i]
	if len(b.Steps) == maxSteps {
		b.Steps = slices.Delete(b.Steps, maxSteps/2, maxSteps/2+1)
		b.Steps[maxSteps/2-1].State = State{Tone: Doubted, Label: "many changes"}
	}
	b.Steps = append(b.Steps, step)
}

// split moves what happened from at on into a new draft: the next trouble began during the epilogue. losses and commits are those before it.
func (s *Story) split(at time.Time, losses map[string]int, commits Commits) *Story {
	next := &Story{Shard: s.Shard, Began: at, Clients: Clients{Losses: map[string]int{}}}
	for code, n := range s.Clients.Losses {
		if n > losses[code] {
			next.Clients.Losses[code] = n - losses[code]
		}
	}
	s.Clients.Losses = losses
	next.Clients.Commits = s.Clients.Commits.without(commits)
	s.Clients.Commits = commits
	if i := slices.IndexFunc(s.Events, func(e Event) bool { return !e.At.Before(at) }); i >= 0 {
		s.Events, next.Events = s.Events[:i], slices.Clone(s.Events[i:])
	}
	for _, b := range s.Bands {
		for len(b.Steps) > 1 && b.Steps[1].At.Before(at) {
			b.Steps = b.Steps[1:]
		}
		b.Steps = slices.Clone(b.Steps)
		next.Bands = append(next.Bands, b)
	}
	return next
}

func (s *Story) clone() Story {
	c := *s
	c.Clients.Losses = maps.Clone(s.Clients.Losses)
	if !s.Complete { // else the rest no longer changes
		c.Events, c.Bands = slices.Clone(s.Events), slices.Clone(s.Bands)
		for i := range c.Bands {
			c.Bands[i].Steps = slices.Clone(c.Bands[i].Steps)
		}
	}
	return c
}
