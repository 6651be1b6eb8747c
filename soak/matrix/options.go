// Package matrix compares how clients fare in failovers: real PostgreSQL clusters, events of every kind, and one arm after
// the other in front of them, with the same clients. docs/dev/soak.md defines what it prints.
//
//	for each kind of event, for each arm:
//	    a world (package world), the arm (package arm)
//	    as often as wanted: clients (package client) at work, the event, time to recover, the verdict (package verdict)
//
// What is done is kept in a file; a run that was interrupted goes on from there.
package matrix

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
)

// Modes of pooling.
const (
	Transaction = "transaction"
	Session     = "session"
)

// Options say what a run does. DefaultOptions has what is left zero here.
type Options struct {
	Events   []string // kinds of events, names of package world
	Arms     []string // names of package arm
	PerEvent int      // how often each event happens to Fencepost and the control
	Others   int      // … and to the other arms; 0: as often
	Short    bool     // the events' short timing
	InFlight bool     // many commits are under way when the primary is lost, half of the clients are in autocommit, and all send health checks

	Clients     int
	Mode        string // transaction or session
	Synchronous bool   // a commit waits for a standby
	PostgreSQL  string // major version; "" is pgcluster's default
	Pool        int    // server connections of a pool in transaction mode; in session mode there are as many as clients
	Warm        int    // Fencepost's failover_warm; negative: none in transaction mode, one for each client in session mode
	TLS         bool   // on both sides, with auth_query and SCRAM pass-through
	Seed        uint64
	Binary      string // of Fencepost; "" builds it

	Think   time.Duration // mean pause of a client between two transactions
	Backoff time.Duration // … after an error
	Limit   time.Duration // of a transaction; then the client gives its connection up
	Before  time.Duration // from the time that all clients are served to the event
	After   time.Duration // from the time that the world is whole again to the end

	OutDir   string        // for what is kept; "": nothing is
	Fresh    bool          // begin anew, whatever is there
	Out      io.Writer     // progress and the tables
	Progress time.Duration // between two lines while an event is under way
}

// Events are the names of all kinds of events.
func Events() []string {
	return namesOf(slices.Concat(world.Events(world.Timing{}), world.CommitEvents(world.Timing{})))
}

func namesOf(events []*world.Event) (names []string) {
	for _, e := range events {
		names = append(names, e.Name)
	}
	return names
}

// DefaultOptions are those of a long run.
func DefaultOptions() Options {
	return Options{
		Events: namesOf(world.Events(world.Timing{})), Arms: []string{arm.Fencepost, arm.Resolve, arm.Control, arm.Balanced, arm.Fixed, arm.Direct},
		PerEvent: 5, Others: 2,
		Clients: 60, Mode: Transaction, Synchronous: true, Pool: 20, Warm: -1, Seed: 1,
		Think: 80 * time.Millisecond, Backoff: 50 * time.Millisecond, Limit: 10 * time.Second,
		Before: 2 * time.Second, After: 5 * time.Second,
		OutDir: "out/matrix", Out: io.Discard, Progress: 5 * time.Second,
	}
}

func (o *Options) check() error {
	var bad figures.Problems
	bad.Unless(len(o.Events) > 0 && len(o.Arms) > 0, "nothing to do: name events and arms")
	for _, e := range o.Events {
		bad.Unless(slices.Contains(Events(), e), "no event is called %q: there are %s", e, strings.Join(Events(), ", "))
	}
	for _, a := range o.Arms {
		bad.Unless(slices.Contains(arm.Names, a), "no arm is called %q: there are %s", a, strings.Join(arm.Names, ", "))
		bad.Unless(!o.TLS || arm.IsFencepost(a) && a != arm.INI, "arm %s is not set up for TLS", a)
	}
	bad.Unless(o.PostgreSQL == "" || slices.Contains(pgcluster.Known(), o.PostgreSQL), "PostgreSQL %q: one of %v", o.PostgreSQL, pgcluster.Known())
	bad.Unless(o.Mode == Transaction || o.Mode == Session, "mode %q: %s or %s", o.Mode, Transaction, Session)
	bad.Unless(o.PerEvent >= 1 && o.Others >= 0, "per event %d, for others %d: at least 1 and 0", o.PerEvent, o.Others)
	bad.Unless(o.Clients >= 1 && o.Clients <= 200, "clients %d: from 1 to 200", o.Clients)
	bad.Unless(o.Pool >= 1 && o.Pool <= 200, "pool %d: from 1 to 200", o.Pool)
	bad.Unless(o.Think > 0 && o.Backoff > 0 && o.Limit > 0 && o.Progress > 0 && o.Before >= 0 && o.After >= 0, "times: above 0")
	return bad.Err()
}

// repeats is how often an event happens to an arm.
func (o *Options) repeats(name string) int {
	if arm.IsProduct(name) || name == arm.Control || o.Others == 0 {
		return o.PerEvent
	}
	return min(o.Others, o.PerEvent)
}

// timing is that of the events.
func (o *Options) timing() world.Timing {
	timing := world.DefaultTiming()
	if o.Short {
		timing = world.ShortTiming()
	}
	if o.InFlight {
		timing.Congested = 600 * time.Millisecond
	}
	return timing
}

// slowLimit is the clients' patience with a slow primary, a late promotion or two failovers in a row, of which they shall see the end.
const slowLimit = time.Minute

// limit is the time for a transaction.
func (o *Options) limit(event string) time.Duration {
	if event == world.KindSlow || event == world.KindLate || event == world.KindQuorum {
		return max(o.Limit, slowLimit)
	}
	return o.Limit
}

// pool and warm as the arms get them.
func (o *Options) pool() int {
	if o.Mode == Session {
		return o.Clients
	}
	return o.Pool
}

func (o *Options) warm() int {
	switch {
	case o.Warm >= 0:
		return o.Warm
	case o.Mode == Session:
		return o.Clients
	}
	return 0
}

// settings are what all cells of one file have in common.
type settings struct {
	Clients     int    `json:"clients"`
	Mode        string `json:"mode"`
	Synchronous bool   `json:"synchronous"`
	PostgreSQL  string `json:"postgresql"`
	Pool        int    `json:"pool"`
	Warm        int    `json:"warm"`
	Seed        uint64 `json:"seed"`
	Short       bool   `json:"short_events"`
	Think       string `json:"think"`
	Backoff     string `json:"backoff"`
	Limit       string `json:"limit"`
	TLS         bool   `json:"tls,omitempty"`
	InFlight    bool   `json:"in_flight,omitempty"`
}

func (o *Options) settings() settings {
	pg := cmp.Or(o.PostgreSQL, pgcluster.DefaultVersion)
	return settings{o.Clients, o.Mode, o.Synchronous, pg, o.pool(), o.warm(), o.Seed, o.Short,
		o.Think.String(), o.Backoff.String(), o.Limit.String(), o.TLS, o.InFlight}
}
