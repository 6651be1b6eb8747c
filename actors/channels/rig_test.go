package channels

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/test/kit/actortest"
	"fencepost/test/kit/fakepg"
	"fencepost/test/kit/memconn"
)

// rig is a Channels actor with a lane, a server that understands LISTEN, and clients that are only probes. All in a synctest
// bubble.
type rig struct {
	t        *testing.T
	system   *actor.ActorSystem
	group    *eventloop.Group
	server   *server
	actor    *Channels
	channels *actor.PID
	lanes    *actor.PID
	spec     *lane.PoolSpec
	log      strings.Builder
	id       uint64 // of the last request
}

var key = lane.PoolKey{Database: "db", ServerUser: "u"}

func bubble(t *testing.T, f func(r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, server: &server{}}
		var err error
		if r.group, err = eventloop.NewGroup(eventloop.Options{Kind: eventloop.Portable, Panicked: func(reason any, stack []byte) { t.Errorf("panic: %v\n%s", reason, stack) }}); err != nil {
			t.Fatal(err)
		}
		r.system = actortest.NewSystem()
		loop, log := r.group.Loop(0), zerolog.New(&r.log).Level(zerolog.ErrorLevel)
		ids := &atomic.Uint64{}
		sink := r.system.Root.Spawn(actor.PropsFromFunc(func(actor.Context) {}))
		r.spec = &lane.PoolSpec{Shard: shard.NewStatic("main", "server:5432"), Size: 2, DBName: "db", Source: auth.NewCredentials("", ""), Dial: time.Second,
			WaitLimit: 5 * time.Second, Limits: pool.Config{RetryMax: time.Second, Concurrency: 8, PoolSize: 2, IdleTimeout: time.Minute}}
		deps := &lane.Deps{Budgets: lane.NewBudgets(), Log: log, NextID: func() uint64 { return ids.Add(1) }, ShardOf: func(string) *actor.PID { return sink },
			Backend: &backend.Deps{Group: r.group, Dialer: r.server, Names: serversession.DefaultTrackedParams, Log: log, Cancels: &atomic.Int64{},
				CancelLimit: func() time.Duration { return time.Second }, CancelVanished: func() bool { return false },
				Leases: func() backend.CancelLeases { return &cancellease.Machine{} }}}
		r.lanes = r.system.Root.Spawn(lane.LanesProps(&lane.Lanes{Deps: deps, Loop: loop}))
		r.actor = &Channels{Lanes: r.lanes, Loop: loop, Mark: "the mark", Log: log}
		r.channels = r.system.Root.Spawn(Props(r.actor))
		defer func() {
			for _, pid := range []*actor.PID{r.channels, r.lanes} {
				if err := r.system.Root.StopFuture(pid).Wait(); err != nil {
					t.Errorf("stop: %v", err)
				}
			}
			time.Sleep(time.Second)
			if n := len(r.server.open()); n != 0 {
				t.Errorf("%d server connections are left open", n)
			}
			if r.log.Len() > 0 {
				t.Errorf("log: %s", r.log.String())
			}
			r.group.Stop()
			time.Sleep(2 * time.Second) // the runtime's throttle of dead letters
		}()
		f(r)
	})
}

// probe stands for a frontend.
type probe struct {
	r   *rig
	pid *actor.PID

	mu     sync.Mutex // guards what follows
	heard  []string   // what it was sent, in order
	denied *pgerr.Error
}

func (r *rig) newProbe() *probe {
	p := &probe{r: r}
	p.pid = r.system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch m := ctx.Message().(type) {
		case *Listening:
			p.heard = append(p.heard, fmt.Sprint("listening ", m.ID))
		case *Refused:
			p.heard, p.denied = append(p.heard, fmt.Sprint("refused ", m.ID)), m.Err
		case *Missed:
			p.heard, p.denied = append(p.heard, "missed"), m.Err
		case *Notified:
			for _, n := range m.Notifications {
				var a pgproto3.NotificationResponse
				if err := a.Decode(n.Message[wire.HeaderSize:]); err != nil || a.Channel != n.Channel {
					r.t.Errorf("%q is no notification of %q", n.Message, n.Channel)
				}
				p.heard = append(p.heard, a.Channel+"="+a.Payload)
			}
		}
	}))
	return p
}

// listen asks for channels, each with a request of its own.
func (p *probe) listen(channels ...string) {
	for _, c := range channels {
		p.r.id++
		p.r.system.Root.Send(p.r.channels, &Listen{ID: p.r.id, From: p.pid, Pool: key, Spec: p.r.spec, Channels: []string{c}})
	}
}

func (p *probe) unlisten(c string) {
	p.r.system.Root.Send(p.r.channels, &Unlisten{From: p.pid, Pool: key, Channels: []string{c}})
}

func (p *probe) leave() {
	p.r.system.Root.Send(p.r.channels, &Unlisten{From: p.pid, Pool: key, All: true})
}

// hears checks what the probe was sent since the last look.
func (p *probe) hears(want ...string) {
	p.r.t.Helper()
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.heard, want) {
		p.r.t.Errorf("heard %.500q, not %.500q", fmt.Sprint(p.heard), fmt.Sprint(want))
	}
	p.heard = nil
}

