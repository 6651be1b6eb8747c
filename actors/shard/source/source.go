// Package source hears cluster managers: one actor for each source of a shard, with a worker that runs the manager's adapter.
//
//	watching --an answer--> Named to the shard, which sends a receipt --> watching
//	watching --an error, or no answer in time--> Silent to the shard --a pause--> watching, at the next endpoint
//
// The worker waits for each receipt, so a manager that floods fills no mailbox. Adapters translate and decide nothing: the rules are
// those of election.Sources.
package source

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/role"
	"fencepost/internal/safetext"
	"fencepost/internal/supervision"
)

// Answer is what an adapter makes of a manager's document. Its servers have names, and no addresses yet.
type Answer struct {
	election.Notice
	Members []Member
	// NeverPromoted are the names of the members that the manager will not make the primary.
	NeverPromoted []string
	// Advice is about a setting of the manager that prolongs outages, or "".
	Advice string
}

// Report passes an answer to the shard and blocks until the receipt. It fails for an answer that is unusable or rejected.
type Report func(Answer) (Receipt, error)

// Watcher is an adapter. It reports again and again until it fails or ctx ends, and returns why. attempt counts the calls.
type Watcher func(ctx context.Context, attempt int, report Report) error

// NewWatcher returns the adapter for a source other than a webhook. hint: the shard does not obey it.
func NewWatcher(c config.Source, hint bool) Watcher { return withAdaptiveTimeout(c, adapter(c, hint)) }

func adapter(c config.Source, hint bool) Watcher {
	switch {
	case c.Manager == config.Stolon:
		return newStolon(c, hint).watch
	case c.Manager == config.PgAutoFailover:
		return autoFailover{c}.watch
	case c.Manager == config.Repmgr:
		return repmgr{c}.watch
	case c.Manager == config.RDS:
		return (&rds{Source: c}).watch
	case c.Manager == config.CloudNativePG:
		return (&cloudNativePG{Source: c}).watch
	case c.Store == config.Kubernetes:
		return (&patroniOnKubernetes{Source: c}).watch
	case c.Store != "":
		return patroni{c}.watchStore
	}
	return patroni{c}.watchREST
}

// Ask returns the first usable answer of any endpoint of a source other than a webhook. It registers nowhere.
func Ask(ctx context.Context, c config.Source) (first Answer, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch, answered := NewWatcher(c, true), false
	rounds := 1
	for attempt := 0; attempt < rounds*endpointCount(c); attempt++ {
		err = watch(ctx, attempt, func(a Answer) (Receipt, error) {
			if err := new(book).locate(ctx, &a); err != nil {
				return Receipt{}, err
			}
			first, answered = a, true
			cancel()
			return Receipt{}, ctx.Err()
		})
		if answered {
			return first, nil
		}
		if errors.Is(err, context.DeadlineExceeded) {
			rounds = 2 // The second round is patient.
		}
	}
	return first, printableError{err}
}

// printableError is an error whose text may come from a source.
type printableError struct{ cause error }

func (e printableError) Error() string { return printable(e.cause.Error()) }

func (e printableError) Unwrap() error { return e.cause }

// Spec describes a source to the election.
func Spec(c config.Source) election.SourceSpec {
	return election.SourceSpec{Name: c.URL, Manager: c.Manager, Pushes: c.Manager == config.Webhook,
		Lock:   c.Manager == config.Patroni && c.Store != "" || c.Manager == config.CloudNativePG,
		Trails: c.Manager == config.RDS || c.Manager == config.Repmgr}
}

// Config is what a source's actor is made of.
type Config struct {
	Name     string
	Watcher  Watcher
	Resolver dns.Resolver // nil: dns.DefaultCache
	Log      zerolog.Logger
}

// Props spawns the actor of a source, which reports to its parent.
func Props(c Config) *actor.Props {
	failures := new(loglimit.SyncLimiter)
	return supervision.PropsWithBackoff(func() actor.Actor { return &source{cfg: c, failures: failures, end: func() {}} })
}

type source struct {
	failures *loglimit.SyncLimiter // of all instances
	cfg      Config
	end      context.CancelFunc
}

// Receive implements actor.Actor.
func (s *source) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		s.start(ctx)
	case *actor.Stopping, *actor.Restarting:
		s.end()
	case *actor.Stopped:
	default:
		s.cfg.Log.Error().Type("message_type", m).Msg("source: unhandled message")
	}
}

func (s *source) start(ctx actor.Context) {
	life, end := context.WithCancel(context.Background())
	s.end = end
	root, self, parent := ctx.ActorSystem().Root, ctx.Self(), ctx.Parent()
	w := &worker{cfg: s.cfg, send: func(m any) { root.Send(parent, m) }, book: book{resolver: s.cfg.Resolver}}
	fail := func(p *guard.Panic) {
		if count, due := s.failures.ShouldLog(time.Now()); due {
			s.cfg.Log.Error().Str("source", s.cfg.Name).Str("reason", fmt.Sprint(p.Reason)).Int("count", count).Msg("source: adapter failed")
		}
		root.Send(self, p)
	}
	guard.Go(fail, func() { w.run(life) }) // ends with the actor
}

