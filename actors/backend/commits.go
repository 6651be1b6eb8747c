package backend

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// A cancel ends a commit's wait for a synchronous standby: the transaction becomes visible although no standby has it, and the server
// reports success. So a cancel of our own goes out only after the server has said that the process does not wait there
// (docs/decisions/0035-our-cancels-and-commits.md).

// Commits finds out what a server process does. It is called on goroutines.
type Commits interface {
	// Stage says where process pid of t's server stands. It blocks until it knows, or ctx ends. Beside an error the stage is Unreplicated
	// unless the server had a synchronous standby when it answered last.
	Stage(ctx context.Context, t Target, pid uint32) (Stage, error)
	// Cancelling notes that a cancel of our own is on its way to a host, until arrived is called. It does not block.
	Cancelling(host string) (arrived func())
}

// Stage is how near a server process is to a wait for a synchronous standby.
type Stage string

// The stages.
const (
	Unreplicated Stage = "unreplicated" // its server has no synchronous standby
	Runs         Stage = "runs"
	Waits        Stage = "waits"
	writesWAL    Stage = "writes" // perhaps its commit record
)

// askLimit bounds one question, its login included.
const askLimit = 2 * time.Second

// askCommit asks, after a pause, whether the running request waits for a standby, on a goroutine that ends with the answer or askLimit. then is
// called on the loop, once; over: the server has answered a request meanwhile, or the connection is gone, so the answer is stale. With an error the
// server has a synchronous standby as far as is known, and nobody can tell whether the request waits for it.
func askCommit(b *Backend, after time.Duration, then func(s Stage, over bool, err error)) {
	if b.deps.Commits == nil || b.login == nil {
		then(Unreplicated, false, nil)
		return
	}
	t, pid := b.target, b.login.PID
	t.Hosts, t.Connect, t.Identify, t.Params = nil, nil, false, map[string]string{"application_name": "fencepost cancel", "statement_timeout": "0"}
	if a, ok := b.addr.(*net.TCPAddr); ok { // the very server, whatever its name resolves to by now
		t.Addr = a.String()
	}
	outdate(b)
	ctx, stop := context.WithTimeout(context.Background(), after+askLimit)
	q := &question{stop}
	b.question = q
	b.deps.Cancels.Add(1)
	go func() {
		stage, err := Runs, pause(ctx, after)
		if err == nil {
			stage, err = b.deps.Commits.Stage(ctx, t, pid)
		}
		posted := b.loop.Post(func() {
			defer b.deps.Cancels.Add(-1) // behind the cancel that may follow: a drain waits for both
			b.mb.Run(func() {
				over := b.question != q
				if !over {
					outdate(b)
				}
				if err != nil && !over {
					b.deps.Log.Warn().Err(err).Uint64("backend", b.ID).Str("host", t.Host).Msg("cannot ask the server whether a statement commits")
				}
				if stage == Unreplicated && (t.Synchronous == nil || !t.Synchronous()) {
					err = nil // a role whose connection limit is the pool's size must not lose its cancels
				}
				then(stage, over, err)
			})
		})
		if !posted {
			stop()
			b.deps.Cancels.Add(-1)
		}
	}()
}

// question is the one of askCommit whose answer still counts.
type question struct{ stop context.CancelFunc }

func outdate(b *Backend) {
	if b.question != nil {
		b.question.stop()
		b.question = nil
	}
}

// ServerCommits implements Commits with a short connection of the pool's own login, which may see its own processes.
type ServerCommits struct {
	Dialer Dialer
	hosts  sync.Map // *askedHost by host
}

type askedHost struct {
	turns      chan struct{} // with room for maxAsking
	replicated atomic.Bool   // by its last answer

	mu      sync.Mutex // guards what follows; nothing blocks while it is held
	cancels int        // of our own, on their way
	settled time.Time  // when the effects of the last one are over
}

