// Package tokens logs in to servers with passwords that a program prints: tokens of clouds and of vaults, which last for minutes.
//
// The program runs once for all logins, again before what it printed expires, and again when a server refuses that. While it fails the
// last password is used as long as it is valid; without one logins fail with what the program said. The pauses between failures grow from
// a second to a minute. It stops running for a host that its shard has lost.
package tokens

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/auth"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
)

const (
	// usual is when a password is printed anew that came without its expiry. It is used until a server refuses it or there is a new one.
	usual = 5 * time.Minute
	// young is what a password must be older than for a server's refusal to say that it has expired.
	young = 10 * time.Second
	// The pauses after failures.
	shortest, longest = time.Second, time.Minute
)

// Source is the auth.Source of one user and one program. It is safe for any goroutine.
type Source struct {
	// Wanted, if set before the first login, says whether a password is worth renewing. The server is zero for one that serves all hosts.
	Wanted func(auth.Server) bool

	user string
	args []string
	log  zerolog.Logger

	mu       sync.Mutex // guards what follows
	printers map[string]*printer
	closed   bool
}

// New makes a Source. args are the program and its arguments, in which {user}, {host} and {port} stand for those of the login: with
// {host} it runs for each host. Close ends it.
func New(user string, args []string, log zerolog.Logger) *Source {
	return &Source{user: user, args: args, log: log.With().Str("user", user).Str("program", args[0]).Logger(), printers: map[string]*printer{}}
}

// LogIn implements auth.Source.
func (s *Source) LogIn(ctx context.Context, to auth.Server, login func(*auth.Credentials) error) error {
	p := s.printer(to)
	now, err := p.present(ctx, nil)
	if err != nil {
		return &auth.UnavailableError{User: s.user, Err: err}
	}
	refusal := login(now.credentials)
	if !auth.Refuses(refusal) || time.Since(now.at) < young {
		return refusal
	}
	next, err := p.present(ctx, now)
	if err != nil || next.password == now.password {
		return refusal
	}
	return login(next.credentials)
}

func (s *Source) printer(to auth.Server) *printer {
	fill := strings.NewReplacer("{user}", s.user, "{host}", to.Host, "{port}", to.Port)
	args := slices.Clone(s.args)
	for i := range args {
		args[i] = fill.Replace(args[i])
	}
	key := strings.Join(args, "\x00")
	if !strings.Contains(strings.Join(s.args, ""), "{host}") {
		to = auth.Server{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.printers[key]
	if p == nil {
		p = &printer{user: s.user, host: to.Host, args: args, log: s.log, closed: s.closed}
		p.dropped = func() bool { return s.drop(key, to) }
		s.printers[key] = p
	}
	return p
}

// drop forgets a command that is not wanted, and reports whether it did. A later login begins anew.
func (s *Source) drop(key string, to auth.Server) bool {
	if s.Wanted == nil || s.Wanted(to) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.printers[key]; p != nil {
		p.close()
		delete(s.printers, key)
	}
	return true
}

// Close ends the renewals. Logins that are under way, and later ones, still get a password.
func (s *Source) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, p := range s.printers {
		p.close()
	}
}

// Status is what became of one command.
type Status struct {
	User, Program string
	Host          string    // that it runs for; "" for all
	Printed       time.Time // zero: never
	Expires       time.Time // zero: it did not say
	Failures      int       // since it last succeeded
	Err           error     // of the last one
}

// Status describes each command that was run.
func (s *Source) Status() (all []Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.printers {
		all = append(all, p.status())
	}
	return all
}

// printed is a password with its dates.
type printed struct {
	password    string
	credentials *auth.Credentials
	at, expires time.Time // zero: it did not say
}

func (p *printed) valid() bool {
	return p != nil && (p.expires.IsZero() || time.Now().Before(p.expires))
}

// printer is one command.
type printer struct {
	user, host string
	args       []string
	log        zerolog.Logger
	dropped    func() bool // asked before each renewal, without mu

	mu       sync.Mutex // guards what follows
	last     *printed
	running  chan struct{} // closed when the run has ended; nil: none
	renewal  *time.Timer
	failures int
	err      error
	retry    time.Time        // no run before it, after a failure
	told     loglimit.Limiter // of failures
	closed   bool
}

// errOver is for a program that succeeds with what is of no use any more.
var errOver = errors.New("password_command printed a password that has expired")

// present returns a password that is valid and another one than old, which a server refused; nil: any. It waits for a run until ctx ends.
func (p *printer) present(ctx context.Context, old *printed) (*printed, error) {
	for waited := false; ; waited = true {
		p.mu.Lock()
		last, err, running := p.last, p.err, p.running
		if running == nil && !waited && !time.Now().Before(p.retry) && (!last.valid() || last == old) {
			running = p.start()
		}
		p.mu.Unlock()
		switch {
		case last.valid() && last != old:
			return last, nil
		case running == nil && err != nil:
			return nil, err
		case running == nil:
			return nil, errOver
		}
		select {
		case <-running:
		case <-ctx.Done():
			return nil, fmt.Errorf("password_command has not ended yet: %w", ctx.Err())
		}
	}
}

// start runs the command on a goroutine that ends with it. mu is held.
func (p *printer) start() chan struct{} {
	done := make(chan struct{})
	p.running = done
	ended := func(got *printed, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running = nil
		if err != nil {
			p.failed(err)
		} else {
			p.succeeded(got)
		}
		close(done)
	}
	guard.Go(func(failure *guard.Panic) { ended(nil, failure) }, func() {
		got, err := run(p.args)
		if err == nil {
			got.credentials = auth.NewCredentials(p.user, got.password)
		}
		ended(got, err)
	})
	return done
}

func (p *printer) succeeded(got *printed) {
	if p.failures > 0 {
		p.log.Info().Int("failures", p.failures).Msg("password_command succeeds again")
	}
	p.last, p.err, p.failures, p.retry = got, nil, 0, time.Time{}
	after := usual
	if !got.expires.IsZero() {
		after = max(got.expires.Sub(got.at)*4/5, shortest)
	}
	p.renewAfter(after)
}

func (p *printer) failed(err error) {
	pause := min(shortest<<min(p.failures, 10), longest)
	p.failures++
	p.err, p.retry = err, time.Now().Add(pause)
	if _, due := p.told.ShouldLog(time.Now()); due {
		p.log.Warn().Err(err).Int("failures", p.failures).Bool("still_valid", p.last.valid()).Msg("password_command failed")
	}
	p.renewAfter(pause)
}

// renewAfter has the command run again before anybody waits for it.
func (p *printer) renewAfter(d time.Duration) {
	if p.closed {
		return
	}
	if p.renewal != nil {
		p.renewal.Stop()
	}
	p.renewal = guard.AfterFunc(guard.LogOnly, d, func() {
		if p.dropped() {
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.running == nil && !p.closed {
			p.start()
		}
	})
}

func (p *printer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed = true; p.renewal != nil {
		p.renewal.Stop()
	}
}

func (p *printer) status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{User: p.user, Program: p.args[0], Host: p.host, Failures: p.failures, Err: p.err}
	if p.last != nil {
		s.Printed, s.Expires = p.last.at, p.last.expires
	}
	return s
}
