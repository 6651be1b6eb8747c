// Package trial is `fencepost soak`: clients that work against members which somebody else runs, as an application would, and a verdict
// on what they saw. It needs nothing but the protocol and SQL, so a member may as well be PgBouncer or a server.
//
//	prepare.go    asks each member what it is, and makes the schema
//	client.go     a client, as a workload of package writer; acts.go: what it does; codes.go: the SQLSTATEs that it tells apart
//	journal.go    what the clients saw; pauses.go: when they were not served
//	reading.go    reads the ledger back, from every primary that a member leads to
//	fresh.go      reads that must see the last write, and the verdict on those that did not
//	schema.go     all that touches the schema
//
// A verdict rests on what was seen. Where the ledger cannot be read to its end there is none, unless a promise is broken already.
package trial

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/trial/report"
)

// Options say what to run.
type Options struct {
	URLs    []string      // connection strings; they may hold passwords
	For     time.Duration // of the load; 0: until it is stopped
	Clients int           // dealt out to the members in turn
	Rate    float64       // transactions a second, of all clients together; 0: as many as they can
	Timeout time.Duration // a client's patience with a login or a request
	Settle  time.Duration // how long the end waits for a primary and for running writes, and again to remove the schema
	Version string        // of the program, for the report
	Say     io.Writer     // takes the progress

	// ParseURL parses one of the URLs. Its errors must not contain a password.
	ParseURL func(string) (*pgconn.Config, error)
}

func (o Options) check() error {
	var p figures.Problems
	p.If(len(o.URLs) == 0, "name at least one member, such as postgres://app@10.0.0.1:6432/app")
	p.If(o.For < 0, "--for must not be negative")
	p.If(o.Clients < max(len(o.URLs), 1) || o.Clients > maxClients, "--clients must be between the number of URLs (%d) and %d", len(o.URLs), maxClients)
	p.Unless(o.Rate == 0 || o.Rate >= 0.01, "--rate must be at least 0.01, or 0 for no limit")
	p.If(o.Timeout < time.Second, "--timeout must be at least 1s")
	p.If(o.Settle < time.Second, "--settle must be at least 1s")
	return p.Err()
}

const (
	maxClients = 10000
	// lastAnswers is how long requests may still take when the load ends. A write that is cut off has an unknown outcome.
	lastAnswers   = 5 * time.Second
	progressEvery = 5 * time.Second
)

// run is one soak.
type run struct {
	Options
	id      string // tells this soak's schema, tags and settings from those of any other
	schema  schema
	members []*member
	clients []*client
	book    *ledger.Book
	journal *journal
	fresh   freshness
}

// Run soaks the members. The end of load ends the clients early; the ledger is still read. The end of hurry, which must imply that of
// load, skips the reading too and leaves a few seconds to remove the schema. An error says that no client has run. No error and no
// report holds a password.
func Run(load, hurry context.Context, o Options) (*report.Report, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	members, err := parseMembers(o.URLs, o.ParseURL)
	if err != nil {
		return nil, err
	}
	r := &run{Options: o, id: strings.ToLower(rand.Text()[:12]), members: members, book: ledger.NewBook(), fresh: freshness{missed: map[ledger.Key]*miss{}}}
	r.schema = schema{name: "fencepost_soak_" + r.id}
	if err := r.prepare(load); err != nil {
		if load.Err() != nil {
			err = errors.New("interrupted before the clients began")
		}
		return nil, errors.Join(err, r.remove(hurry))
	}
	r.work(load, hurry)
	rep := r.journal.report(r)
	r.read(hurry, rep)
	if err := r.remove(hurry); err != nil {
		rep.LeftBehind = err.Error()
	}
	rep.Conclude()
	return rep, nil
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Say, format+"\n", args...) }

// work runs the clients and returns when the last one has ended.
func (r *run) work(load, hurry context.Context) {
	r.say("%d clients write to the schema %s. Stage your failovers now; Ctrl-C ends the load early.", r.Clients, r.schema.name)
	if r.For > 0 {
		var stop context.CancelFunc
		load, stop = context.WithTimeout(load, r.For)
		defer stop()
	}
	requests, cut := context.WithCancel(hurry)
	defer cut()
	r.journal = newJournal(r.members)
	var running sync.WaitGroup
	for n := range r.Clients {
		c := &client{r: r, n: n + 1, member: r.members[n%len(r.members)], requests: requests}
		r.clients = append(r.clients, c)
		running.Go(func() { c.live(load) })
	}
	stop := poll.Start(progressEvery, progressEvery, func(context.Context) { r.say("%s", r.journal.progress()) })
	<-load.Done()
	defer time.AfterFunc(lastAnswers, cut).Stop()
	running.Wait()
	r.journal.end()
	stop()
}
