package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// Login is a user and a database, together with the source of the credentials.
type Login struct {
	User, Database string
	Source         auth.Source
}

// FallbackPoolLogins remembers the latest logins of a shard's pools that a server has accepted. A monitor whose own login is refused borrows one of
// them. Otherwise a standby that is promoted while the primary still runs would go unnoticed. The zero value is empty. It is safe for any
// goroutine.
type FallbackPoolLogins struct {
	mu     sync.Mutex // guards recent; nothing is called while it is held
	recent []Login    // the newest first; the slice is replaced, never changed in place
}

const (
	// maxPoolLogins is how many logins are remembered. It bounds the attempts that a server sees when it refuses every login.
	maxPoolLogins = 3
	// ownLoginRetryInterval is how often a monitor that uses a pool's login tries its own login again.
	ownLoginRetryInterval = 5 * time.Second
)

// RecordAccepted notes a login that a server has just accepted.
func (l *FallbackPoolLogins) RecordAccepted(login Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := append(make([]Login, 0, maxPoolLogins), login)
	for _, o := range l.recent {
		if len(last) < maxPoolLogins && (o.User != login.User || o.Database != login.Database) {
			last = append(last, o)
		}
	}
	l.recent = last
}

// fallbacksFor returns the logins to try, in order, when a monitor's own login has failed. Each user is tried in the monitor's database
// first, because a connection to a pool's database would block DROP DATABASE. l may be nil.
func (l *FallbackPoolLogins) fallbacksFor(own *Config) (all []Login) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.recent {
		for _, database := range []string{own.Database, o.Database} {
			if !slices.ContainsFunc(all, func(a Login) bool { return a.User == o.User && a.Database == database }) {
				all = append(all, Login{o.User, database, o.Source})
			}
		}
	}
	return all
}

// isLoginSpecific reports whether another login may fare better at the same server.
func (f *failure) isLoginSpecific() bool {
	var none *auth.UnavailableError
	return f.kind == Rejected || errors.As(f.err, &none)
}

// isDatabaseSpecific reports whether the same user may fare better in another database. It does not require a particular SQLSTATE, because
// proxies have their own codes for an unknown database.
func (f *failure) isDatabaseSpecific() bool {
	var said *pgconn.PgError
	return f.kind == Rejected && errors.As(f.err, &said) && f.code != pgerr.InvalidPassword && !pgerr.OutOfResources(f.code)
}

// tryOwnLogin tries the monitor's own login in one database after the other, as long as another database may help. It returns the database
// in which the login succeeded, or else the first failure.
func tryOwnLogin(cfg Config, try func(Config) *failure) (database string, first *failure) {
	for _, cfg.Database = range append([]string{cfg.Database}, cfg.Otherwise...) {
		f := try(cfg)
		if f == nil {
			return cfg.Database, nil
		}
		first = cmp.Or(first, f)
		if !f.isDatabaseSpecific() {
			break
		}
	}
	return "", first
}

// withDatabaseFirst returns a copy of the Config that tries the given database first, if that is among its databases. Callers pass the
// database that worked last, because servers log each refusal.
func (c Config) withDatabaseFirst(database string) Config {
	if i := slices.Index(c.Otherwise, database); i >= 0 {
		c.Otherwise = slices.Clone(c.Otherwise)
		c.Database, c.Otherwise[i] = database, c.Database
	}
	return c
}

// tryPoolLogins connects with a pool's login after the monitor's own login has failed. If that succeeds, it adds the borrowed user and
// database to the text of ownLoginFailure.
func (a *connectAttempt) tryPoolLogins(cfg Config) {
	cfg.isOptional = true
	for _, o := range cfg.Borrow.fallbacksFor(&cfg) {
		cfg.User = o.User
		cfg.Database = o.Database
		cfg.Source = o.Source
		f := a.open(cfg)
		if f == nil {
			a.ownLoginFailure.err = fmt.Errorf("%w; the monitor logs in as %q in database %q instead", a.ownLoginFailure.err, o.User, o.Database)
			return
		}
		if !f.isLoginSpecific() {
			return
		}
	}
}

// retryOwnLogin tries the monitor's own login periodically, and reports when it works again. It runs concurrently with the probes, which
// must not wait for a login. It ends with ctx at the latest.
func (w *worker) retryOwnLogin(ctx context.Context) {
	try := func(cfg Config) *failure {
		l, f := connect(ctx, &cfg, new(slowLoginReporter))
		if f == nil {
			l.close()
		}
		return f
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ownLoginRetryInterval):
		}
		if _, f := tryOwnLogin(*w.cfg, try); f == nil {
			w.report(letGo{w, errAdmitted})
			return
		}
	}
}
