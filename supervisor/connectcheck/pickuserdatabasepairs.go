package connectcheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"fencepost/internal/auth"
	"fencepost/internal/config"
)

// maxUserDatabasePairs is the largest number of pairs of user and database that are all tested. Above it, only enough pairs are tested to
// cover each user and each database. Pairs with an expectedRefusal do not count.
const maxUserDatabasePairs = 100

// userDatabasePair is a database of the settings, together with a server user as which its clients may log in.
type userDatabasePair struct {
	account
	db *config.Database
	// These fields mean the same as in loginAttempt.
	expectedRefusal string
	mayBeUnused     bool
}

// clientAttempts returns attempts for the server logins that clients would cause. It leaves out the logins that were already attempted,
// which the parameter done lists. It reports to r what cannot be tested.
func (p *loginPlan) clientAttempts(r *report, done []*loginAttempt) (all []*loginAttempt) {
	var pairs []userDatabasePair
	looksUp := false
	for _, name := range slices.Sorted(maps.Keys(p.cfg.Databases)) {
		db := p.cfg.Databases[name]
		own := p.userDatabasePairs(db, p.applicationUsersOf(db))
		pairs = append(pairs, own...)
		if !hasFixedDBName(db) {
			r.printNote("database "+name, "clients choose the name, so only %q was tested", p.databaseNameToTest(db))
		}
		if refusal := p.shards[db.Shard].privileges.expectedRefusal("", db.DBName); refusal != "" && len(own) == 0 {
			r.warn("database "+name, "the server's catalog says that %s", refusal)
		}
		l, ok := p.cfg.Lookup(name)
		looksUp = looksUp || ok
		if ok && !hasFixedDBName(l.Database) {
			v := loginAttempt{label: "auth_query for " + name, authQuery: l.Query, isOptional: true, mayBeUnused: true}
			all = append(all, p.attemptsAtEachHost(v, account{l.Database.Shard, l.User, l.Password}, p.databaseNameToTest(l.Database))...)
		}
	}
	p.reportUntestedConsoleUsers(r, pairs)
	if looksUp || len(pairs) == 0 {
		r.printNote("clients", "users that the settings do not list, such as those of auth_query, were not tested")
	}
	for _, c := range choosePairsToTest(r, pairs) {
		v := loginAttempt{label: "database " + c.db.Name, isOptional: true, mayBeUnused: c.mayBeUnused, expectedRefusal: c.expectedRefusal}
		v.isConsoleUserGuess = p.servesOnlyConsoleUsers(c.db)
		all = append(all, p.attemptsAtEachHost(v, c.account, p.databaseNameToTest(c.db))...)
	}
	return withoutDuplicateAttempts(all, done)
}

func (p *loginPlan) databaseNameToTest(db *config.Database) string {
	if hasFixedDBName(db) {
		return db.DBName
	}
	return p.shards[db.Shard].wildcardDatabase
}

func (p *loginPlan) userDatabasePairs(db *config.Database, users []string) (pairs []userDatabasePair) {
	if db.User != "" {
		users = []string{db.User}
	}
	for _, client := range users {
		user, password := p.cfg.ServerLogin(db, client)
		onlyLooksUp := db.User == "" && user == cmp.Or(db.AuthUser, p.cfg.Fencepost.AuthUser)
		mayOnlyMonitor := len(users) > 1 && user == p.cfg.Shards[db.Shard].MonitorUser
		pairs = append(pairs, userDatabasePair{account: account{db.Shard, user, password}, db: db,
			expectedRefusal: p.shards[db.Shard].privileges.expectedRefusal(user, db.DBName), mayBeUnused: !hasFixedDBName(db) || onlyLooksUp || mayOnlyMonitor})
	}
	return pairs
}

// choosePairsToTest returns the pairs to test. A pair with an expectedRefusal is tested only if its user or its database is in no other
// chosen pair, because tenants are kept out of each other's databases on purpose.
func choosePairsToTest(r *report, pairs []userDatabasePair) []userDatabasePair {
	chosen := filter(pairs, func(c userDatabasePair) bool { return c.expectedRefusal == "" })
	if len(chosen) > maxUserDatabasePairs {
		r.printNote("clients", "each user and each database was tested, but not all %d combinations", len(chosen))
		chosen = coveringPairs(chosen)
	}
	hasUser, hasDatabase := map[string]bool{}, map[*config.Database]bool{}
	for _, c := range chosen {
		hasUser[c.user], hasDatabase[c.db] = true, true
	}
	isAdmitted, admits := maps.Clone(hasUser), maps.Clone(hasDatabase)
	var excluded []string
	for _, c := range pairs {
		switch {
		case c.expectedRefusal == "":
		case isAdmitted[c.user] && admits[c.db]:
			excluded = append(excluded, fmt.Sprintf("%q to %s (%s)", c.user, c.db.Name, c.expectedRefusal))
		case !hasUser[c.user] || !hasDatabase[c.db]:
			chosen = append(chosen, c)
			hasUser[c.user], hasDatabase[c.db] = true, true
		}
	}
	if len(excluded) > 0 {
		r.printNote("clients", "the server does not admit %s", joinFirstFew(excluded))
	}
	return chosen
}

// coveringPairs returns a small subset of pairs that contains each account and each database. It prefers the database that has the user's
// name, which pg_hba.conf is likeliest to admit. It then spreads the databases over the users, because different users' logins can run
// concurrently.
func coveringPairs(pairs []userDatabasePair) (chosen []userDatabasePair) {
	hasAccount, hasDatabase := map[account]bool{}, map[*config.Database]bool{}
	for _, isWanted := range []func(userDatabasePair) bool{
		func(c userDatabasePair) bool { return c.user == c.db.DBName },
		func(c userDatabasePair) bool { return !c.mayBeUnused && !hasAccount[c.account] && !hasDatabase[c.db] },
		func(c userDatabasePair) bool { return !c.mayBeUnused && (!hasAccount[c.account] || !hasDatabase[c.db]) },
		func(c userDatabasePair) bool { return !hasAccount[c.account] || !hasDatabase[c.db] },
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

func withoutDuplicateAttempts(attempts, done []*loginAttempt) []*loginAttempt {
	type login struct {
		source                auth.Source
		host, database, query string
	}
	seen := map[login]bool{}
	isRepeat := func(v *loginAttempt) bool {
		key := login{v.target.Source, v.host, v.target.Database, v.authQuery}
		was := seen[key]
		seen[key] = true
		return was
	}
	for _, v := range done {
		isRepeat(v)
	}
	return slices.DeleteFunc(attempts, isRepeat)
}
