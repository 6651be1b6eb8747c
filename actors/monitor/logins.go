package monitor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"fencepost/internal/auth"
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

// borrow connects with a pool's login after the monitor's own has failed, within limit for all attempts. It returns the link and what
// is to be said of it, or nil and own.
func (w *worker) borrow(own *failure, limit time.Duration) (*link, *failure) {
	end := time.Now().Add(limit)
	for _, o := range w.cfg.Borrow.instead(w.cfg) {
		cfg := *w.cfg
		cfg.User, cfg.Database, cfg.Source = o.User, o.Database, o.Source
		l, f := connect(w.life, &cfg, time.Until(end))
		if f == nil {
			ctx, stop := context.WithCancel(w.life)
			w.endTrials = stop
			go w.tryOwn(ctx, limit)
			return l, &failure{kind: own.kind, code: own.code, err: fmt.Errorf("%w; it asks as %q in database %q instead", own.err, o.User, o.Database)}
		}
		if !f.concernsLogin() {
			break
		}
	}
	return nil, own
}

// tryOwn reports when the monitor's own login works again. It runs beside the probes, which must not wait for a login, and ends with
// ctx at the latest.
func (w *worker) tryOwn(ctx context.Context, limit time.Duration) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ownAgain):
		}
		if l, f := connect(ctx, w.cfg, limit); f == nil {
			l.close()
			w.report(admitted{w})
			return
		}
	}
}
