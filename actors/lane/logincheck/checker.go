// Package logincheck finds out whether a server would still accept the login of a pool that has open connections. PostgreSQL checks a
// password, VALID UNTIL and pg_hba.conf only when a connection logs in, and no query tells an ordinary role about them. Without a check,
// new clients would go on using connections that were opened before their access was revoked.
//
// A check is one more login, which is closed at once. Only a new client causes it, and a server gets one a second on average. Its result
// concerns only new clients: the pool keeps its connections, so connected clients stay, as they would at the server
// (docs/dev/decisions/0139-a-new-client-needs-a-recent-server-login.md).
package logincheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

const (
	// dueAfter is the age of a pool's last login at which a new client causes a check. Until trustedFor the client does not wait for the
	// check, so a busy pool's clients never do.
	dueAfter   = 10 * time.Second
	trustedFor = 15 * time.Second
	// maxWait bounds a client's wait for a check, since the server may be slow or frozen.
	maxWait = 2 * time.Second
	// forgetAfter bounds the memory, since clients choose the names of databases. A pool without a record is checked at its next client.
	forgetAfter = time.Hour
)

// Account is a user at one server, with the credentials that Fencepost has for it. Other credentials make another Account, to which
// earlier results do not apply.
type Account struct {
	Host, User string
	Source     auth.Source
	// Learnt counts the keys that clients' logins have added to Source.
	Learnt int
}

// Login is the login of one pool. It includes the database, because pg_hba.conf may reject a user for only one.
type Login struct {
	Account
	Database string
}

// Outcome is a server's answer to a check. The zero value means that the server has not decided, because it is full or absent.
type Outcome struct {
	IsAccepted bool
	Refusal    *pgerr.Error
	// AlsoRefused lists the Account's databases that verify the password which the server has refused.
	AlsoRefused []string
}

// Attempt logs in to a server once, and blocks until it has the outcome.
type Attempt func(context.Context) Outcome

// Pool is the pool for which a client logs in.
type Pool interface {
	// NewLoginAttempt is called on the goroutine of Checker.Admit, and only if a check is queued. The check is dropped when the context
	// ends.
	NewLoginAttempt() (context.Context, Attempt)
}

// Checker keeps the last login of each pool of a process, and paces the checks. It is safe for concurrent use. The zero value is ready to
// use.
type Checker struct {
	mu      sync.Mutex // guards everything that the maps lead to; no Attempt runs while it is held
	records map[Login]*record
	servers map[string]*server
	sweptAt time.Time
}

// record holds the time and the result of a Login's last attempt.
type record struct {
	server  *server
	triedAt time.Time // when the last login began
	refusal *pgerr.Error
	// isAboutPassword says that the refusal applies to the Account's other databases too.
	isAboutPassword bool
	pending         *Check // queued or running
}

// Check is a login that is queued or running.
type Check struct {
	checker   *Checker
	login     Login
	record    *record
	ctx       context.Context
	attempt   Attempt
	startedAt time.Time // zero while it is queued
	done      chan struct{}
}

// Admit decides about a new client of a pool, and causes a check if one is due. It does not block. If it returns a Check, the caller must
// call its Wait for the decision. Otherwise refusal is the decision, and nil admits the client.
func (c *Checker) Admit(login Login, pool Pool) (awaited *Check, refusal *pgerr.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	r := c.recordOf(login, now)
	if !r.isDue(now) {
		return nil, nil
	}
	wasQueued := r.pending != nil
	if !wasQueued {
		c.enqueue(login, r, pool, now)
	}
	k := r.pending
	isRefused := r.refusal != nil
	isRecent := now.Sub(r.triedAt) < trustedFor
	if k == nil || isRecent && !isRefused {
		return nil, r.refusal
	}
	// A refused application that tries again without end must not use up the savings.
	mayJumpQueue := !isRecent && (!isRefused || !wasQueued)
	if mayJumpQueue && !k.hasStarted() && r.server.hasSavings(now) {
		c.start(k, now)
	}
	endsSoon := k.hasStarted() && now.Sub(k.startedAt) < maxWait
	if endsSoon || isRefused { // A client that would be refused loses nothing by waiting for its turn.
		return k, nil
	}
	return nil, nil
}

func (c *Checker) enqueue(login Login, r *record, pool Pool, now time.Time) {
	ctx, attempt := pool.NewLoginAttempt()
	r.pending = &Check{checker: c, login: login, record: r, ctx: ctx, attempt: attempt, done: make(chan struct{})}
	r.server.add(r.pending)
	if !r.server.isScheduled {
		c.takeTurn(r.server, now)
	}
}

