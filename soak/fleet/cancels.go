package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/raw"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

// Cancels says how many cancels are sent in RandomCancels.
type Cancels struct {
	Count    int    // cancels of statements that run; at least that many
	Seed     uint64 // of every choice
	Failover bool   // there is one meanwhile: what ends statements and sessions because of it is no error
}

// CancelResult is what came of them.
type CancelResult struct {
	Sent      int             // of statements that had said that they run
	Took      []time.Duration // from the request to the error, of those that took effect
	TookFar   []time.Duration // those of them that were sent to another member
	Missed    int             // without effect
	Foreign   int             // statements nobody cancelled that ended with 57014
	Untouched int             // statements nobody cancelled that ended as they should
	Far       int             // of Sent: to another member than the session's
	Nonsense  int             // cancels with a key nobody has
	Broken    int             // statements and logins that a failover ended
	Errors    []string        // anything else
}

// String is a line of figures.
func (r CancelResult) String() string {
	broken := ""
	if r.Broken > 0 {
		broken = fmt.Sprintf("%d ended by a failover; ", r.Broken)
	}
	return fmt.Sprintf("%d cancels, %d of them sent to another member, took effect after p50 %s p99 %s (at another member p50 %s p99 %s), %d without effect; %d statements were left alone, %d hit by a foreign cancel; %d cancels of nobody; %s%d errors %v",
		r.Sent, r.Far, quantile(r.Took, 0.5), quantile(r.Took, 0.99), quantile(r.TookFar, 0.5), quantile(r.TookFar, 0.99), r.Missed, r.Untouched, r.Foreign, r.Nonsense, broken, len(r.Errors), r.Errors[:min(len(r.Errors), 3)])
}

// add counts what came of others in.
func (r *CancelResult) add(o CancelResult) {
	r.Sent, r.Missed, r.Foreign, r.Untouched = r.Sent+o.Sent, r.Missed+o.Missed, r.Foreign+o.Foreign, r.Untouched+o.Untouched
	r.Far, r.Nonsense, r.Broken = r.Far+o.Far, r.Nonsense+o.Nonsense, r.Broken+o.Broken
	r.Took, r.TookFar, r.Errors = append(r.Took, o.Took...), append(r.TookFar, o.TookFar...), append(r.Errors, o.Errors...)
}

func quantile(values []time.Duration, q float64) time.Duration {
	return figures.Quantile(values, q).Round(100 * time.Microsecond)
}

const (
	queryCanceled = "57014"

	cancelled = 60 * time.Second      // how long a statement would run that is cancelled
	spared    = 15 * time.Millisecond // one that is not
	answers   = 45 * time.Second
)

// RandomCancels has sessions on all members run statements, of which some are cancelled by way of a member picked at random.
func (l *Lab) RandomCancels(ctx context.Context, c Cancels) (CancelResult, error) {
	var sessions [12]canceller
	var sent atomic.Int64
	var all sync.WaitGroup
	for i := range sessions {
		p := &sessions[i]
		*p = canceller{lab: l, member: l.Members[i%len(l.Members)], sent: &sent, dice: rand.New(rand.NewPCG(c.Seed, uint64(i))),
			protocol: []string{"3.0", "3.2"}[i/len(l.Members)%2], database: []string{"transaction", "session"}[i%2]}
		all.Go(func() {
			err := p.run(ctx, c.Count)
			for c.Failover && broken(err) && ctx.Err() == nil {
				p.r.Broken++
				err = p.run(ctx, c.Count)
			}
			if err != nil {
				p.r.Errors = []string{err.Error()}
			}
		})
	}
	all.Wait()
	var r CancelResult
	for _, p := range sessions {
		r.add(p.r)
	}
	return r, ctx.Err()
}