// wasTold checks the last error.
func (p *probe) wasTold(code, why string) {
	p.r.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.denied; e == nil || e.Code != code || !strings.Contains(e.Detail, why) {
		p.r.t.Errorf("the error was %+v", e)
	}
}

// rows are the actor's.
func (r *rig) rows() []Row {
	reply := make(chan []Row, 1)
	r.system.Root.Send(r.channels, &Describe{Reply: reply})
	return <-reply
}

// leased is the connection that listens.
func (r *rig) leased() *backend.Backend {
	done := make(chan *backend.Backend)
	r.group.Loop(0).Post(func() { done <- r.actor.listeners[key].backend })
	return <-done
}

// server is a PostgreSQL that knows LISTEN, UNLISTEN and what else a listener asks, and notifies when it is told to.
type server struct {
	mu      sync.Mutex // guards what follows
	conns   []*session
	down    error
	queries []string
}

type session struct {
	server   *server
	nc       net.Conn
	channels map[string]bool
	frozen   chan struct{} // not nil: it answers nothing until that is closed
	fails    bool          // the next LISTEN does
	mute     bool          // NOTIFY does nothing
}

var _ backend.Dialer = (*server)(nil)

func (s *server) Dial(context.Context, backend.Target) (*backend.Login, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return nil, s.down
	}
	theirs, ours := memconn.Pipe(8192)
	c := &session{server: s, nc: ours, channels: map[string]bool{}}
	s.conns = append(s.conns, c)
	go c.run()
	return &backend.Login{Conn: theirs, Params: fakepg.Reported(), PID: 7, Secret: []byte("1234")}, nil
}

func (*server) Cancel(backend.CancelTarget, wire.CancelKey, time.Duration) backend.CancelResult {
	return backend.CancelResult{Sent: true}
}

func (s *server) open() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conns)
}

// only is the one session there is.
func (s *server) only(t *testing.T) *session {
	t.Helper()
	synctest.Wait()
	all := s.open()
	if len(all) != 1 {
		t.Fatalf("%d connections instead of 1", len(all))
	}
	return all[0]
}

// notify sends payloads to a channel, in one go.
func (s *server) notify(channel string, payloads ...string) {
	for _, c := range s.open() {
		var out []byte
		s.mu.Lock()
		if c.channels[channel] {
			for _, p := range payloads {
				out, _ = (&pgproto3.NotificationResponse{PID: 7, Channel: channel, Payload: p}).Encode(out)
			}
		}
		s.mu.Unlock()
		if len(out) > 0 {
			_, _ = c.nc.Write(out)
		}
	}
}

func (c *session) run() {
	defer func() {
		c.nc.Close()
		c.server.mu.Lock()
		c.server.conns = slices.DeleteFunc(c.server.conns, func(x *session) bool { return x == c })
		c.server.mu.Unlock()
	}()
	b := pgproto3.NewBackend(c.nc, c.nc)
	for {
		m, err := b.Receive()
		if err != nil {
			return
		}
		q, ok := m.(*pgproto3.Query)
		if !ok {
			return
		}
		c.server.mu.Lock()
		frozen := c.frozen
		c.server.queries = append(c.server.queries, q.String)
		c.server.mu.Unlock()
		if frozen != nil {
			<-frozen
		}
		if err := c.answer(b, q.String); err != nil {
			return
		}
	}
}

var (
	listenStatement = regexp.MustCompile(`^(UN)?LISTEN (?:"((?:[^"]|"")*)"|(\*))$`)
	notifyStatement = regexp.MustCompile(`^NOTIFY "(.*)", '(.*)'$`)
)

func (c *session) answer(b *pgproto3.Backend, sql string) error {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	var notifications []*pgproto3.NotificationResponse // a server sends its own when the transaction is over
statements:
	for text := range strings.SplitSeq(sql, ";") {
		text = strings.TrimSpace(text)
		m := listenStatement.FindStringSubmatch(text)
		name := ""
		if m != nil {
			name = strings.ReplaceAll(m[2], `""`, `"`)
		}
		switch {
		case text == "":
		case notifyStatement.MatchString(text):
			n := notifyStatement.FindStringSubmatch(text)
			if !c.mute && c.channels[n[1]] {
				notifications = append(notifications, &pgproto3.NotificationResponse{PID: 7, Channel: n[1], Payload: n[2]})
			}
			b.Send(&pgproto3.CommandComplete{CommandTag: []byte("NOTIFY")})
		case strings.HasPrefix(text, "SET "):
			b.Send(&pgproto3.CommandComplete{CommandTag: []byte("SET")})
		case m == nil:
			return errors.New("unknown statement")
		case m[3] == "*":
			clear(c.channels)
			b.Send(&pgproto3.CommandComplete{CommandTag: []byte("UNLISTEN")})
		case m[1] != "":
			delete(c.channels, name)
			b.Send(&pgproto3.CommandComplete{CommandTag: []byte("UNLISTEN")})
		case c.fails:
			b.Send(&pgproto3.ErrorResponse{Severity: "ERROR", Code: "53200", Message: "out of memory"})
			break statements
		default:
			c.channels[name] = true
			b.Send(&pgproto3.CommandComplete{CommandTag: []byte("LISTEN")})
		}
	}
	for _, n := range notifications {
		b.Send(n)
	}
	b.Send(&pgproto3.ReadyForQuery{TxStatus: wire.TxIdle})
	return b.Flush()
}
