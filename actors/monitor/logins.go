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

// Login is who logs in to which database, and with what.
type Login struct {
	User, Database string
	Source         auth.Source
}

// Logins are the last ones with which pools of a shard got in. A monitor whose own login is refused borrows one: nobody else would
// see a standby promoted beside the living primary. The zero value has none. Safe for any goroutine.
type Logins struct {
	mu   sync.Mutex // guards last; nothing is called while it is held
	last []Login    // the newest first; replaced, never changed
}

const (
	// maxLogins bounds the attempts that a server sees when it refuses everybody.
	maxLogins = 3
	// ownAgain is how often a monitor with a borrowed login tries its own.
	ownAgain = 5 * time.Second
)

// Lend notes a login that a server has just accepted.
func (l *Logins) Lend(login Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := append(make([]Login, 0, maxLogins), login)
	for _, o := range l.last {
		if len(last) < maxLogins && (o.User != login.User || o.Database != login.Database) {
			last = append(last, o)
		}
	}
	l.last = last
}

// instead are the logins to try in the place of a monitor's own, in order. Its own database comes first: a connection to a pool's
// stands in the way of DROP DATABASE. l may be nil.
func (l *Logins) instead(own *Config) (all []Login) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.last {
		for _, database := range []string{own.Database, o.Database} {
			if !slices.ContainsFunc(all, func(a Login) bool { return a.User == o.User && a.Database == database }) {
				all = append(all, Login{o.User, database, o.Source})
			}
		}
	}
	return all
}

// concernsLogin reports whether another login may fare better at the same server.
func (f *failure) concernsLogin() bool {
	var none *auth.UnavailableError
	return f.kind == Rejected || errors.As(f.err, &none)
}

// concernsDatabase reports whether the same user may fare better in another database. Proxies have codes of their own for one that
// they do not know.
func (f *failure) concernsDatabase() bool {
	var said *pgconn.PgError
	return f.kind == Rejected && errors.As(f.err, &said) && f.code != pgerr.InvalidPassword && !pgerr.OutOfResources(f.code)
}

// asItself tries the monitor's own login in one database after the other. It returns the one that let it in, or the first failure.
func asItself(cfg Config, try func(Config) *failure) (database string, first *failure) {
	for _, cfg.Database = range append([]string{cfg.Database}, cfg.Otherwise...) {
		f := try(cfg)
		if f == nil {
			return cfg.Database, nil
		}
		if first = cmp.Or(first, f); !f.concernsDatabase() {
			break
		}
	}
	return "", first
}

// preferring returns the Config with one of its databases in the first place. It is for the one that worked last: servers log each refusal.
func (c Config) preferring(database string) Config {
	if i := slices.Index(c.Otherwise, database); i >= 0 {
		c.Otherwise = slices.Clone(c.Otherwise)
		c.Database, c.Otherwise[i] = database, c.Database
	}
	return c
}

// borrow connects with a pool's login after the monitor's own has failed. If that succeeds, the failure says so.
func (a *attempt) borrow(cfg Config) {
	cfg.isBorrowed = true
	for _, o := range cfg.Borrow.instead(&cfg) {
		cfg.User, cfg.Database, cfg.Source = o.User, o.Database, o.Source
		f := a.open(cfg)
		if f == nil {
			a.failed.err = fmt.Errorf("%w; the monitor logs in as %q in database %q instead", a.failed.err, o.User, o.Database)
			return
		}
		if !f.concernsLogin() {
			return
		}
	}
}

// tryOwn reports when the monitor's own login works again. It runs beside the probes, which must not wait for a login, and ends with
// ctx at the latest.
func (w *worker) tryOwn(ctx context.Context) {
	try := func(cfg Config) *failure {
		l, f := connect(ctx, &cfg, new(lateness))
		if f == nil {
			l.close()
		}
		return f
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ownAgain):
		}
		if _, f := asItself(*w.cfg, try); f == nil {
			w.report(letGo{w, errAdmitted})
			return
		}
	}
}
