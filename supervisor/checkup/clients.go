package checkup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"fencepost/internal/auth"
	"fencepost/internal/config"
)

// maxPairs is up to how many pairs all are tried. Of more, only enough are tried to cover each user and each database.
const maxPairs = 100

// pair is a database of the settings, and a server user with which its clients may arrive.
type pair struct {
	account
	db *config.Database
	// These are as in a visit.
	obstacle    string
	isTentative bool
}

// clientVisits returns the logins that clients would cause and that are not among done. It reports what cannot be tried.
func (p *plan) clientVisits(r *report, done []*visit) (all []*visit) {
	var pairs []pair
	looksUp := false
	for _, name := range slices.Sorted(maps.Keys(p.cfg.Databases)) {
		db := p.cfg.Databases[name]
		own := p.pairsOf(db, p.applicationsOf(db))
		pairs = append(pairs, own...)
		if !isNamed(db) {
			r.note("database "+name, "clients choose the name, so only %q was tested", p.databaseFor(db))
		}
		if obstacle := p.shards[db.Shard].rights.obstacle("", db.DBName); obstacle != "" && len(own) == 0 {
			r.warn("database "+name, "the server's catalog says that %s", obstacle)
		}
		l, ok := p.cfg.Lookup(name)
		looksUp = looksUp || ok
		if ok && !isNamed(l.Database) {
			v := visit{what: "auth_query for " + name, query: l.Query, isOptional: true, isTentative: true}
			all = append(all, p.atEachHost(v, account{l.Database.Shard, l.User, l.Password}, p.databaseFor(l.Database))...)
		}
	}
	p.noteConsoleUsers(r, pairs)
	if looksUp || len(pairs) == 0 {
		r.note("clients", "users that the settings do not list, such as those of auth_query, were not tested")
	}
	for _, c := range choose(r, pairs) {
		v := visit{what: "database " + c.db.Name, isOptional: true, isTentative: c.isTentative, obstacle: c.obstacle}
		v.isGuess = p.servesOnlyConsoleUsers(c.db)
		all = append(all, p.atEachHost(v, c.account, p.databaseFor(c.db))...)
	}
	return withoutRepeats(all, done)
}

func (p *plan) databaseFor(db *config.Database) string {
	if isNamed(db) {
		return db.DBName
	}
	return p.shards[db.Shard].standIn
}

func (p *plan) pairsOf(db *config.Database, users []string) (pairs []pair) {
	if db.User != "" {
		users = []string{db.User}
	}
	for _, client := range users {
		user, password := p.cfg.ServerLogin(db, client)
		onlyLooksUp := db.User == "" && user == cmp.Or(db.AuthUser, p.cfg.Fencepost.AuthUser)
		mayOnlyMonitor := len(users) > 1 && user == p.cfg.Shards[db.Shard].MonitorUser
		pairs = append(pairs, pair{account: account{db.Shard, user, password}, db: db,
			obstacle: p.shards[db.Shard].rights.obstacle(user, db.DBName), isTentative: !isNamed(db) || onlyLooksUp || mayOnlyMonitor})
	}
	return pairs
}

// choose returns the pairs to try. One with an obstacle is only tried if its user or its database has no other, because tenants are
// kept out of each other's databases on purpose.
func choose(r *report, pairs []pair) []pair {
	chosen := only(pairs, func(c pair) bool { return c.obstacle == "" })
	if len(chosen) > maxPairs {
		r.note("clients", "each user and each database was tested, but not all %d combinations", len(chosen))
		chosen = cover(chosen)
	}
	hasUser, hasDatabase := map[string]bool{}, map[*config.Database]bool{}
	for _, c := range chosen {
		hasUser[c.user], hasDatabase[c.db] = true, true
	}
	isAdmitted, admits := maps.Clone(hasUser), maps.Clone(hasDatabase)
	var excluded []string
	for _, c := range pairs {
		switch {
		case c.obstacle == "":
		case isAdmitted[c.user] && admits[c.db]:
			excluded = append(excluded, fmt.Sprintf("%q to %s (%s)", c.user, c.db.Name, c.obstacle))
		case !hasUser[c.user] || !hasDatabase[c.db]:
			chosen = append(chosen, c)
			hasUser[c.user], hasDatabase[c.db] = true, true
		}
	}
	if len(excluded) > 0 {
		r.note("clients", "the server does not admit %s", some(excluded))
	}
	return chosen
}

// cover returns few pairs that have each account and each database. It prefers a user's namesake, which pg_hba.conf is likeliest to
// admit, and then spreads the databases over the users, whose logins can run at the same time.
func cover(pairs []pair) (chosen []pair) {
	hasAccount, hasDatabase := map[account]bool{}, map[*config.Database]bool{}
	for _, isWanted := range []func(pair) bool{
		func(c pair) bool { return c.user == c.db.DBName },
		func(c pair) bool { return !c.isTentative && !hasAccount[c.account] && !hasDatabase[c.db] },
		func(c pair) bool { return !c.isTentative && (!hasAccount[c.account] || !hasDatabase[c.db]) },
		func(c pair) bool { return !hasAccount[c.account] || !hasDatabase[c.db] },
	} {
		for _, c := range pairs {
			if isWanted(c) {
				chosen = append(chosen, c)
				hasAccount[c.account], hasDatabase[c.db] = true, true
			}
		}
	}
	return chosen
}

func withoutRepeats(visits, done []*visit) []*visit {
	type login struct {
		source                auth.Source
		host, database, query string
	}
	seen := map[login]bool{}
	isRepeat := func(v *visit) bool {
		key := login{v.target.Source, v.host, v.target.Database, v.query}
		was := seen[key]
		seen[key] = true
		return was
	}
	for _, v := range done {
		isRepeat(v)
	}
	return slices.DeleteFunc(visits, isRepeat)
}
