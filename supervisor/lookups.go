package supervisor

import (
	"context"
	"fmt"
	"sync"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/supervisor/authquery"
)

// lookups find users who are not in the settings: an Asker for each database in which auth_query runs, made when it is first needed.
type lookups struct {
	r      *routeCache
	looks  map[string]*auth.Looks // by shard
	mu     sync.Mutex             // guards askers and closed
	askers map[asked]*authquery.Asker
	closed bool

	failures loglimit.SyncLimiter
}

// newLookups takes over what the lookups of the last settings, which may be nil, have seen of the users.
func newLookups(r *routeCache, before *lookups) *lookups {
	l := &lookups{r: r, looks: map[string]*auth.Looks{}, askers: map[asked]*authquery.Asker{}}
	for name := range r.shards {
		if l.looks[name] = new(auth.Looks); before != nil && before.looks[name] != nil {
			l.looks[name] = before.looks[name]
		}
	}
	return l
}

// Connections of an Asker: that of one database, and the one that all databases of a section "*" share.
const ofOne, ofAny = 4, 16

// asked is what one Asker is for. dbname is "" for the databases of "*": clients that have proved nothing yet choose those names, and must
// not get memory and connections for each.
type asked struct {
	shard, dbname, user, query string
	password                   config.Secret
}

// of returns how the users of a database are looked up; nil: they are not.
func (l *lookups) of(database string, method auth.Method) func(context.Context, string) (*auth.Secret, error) {
	how, ok := l.r.cfg.Lookup(database)
	if err := l.unusable(how); err != nil {
		return func(context.Context, string) (*auth.Secret, error) { return nil, err }
	}
	if !ok {
		return nil
	}
	_, exists := l.r.cfg.Database(database)
	exists = exists || config.IsConsole(database)
	return func(ctx context.Context, user string) (secret *auth.Secret, err error) {
		text, found, err := l.asker(how).Ask(ctx, how.Database.DBName, user)
		// A database that does not exist, here or on the server, looks like a wrong password.
		if err != nil && (exists && !l.madeUp(how.Database) || !authquery.NoDatabase(err)) {
			l.logFailure(database, err)
			return nil, err
		}
		iterations := l.r.cfg.Fencepost.SCRAMIterations
		if !exists || authquery.NoDatabase(err) {
			return l.looks[how.Database.Shard].ForMissingDatabase(method, user, iterations), nil
		}
		if found {
			if secret, err = auth.ParseSecret(user, text); err != nil {
				return nil, err
			}
		}
		secret.SetIterations(iterations)
		return l.looks[how.Database.Shard].OrMock(method, user, secret, iterations), nil
	}
}

// logFailure gives the reason that the client is not told. The session cannot log it, because it may have ended at client_login_timeout.
func (l *lookups) logFailure(database string, err error) {
	if count, due := l.failures.ShouldLog(time.Now()); due {
		l.r.s.log.Warn().Str("database", database).Int("count", count).Err(err).Msg("auth_query failed")
	}
}

// madeUp reports whether a database has no section of its own.
func (l *lookups) madeUp(db *config.Database) bool {
	return l.r.cfg.Databases[db.Name] == nil || db.Name == "*"
}

func (l *lookups) asker(how config.Lookup) *authquery.Asker {
	db := how.Database
	key := asked{db.Shard, db.DBName, how.User, how.Query, how.Password}
	connections := ofOne
	if l.madeUp(db) {
		key.dbname, connections = "", ofAny
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.askers[key]; a != nil {
		return a
	}
	f := &l.r.cfg.Fencepost
	a := authquery.New(l.r.shards[db.Shard], backend.ServerDialer{}, l.r.s.room, backend.Target{User: how.User, Hosts: l.r.rotation(db),
		Source: l.r.s.keys.source(db.Shard, how.User, how.Password), Timeout: f.ServerConnectTimeout, Tune: tune(f), TLS: l.r.tlsKeepers[db.Shard]}, how.Query, connections)
	if l.closed { // a login that outlives its settings
		a.Close()
		return a
	}
	l.askers[key] = a
	return a
}

// close ends the connections. Logins that are under way get their answer.
func (l *lookups) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, a := range l.askers {
		a.Close()
	}
}

// unusable says why auth_dbname cannot serve a lookup.
func (l *lookups) unusable(how config.Lookup) error {
	if how.User == "" || how.DBName == "" {
		return nil
	}
	if how.Database == nil {
		return fmt.Errorf("authentication database %q is not configured", how.DBName)
	}
	if _, off := l.r.s.tree.frontendDeps.DisabledDatabases.Load(how.DBName); off {
		return shared.AuthQueryRefusal{Err: pgerr.AuthDatabaseDisabled(how.DBName)}
	}
	return nil
}
