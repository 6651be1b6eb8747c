// Package authquery looks up users who are not in the settings: an Asker runs auth_query on a server, over connections of its own. They
// carry nothing that a client has asked for: neither its settings, nor its name other than as a parameter of the query.
package authquery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/connreserve"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

const (
	// maxLosses is how many new connections may end during one Ask: the query itself may be what ends them.
	maxLosses = 3
	// surplus takes the place of unused for all but one connection to a place, because the server may have no other room for the pools.
	surplus = time.Second
	// unused is when an idle connection is closed.
	unused = time.Minute
	// patience bounds an answer on a connection that was idle, which a NAT may have forgotten. The query is then repeated on a new one.
	patience = 5 * time.Second
	// margin is how long before the end of a client's login its query is given up, so that the client hears of the failed lookup.
	margin = time.Second
	// pause is the time between attempts while no server answers.
	pause = 100 * time.Millisecond
	// glance is how often a query that waits looks for a new primary.
	glance = 20 * time.Millisecond
)

// Asker runs one query in the databases of one shard. It is safe for any goroutine.
type Asker struct {
	shard  *shard.Shard
	dialer backend.Dialer
	room   *connreserve.SlotRequests
	target backend.Target
	query  string
	turns  chan struct{}

	mu      sync.Mutex // guards what follows
	idle    []*link
	busy    []*link // those that run the query now
	closed  bool
	tidies  bool      // a timer will call tidy
	vacated time.Time // by Vacate, last
}

// place is where the query runs.
type place struct{ host, database string }

// link is a connection to a place. It belongs to the Asker's idle ones or to one Ask.
type link struct {
	place
	conn   *sideconn.Conn
	last   time.Time
	opened time.Time     // when the login began
	took   time.Duration // by the last query
	// asLogin says that the query needs the privileges of auth_user itself, which its default role lacks.
	asLogin bool
}

// New makes an Asker. target is the login, without a database and a host: that is the shard's primary, or a standby while there is none.
// connections is how many queries run at once; the other logins wait for their turn.
func New(s *shard.Shard, d backend.Dialer, r *connreserve.SlotRequests, target backend.Target, query string, connections int) *Asker {
	return &Asker{shard: s, dialer: d, room: r, target: target, query: query, turns: make(chan struct{}, connections)}
}

// Errors of an answer that says nothing about the user.
var (
	errRows    = errors.New("auth_query returned more than one row")
	errColumns = errors.New("auth_query must return two columns, the name and the secret")
	errName    = errors.New("auth_query returned another user's row")
	errBusy    = errors.New("too many lookups at once: auth_query could not start in time")
	errNobody  = errors.New("no server to run auth_query on")
	errLost    = errors.New("the connection ended during auth_query")
)

// NoDatabase reports whether an error of Ask says that the server has no such database.
func NoDatabase(err error) bool {
	var refused *pgconn.PgError
	return errors.As(err, &refused) && refused.Code == pgerr.InvalidCatalogName
}

// Ask returns a user's secret as the server stores it, "" for one without a password. found is false if there is no such user. It tries
// again until ctx ends while servers cannot be reached; an answer that makes no sense, or none at all, is an error at once.
func (a *Asker) Ask(ctx context.Context, database, user string) (secret string, found bool, err error) {
	select {
	case a.turns <- struct{}{}:
	case <-ctx.Done():
		return "", false, errBusy
	}
	defer func() { <-a.turns }()
	err = errNobody
	for losses := 0; ; {
		for _, host := range a.hosts() {
			var again bool
			secret, found, again, err = a.askHost(ctx, place{host, database}, user)
			if errors.Is(err, errLost) {
				losses++
			}
			if !again || losses == maxLosses || ctx.Err() != nil {
				return secret, found, err
			}
		}
		select {
		case <-ctx.Done():
			return "", false, err
		case <-time.After(pause):
		}
	}
}

// hosts are where to ask, the best first.
func (a *Asker) hosts() (all []string) {
	v := a.shard.View()
	if v.Elected != "" {
		all = append(all, v.Elected)
	}
	for _, h := range slices.Concat(v.Standbys, []string{v.Reader}, v.Candidates) {
		if h != "" && !slices.Contains(all, h) {
			all = append(all, h)
		}
	}
	return all
}

// askHost asks one host. again: it could not be reached, ended the connection, or another host was elected meanwhile.
func (a *Asker) askHost(ctx context.Context, at place, user string) (secret string, found, again bool, err error) {
	deadline, _ := ctx.Deadline() // Without one, patience applies.
	// A client that leaves interrupts neither the login nor the query, which would cost the connection. Each has its own time limit.
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	elected := a.shard.View().Elected
	guard.GoRestartOnPanic(ctx.Done(), func() { a.watchElection(ctx, at.host, elected, stop) })
	l, fresh := a.popIdle(at), false
	for {
		if l == nil {
			if l, err = a.open(ctx, at); err != nil {
				return "", false, passes(err), err
			}
			fresh = true
		}
		limit := max(patience, 2*l.took)
		if fresh {
			limit = max(patience, time.Until(deadline.Add(-margin)))
		}
		secret, found, err = a.askOn(ctx, l, user, limit)
		switch {
		case !l.conn.IsClosed():
			a.put(l)
			return secret, found, err != nil && ctx.Err() != nil, err
		case ctx.Err() != nil, fresh && errors.Is(err, context.DeadlineExceeded):
			return "", false, ctx.Err() != nil, err
		case fresh:
			return "", false, true, fmt.Errorf("%w: %w", errLost, err)
		}
		l = nil // It had ended while it was idle, or a NAT had forgotten it.
	}
}

