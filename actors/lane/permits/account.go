package permits

import (
	"cmp"
	"slices"

	"fencepost/internal/mono"
)

// Pool names a pool on a host.
type Pool struct {
	Host, Database, User string
	// Listens marks the pool of a connection for LISTEN. Of the shared limits, only the fleet's and the server's own count it.
	Listens bool
}

// Settings are a pool's limits. 0 is no limit.
type Settings struct {
	Size, Reserve          int    // pool_size and reserve_pool_size
	Database, User, Server int    // max_db_connections, max_user_connections and max_server_connections
	Quick                  int    // quick_pool_size
	DBName                 string // the database's name on the server
}

// account is a pool on a server, on all event loops.
type account struct {
	server *server
	pool   Pool
	limits []*limit // by scope, so the pool's own is the first
	seats  []*Seat

	quick  int // quick_pool_size
	extras int // connections of quick_pool_size
	beyond int // other connections that count under the shared limits only
	demand peak
	share  int
	// starvedSince outlasts a login for which the server had no room, so that the pool keeps its place in the queue.
	starvedSince mono.Time

	movedAt   mono.Time // when an ordinary connection last came to rest, was opened or was closed
	wasHelped bool      // it has got a permit for being stuck, and nothing has moved since
}

func (v *server) account(p Pool, dbName string) *account {
	if known := v.accounts[p]; known != nil {
		return known
	}
	a := &account{server: v, pool: p}
	own := &limit{server: v, size: NoLimit}
	if p.Listens {
		a.limits = []*limit{own, v.listeners, v.fleet}
	} else {
		a.limits = []*limit{own, v.limit(ofDatabase, p.Database), v.limit(ofUser, p.User), v.limit(ofServer, ""), v.fleet}
	}
	a.limits = append(a.limits, v.limit(shownForDatabase, dbName), v.limit(shownForRole, p.User), v.limit(shownForServer, ""))
	for _, l := range a.limits {
		l.accounts = append(l.accounts, a)
	}
	v.accounts[p] = a
	return a
}

func (a *account) close() {
	for _, l := range a.limits {
		l.remove(a)
	}
	v := a.server
	delete(v.accounts, a.pool)
	if len(v.accounts) == 0 {
		delete(v.ledger.servers, a.pool.Host)
	}
}

func (a *account) own() *limit      { return a.limits[0] }
func (a *account) shared() []*limit { return a.limits[1:] }

// held is the number of the pool's connections that are to stay, other than the extra ones.
func (a *account) held() int { return a.own().used - a.own().leaving + a.beyond }

// count adds n permits under all limits.
func (a *account) count(n int) {
	for _, l := range a.limits {
		l.used += n
	}
	a.rerank()
}

func (a *account) countBeyond(n int) {
	a.beyond += n
	for _, l := range a.shared() {
		l.used += n
	}
}

func (a *account) configure(c Settings) {
	a.own().reserve = c.Reserve
	a.quick = c.Quick
	for _, l := range a.shared() {
		l.tenancy.quick = max(l.tenancy.quick, c.Quick) // The next division finds out if it has fallen.
	}
	sizes := [...]int{ofPool: c.Size, ofDatabase: c.Database, ofUser: c.User, ofServer: c.Server}
	// All sizes change before anybody is served, because one may rise while another falls.
	for _, l := range a.limits {
		if l.scope <= ofServer {
			l.setSize(cmp.Or(sizes[l.scope], NoLimit))
		}
	}
	for _, l := range a.limits {
		if l.scope == shownForDatabase && l.name != c.DBName {
			a.move(l, a.server.limit(l.scope, c.DBName))
		}
	}
	enforce(a.limits...)
}

// move puts the account under another limit. Its seats stop waiting, and ask again at their next tick.
func (a *account) move(from, to *limit) {
	for _, s := range a.seats {
		s.withdraw()
		s.extra.dequeue()
	}
	used, leaving := a.own().used+a.extras+a.beyond, a.own().leaving
	from.used -= used
	from.extras -= a.extras
	from.leaving -= leaving
	from.remove(a)
	to.used += used
	to.extras += a.extras
	to.leaving += leaving
	to.accounts = append(to.accounts, a)
	a.limits[slices.Index(a.limits, from)] = to
	serve(from)
}