const (
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
	longestQuota = 20 * time.Second       // the pause of a manager that keeps throttling
	answerLimit  = 2 * time.Second        // for one request to a manager, unless it is known to be slow (adaptivetimeout.go)
	heartbeat    = 500 * time.Millisecond // between two reads of a manager that also pushes
	leastGap     = 10 * time.Millisecond  // … however much it pushes
	maxMembers   = 64
	maxText      = 300
)

type worker struct {
	cfg  Config
	send func(any)
	book book
}

func (w *worker) run(ctx context.Context) {
	quota := longestPause
	var refused refusedLogins
	for attempt, wait := 0, firstPause; ; attempt, wait = attempt+1, min(2*wait, longestPause) {
		began := time.Now()
		err := w.cfg.Watcher(ctx, attempt, func(a Answer) (Receipt, error) {
			quota = longestPause
			return w.report(ctx, a)
		})
		if ctx.Err() != nil {
			return
		}
		w.send(&Silent{Source: w.cfg.Name, Why: printable(err.Error())})
		if time.Since(began) > longestPause {
			wait = firstPause
		}
		if later, ok := errors.AsType[*retryAfterError](err); ok {
			wait = later.jitteredDelay()
		} else if errors.Is(err, errThrottled) { // by chance, so that the members of a fleet do not return together
			wait, quota = quota/2+rand.N(quota/2), min(2*quota, longestQuota)
		}
		if pause(ctx, max(wait, refused.pauseAfter(err))) != nil {
			return
		}
	}
}

// errThrottled is what a manager's refusal is if it asks for fewer requests.
var errThrottled = errors.New("throttled")

func (w *worker) report(ctx context.Context, a Answer) (Receipt, error) {
	if err := errors.Join(w.book.locate(ctx, &a), ctx.Err()); err != nil {
		return Receipt{}, err
	}
	reply := make(chan Receipt, 1)
	w.send(&Named{Source: w.cfg.Name, Notice: a.Notice, Members: a.Members, NeverPromoted: a.NeverPromoted, Advice: a.Advice, Reply: reply})
	select {
	case <-ctx.Done():
		return Receipt{}, ctx.Err()
	case r := <-reply:
		if r.Rejected != "" { // another endpoint may know better
			return r, errors.New(r.Rejected)
		}
		return r, nil
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}

// printable makes a text that a manager has chosen fit for the log and the console.
func printable(text string) string {
	return safetext.SanitizeLine(text[:min(len(text), maxText)])
}

// book keeps the addresses of the names in the last answer.
type book struct {
	resolver dns.Resolver
	entries  map[string]*entry
}

type entry struct {
	addrs []role.Host
	at    time.Time
}

const (
	lookupEvery = 5 * time.Second
	// lookupLimit is short because the notice waits for it. The lookup goes on in dns.DefaultCache.
	// A name without addresses still matches a host of that name.
	lookupLimit = 100 * time.Millisecond
)

var hostName = regexp.MustCompile(`^\w[\w.-]{0,252}$`)

// dialable reports whether a name is a TCP address. A manager must not send monitors to a local socket.
func dialable(name string) bool {
	host, port, _ := net.SplitHostPort(name)
	n, err := strconv.ParseUint(port, 10, 16)
	ip, _ := netip.ParseAddr(host)
	return err == nil && n != 0 && (ip.IsValid() && ip.Zone() == "" || hostName.MatchString(host))
}

// locate checks an answer's names and adds their addresses. Members without a usable name are left out.
func (b *book) locate(ctx context.Context, a *Answer) error {
	if len(a.Members) > maxMembers {
		return fmt.Errorf("the answer lists more than %d members", maxMembers)
	}
	var servers []*election.Server
	if a.Stance == election.Names || a.Stance == election.Leaving {
		if !dialable(a.Leader.Name) {
			return fmt.Errorf("the primary's address %q is not host:port", printable(a.Leader.Name))
		}
		servers = append(servers, &a.Leader)
	}
	if dialable(a.Next.Name) {
		servers = append(servers, &a.Next)
	}
	members := make([]Member, 0, len(a.Members))
	for _, m := range a.Members {
		if dialable(m.Name) {
			members = append(members, m)
			servers = append(servers, &members[len(members)-1].Server)
		}
	}
	a.Members = members
	b.refresh(ctx, servers)
	for _, s := range servers {
		s.Addrs = b.entries[s.Name].addrs
	}
	return nil
}

func (b *book) refresh(ctx context.Context, servers []*election.Server) {
	if b.resolver == nil {
		b.resolver = dns.DefaultCache
	}
	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	var lookups guard.Group
	entries := map[string]*entry{}
	for _, s := range servers {
		if entries[s.Name] != nil {
			continue
		}
		e := b.entries[s.Name]
		if e == nil {
			e = &entry{}
		}
		if entries[s.Name] = e; time.Since(e.at) < lookupEvery {
			continue
		}
		e.at = time.Now()
		lookups.Go(func() {
			if addrs, err := monitor.Resolve(ctx, b.resolver, s.Name); err == nil {
				e.addrs = addrs
			}
		})
	}
	lookups.Wait()
	b.entries = entries
}

func member(name, noReads string) Member { return Member{election.Server{Name: name}, noReads} }