// askOn runs the query on a connection, which counts as busy meanwhile.
func (a *Asker) askOn(ctx context.Context, l *link, user string, limit time.Duration) (secret string, found bool, err error) {
	a.mu.Lock()
	a.busy = append(a.busy, l)
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.busy = slices.DeleteFunc(a.busy, func(other *link) bool { return other == l })
	}()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return l.lookUpSecret(ctx, a.query, user)
}

// noteLogin has the pools make way at a full server, but only for the first connection to a place. The lookups can share that one.
func (a *Asker) noteLogin(at place, err error) {
	a.mu.Lock()
	hasOne := slices.ContainsFunc(slices.Concat(a.idle, a.busy), func(l *link) bool { return l.place == at })
	a.mu.Unlock()
	if !hasOne {
		a.room.RecordInternalLoginResult(connreserve.Login{Host: at.host, User: a.target.User, Database: at.database}, err)
	}
}

// watchElection calls stop when a host other than the asked one becomes the primary: a frozen server must not hold logins beyond its
// failover. It ends with ctx.
func (a *Asker) watchElection(ctx context.Context, asked, before string, stop func()) {
	tick := time.NewTicker(glance)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if now := a.shard.View().Elected; now != "" && now != before && now != asked {
				stop()
			}
		}
	}
}

// passes reports whether a failed login is worth another try: the server cannot be reached, starts, stops or is full.
func passes(err error) bool {
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		return strings.HasPrefix(refused.Code, "57") || strings.HasPrefix(refused.Code, "53")
	}
	return !errors.As(err, new(*pgerr.Error)) // auth_user lacks what the server asks for
}

// popIdle returns the idle connection to the place that was used last, so that the others can expire. Where there is none it returns
// nil, and closes the oldest other one to make room.
func (a *Asker) popIdle(at place) *link {
	var oldest *link
	defer func() { oldest.close() }()
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, l := range slices.Backward(a.idle) {
		if l.place == at {
			a.idle = slices.Delete(a.idle, i, i+1)
			return l
		}
	}
	if len(a.idle)+len(a.turns) > cap(a.turns) {
		oldest, a.idle = a.idle[0], a.idle[1:]
	}
	return nil
}

// put gives a connection back, or closes it after Close and Vacate.
func (a *Asker) put(l *link) {
	l.last = time.Now()
	guard.WithLock(&a.mu, func() {
		if !a.closed && !l.opened.Before(a.vacated) {
			a.idle = append(a.idle, l)
			l = nil
			a.tidyLater()
		}
	})
	l.close()
}

// tidyLater keeps a timer running while there are idle connections. With mu held.
func (a *Asker) tidyLater() {
	if !a.tidies && len(a.idle) > 0 {
		a.tidies = true
		guard.AfterFunc(func(*guard.Panic) { a.tidyAgain() }, time.Second, a.tidy)
	}
}

// tidy closes what was idle for too long, or keeps its server from shutting down.
func (a *Asker) tidy() {
	closing := a.shard.View().Closing
	kept := a.lastUsed()
	a.end(func(l *link) bool {
		limit := surplus
		if kept[l.place] == l {
			limit = unused
		}
		return time.Since(l.last) >= limit || slices.Contains(closing, l.host)
	})
	a.tidyAgain()
}

func (a *Asker) tidyAgain() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tidies = false
	a.tidyLater()
}

// lastUsed returns for each place the idle connection that was given back last.
func (a *Asker) lastUsed() map[place]*link {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := map[place]*link{}
	for _, l := range a.idle {
		last[l.place] = l
	}
	return last
}

// Close ends the idle connections at once, and the others when they are given back.
func (a *Asker) Close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.end(func(*link) bool { return true })
}

// Vacate ends the idle connections to some databases at once, and all others when they are given back next.
func (a *Asker) Vacate(which func(database string) bool) {
	a.mu.Lock()
	a.vacated = time.Now()
	a.mu.Unlock()
	a.end(func(l *link) bool { return which(l.database) })
}

func (a *Asker) end(which func(*link) bool) {
	var over []*link
	guard.WithLock(&a.mu, func() {
		a.idle = slices.DeleteFunc(a.idle, func(l *link) bool {
			if !which(l) {
				return false
			}
			over = append(over, l)
			return true
		})
	})
	for _, l := range over {
		l.close()
	}
}

func (l *link) close() {
	if l != nil {
		l.conn.Close()
	}
}

func (a *Asker) open(ctx context.Context, at place) (*link, error) {
	t := a.target
	t.Host, t.Database, t.Name = at.host, at.database, a.shard.NameOf(at.host)
	t.Refusals = &a.shard.Refusals // A client waits, so nothing is withheld. Other logins of this user learn from the answer.
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	began := time.Now()
	conn, err := backend.OpenSideConn(ctx, a.dialer, t)
	a.noteLogin(at, err)
	if err != nil {
		return nil, err
	}
	return &link{place: at, conn: conn, opened: began}, nil
}