// broken reports whether an error is what a failover does to a session: it, or its statement, has ended, or a login finds no
// primary.
func broken(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return strings.HasPrefix(e.Code, "08") || strings.HasPrefix(e.Code, "57P")
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// canceller is a session, one after the other.
type canceller struct {
	lab                *Lab
	member             *Member
	database, protocol string
	dice               *rand.Rand
	conn               *raw.Conn
	sent               *atomic.Int64 // by all sessions
	r                  CancelResult
}

func (p *canceller) run(ctx context.Context, count int) error {
	meter := new(raw.Meter)
	conn, err := raw.Open(ctx, raw.Login{Addr: p.member.Addr, User: User, Database: p.database, Protocol: p.protocol}, meter)
	if err != nil {
		return fmt.Errorf("login at %s: %w", p.member.Name, err)
	}
	defer conn.Close()
	p.conn = conn
	for ctx.Err() == nil && p.sent.Load() < int64(count) {
		if p.dice.IntN(3) == 0 {
			err = p.spare(ctx)
		} else {
			err = p.cancel(ctx)
		}
		if err != nil {
			return fmt.Errorf("session at %s, protocol %s: %w", p.member.Name, p.protocol, err)
		}
	}
	return nil
}

// begin runs a statement that says that it has begun.
func (p *canceller) begin(runs time.Duration) (err error) {
	defer try.Catch(&err)
	sql := fmt.Sprintf("DO $$BEGIN RAISE NOTICE 'begun'; PERFORM pg_sleep(%f); END$$", runs.Seconds())
	until := time.Now().Add(answers)
	try.To(p.conn.Send(until, &pgproto3.Query{String: sql}))
	for {
		msg := try.Get(p.conn.Receive(until))
		switch m := msg.(type) {
		case *pgproto3.NoticeResponse:
			return nil
		case *pgproto3.ErrorResponse:
			return fmt.Errorf("before it began: %w", pgconn.ErrorResponseToPgError(m))
		}
	}
}

// ends reads up to the end of the statement, and returns its SQLSTATE.
func (p *canceller) ends(limit time.Duration) (code string, err error) {
	until := time.Now().Add(limit)
	for {
		msg, err := p.conn.Receive(until)
		if err != nil {
			return code, err
		}
		switch m := msg.(type) {
		case *pgproto3.ErrorResponse:
			code = m.Code
		case *pgproto3.ReadyForQuery:
			return code, nil
		}
	}
}

// spare runs a statement that nobody cancels, sometimes beside a cancel with a key nobody has.
func (p *canceller) spare(ctx context.Context) error {
	if err := p.begin(spared); err != nil {
		return err
	}
	if p.dice.IntN(4) == 0 {
		p.r.Nonsense++
		secret := slices.Clone(p.conn.Secret)
		secret[p.dice.IntN(len(secret))] ^= 1 << (2 + p.dice.IntN(6)) // the other bits may be a count
		pid := p.conn.PID
		if p.dice.IntN(2) == 0 { // of a member there is not
			pid |= 0x3f00 // of its number
		}
		if err := p.any().Cancel(ctx, CancelKey{pid, secret}); err != nil {
			return fmt.Errorf("a cancel with an unknown key: %w", err)
		}
	}
	code, err := p.ends(answers)
	switch {
	case err != nil:
		return err
	case code == "":
		p.r.Untouched++
	case code == queryCanceled:
		p.r.Foreign++
	default:
		return &pgconn.PgError{Severity: "ERROR", Code: code, Message: "a statement that nobody cancelled"}
	}
	return nil
}

func (p *canceller) any() *Member { return p.lab.Members[p.dice.IntN(len(p.lab.Members))] }

// cancel runs a statement and cancels it.
func (p *canceller) cancel(ctx context.Context) error {
	if err := p.begin(cancelled); err != nil {
		return err
	}
	by := p.any()
	asked := time.Now()
	closed := make(chan error, 1)
	go func() { closed <- by.Cancel(ctx, CancelKey{p.conn.PID, p.conn.Secret}) }() // ends with it, which is bounded
	code, err := p.ends(cancelled + answers)
	took := time.Since(asked)
	if cerr := <-closed; cerr != nil {
		return fmt.Errorf("a cancel at %s: %w", by.Name, cerr)
	}
	if err != nil {
		return err
	}
	if code == "" || code == queryCanceled {
		p.sent.Add(1)
		p.r.Sent++
		if by != p.member {
			p.r.Far++
		}
	}
	switch {
	case code == queryCanceled:
		p.r.Took = append(p.r.Took, took)
		if by != p.member {
			p.r.TookFar = append(p.r.TookFar, took)
		}
	case code == "":
		p.r.Missed++
	default:
		return &pgconn.PgError{Severity: "ERROR", Code: code, Message: "a cancelled statement"}
	}
	return nil
}

// CancelKey is a session's.
type CancelKey struct {
	PID    uint32
	Secret []byte
}

// Cancel sends a cancel request to the member and waits until it closes the connection.
func (m *Member) Cancel(ctx context.Context, k CancelKey) error {
	ctx, cancel := context.WithTimeout(ctx, answers)
	defer cancel()
	return new(raw.Meter).Cancel(ctx, m.Addr, k.PID, k.Secret)
}