// Wait returns the server's refusal, or nil to admit the client. It blocks for maxWait at most, and then goes by the previous result.
func (k *Check) Wait() *pgerr.Error {
	select {
	case <-k.done:
	case <-time.After(maxWait):
	}
	k.checker.mu.Lock()
	defer k.checker.mu.Unlock()
	return k.record.refusal
}

// NoteAccepted records a successful login of the pool itself, which is as good as a check.
func (c *Checker) NoteAccepted(login Login, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note(login, began, Outcome{IsAccepted: true})
}

// isDue reports whether a new client causes a check. After a refusal each client does, because the cause may have been mended just now.
func (r *record) isDue(now time.Time) bool {
	return r.refusal != nil || now.Sub(r.triedAt) >= dueAfter
}

func (c *Checker) recordOf(login Login, now time.Time) *record {
	if now.Sub(c.sweptAt) >= forgetAfter {
		c.sweep(now)
	}
	if r := c.records[login]; r != nil {
		return r
	}
	if c.records == nil {
		c.records = map[Login]*record{}
		c.servers = map[string]*server{}
	}
	if c.servers[login.Host] == nil {
		c.servers[login.Host] = &server{}
	}
	r := &record{server: c.servers[login.Host]}
	r.server.pools++
	c.records[login] = r
	return r
}

// sweep forgets the pools that have had no login for long, and the servers that have no pool then.
func (c *Checker) sweep(now time.Time) {
	c.sweptAt = now
	for login, r := range c.records {
		if r.pending == nil && now.Sub(r.triedAt) >= forgetAfter {
			delete(c.records, login)
			r.server.pools--
		}
	}
	maps.DeleteFunc(c.servers, func(_ string, s *server) bool { return s.pools == 0 })
}

// note records the outcome of a login, unless a later login has already ended.
func (c *Checker) note(login Login, began time.Time, outcome Outcome) {
	r := c.recordOf(login, began)
	if began.Before(r.triedAt) {
		return
	}
	r.triedAt = began
	switch {
	case outcome.IsAccepted:
		if r.isAboutPassword {
			c.forgetPasswordRefusals(login.Account)
		}
		*r = record{server: r.server, triedAt: began, pending: r.pending}
	case outcome.Refusal != nil:
		r.refusal = outcome.Refusal
		r.isAboutPassword = slices.Contains(outcome.AlsoRefused, login.Database)
		if r.isAboutPassword {
			c.spreadPasswordRefusal(login.Account, outcome)
		}
	}
}

// spreadPasswordRefusal spares a user with hundreds of databases as many checks before its old password stops working everywhere.
func (c *Checker) spreadPasswordRefusal(account Account, outcome Outcome) {
	for _, database := range outcome.AlsoRefused {
		if r := c.records[Login{account, database}]; r != nil && r.refusal == nil {
			r.refusal = outcome.Refusal
			r.isAboutPassword = true
		}
	}
}

// forgetPasswordRefusals undoes spreadPasswordRefusal. Each of those pools is checked at its next client.
func (c *Checker) forgetPasswordRefusals(account Account) {
	for login, r := range c.records {
		if login.Account == account && r.isAboutPassword {
			*r = record{server: r.server, pending: r.pending}
		}
	}
}

// start runs a check on a goroutine of its own, which ends with the login.
func (c *Checker) start(k *Check, now time.Time) {
	k.startedAt = now
	k.record.server.spend(now)
	end := func(outcome Outcome) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.note(k.login, now, outcome)
		k.finish()
	}
	guard.Go(func(*guard.Panic) { end(Outcome{}) }, func() { end(k.attempt(k.ctx)) })
}

// takeTurn starts the next queued check of a server, if its budget allows that, and schedules the next turn while checks are queued.
func (c *Checker) takeTurn(s *server, now time.Time) {
	for k := s.take(now); k != nil; k = s.take(now) {
		switch {
		case k.hasStarted():
		case k.ctx.Err() != nil, !k.record.isDue(now):
			k.finish()
		default:
			s.noteTurn(k, now)
			c.start(k, now)
		}
	}
	s.isScheduled = s.hasQueued()
	if s.isScheduled {
		c.scheduleTurn(s, s.untilNextTurn(now))
	}
}

// scheduleTurn starts the server's timer. After a panic it starts it again, because nothing else would empty the queue.
func (c *Checker) scheduleTurn(s *server, delay time.Duration) {
	guard.AfterFunc(func(*guard.Panic) { c.scheduleTurn(s, interval) }, delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.takeTurn(s, time.Now())
	})
}

func (k *Check) hasStarted() bool { return !k.startedAt.IsZero() }

func (k *Check) finish() {
	k.record.pending = nil
	close(k.done)
}