// settling is how long it takes whoever waited for the locks of a cancelled statement to reach a commit.
const settling = 100 * time.Millisecond

func (s *ServerCommits) host(name string) *askedHost {
	v, _ := s.hosts.LoadOrStore(name, &askedHost{turns: make(chan struct{}, maxAsking)})
	h, _ := v.(*askedHost)
	return h
}

// Cancelling implements Commits.
func (s *ServerCommits) Cancelling(host string) (arrived func()) {
	h := s.host(host)
	count := func(n int) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.cancels, h.settled = h.cancels+n, time.Now().Add(settling)
	}
	count(1)
	return func() { count(-1) }
}

// allow returns how much longer a process that was seen running at that time must wait before it is looked at again; 0: it may be cancelled. So a
// cancel of ours does not set a commit going between the question about it and its own cancel.
func (h *askedHost) allow(seen time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cancels > 0 {
		return settling
	}
	if seen.Before(h.settled) {
		return max(time.Until(h.settled), time.Millisecond)
	}
	h.settled = time.Now().Add(settling)
	return 0
}

// maxAsking bounds these connections for each host: no pool counts them, and clients leave in crowds.
const maxAsking = 2

// commitQuery returns a Stage. Behind another pooler the process is not known, so that any counts.
const commitQuery = `SET ROLE NONE; SELECT CASE WHEN pg_catalog.bool_or(wait_event = 'SyncRep') THEN 'waits'
WHEN pg_catalog.current_setting('synchronous_standby_names') = '' THEN 'unreplicated'
WHEN pg_catalog.bool_or(wait_event ILIKE 'wal%%' AND backend_xid IS NOT NULL) THEN 'writes'
ELSE 'runs' END FROM pg_catalog.pg_stat_get_activity(NULL) WHERE pid = %[1]d OR NOT EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity(%[1]d))`

// askAgain is the pause after the answer writesWAL.
const askAgain = 10 * time.Millisecond

// Stage implements Commits.
func (s *ServerCommits) Stage(ctx context.Context, t Target, pid uint32) (Stage, error) {
	h := s.host(t.Host)
	stage, err := s.ask(ctx, t, pid, h)
	if err != nil && !h.replicated.Load() {
		stage = Unreplicated
	}
	return stage, err
}

func (s *ServerCommits) ask(ctx context.Context, t Target, pid uint32, h *askedHost) (Stage, error) {
	select {
	case h.turns <- struct{}{}:
		defer func() { <-h.turns }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	l, err := s.Dialer.Dial(ctx, t)
	if err != nil {
		return "", err
	}
	defer l.discard()
	defer context.AfterFunc(ctx, l.discard)()
	defer l.Conn.Write(terminate) //nolint:errcheck // a courtesy
	for {
		asked := time.Now()
		state, err := askValue(l.Conn, fmt.Sprintf(commitQuery, int32(pid)))
		if err != nil {
			return "", err
		}
		h.replicated.Store(Stage(state) != Unreplicated)
		var again time.Duration
		switch Stage(state) {
		case writesWAL:
			again = askAgain
		case Runs:
			again = h.allow(asked)
		}
		if again == 0 {
			return Stage(state), nil
		}
		if err := pause(ctx, again); err != nil {
			return "", err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// askValue runs a query of one value on a connection at rest.
func askValue(c net.Conn, sql string) (value string, err error) {
	if _, err := c.Write(wire.AppendQuery(nil, sql)); err != nil {
		return "", err
	}
	for answers := pgproto3.NewFrontend(c, c); ; {
		m, err := answers.Receive()
		if err != nil {
			return "", err
		}
		switch m := m.(type) {
		case *pgproto3.DataRow:
			if len(m.Values) == 1 {
				value = string(m.Values[0])
			}
		case *pgproto3.ErrorResponse:
			return "", errors.New(m.Message)
		case *pgproto3.ReadyForQuery:
			if value == "" {
				return "", errNotOneRow
			}
			return value, nil
		}
	}
}
