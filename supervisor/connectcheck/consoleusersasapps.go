package connectcheck

import (
	"maps"
	"slices"

	"fencepost/internal/config"
)

// A user of the console is often unknown to the server, or has another password there. Its login is therefore tested as an application's
// login only for a database that no other user could use.

func (p *loginPlan) isConsoleUser(user string) bool {
	return slices.Contains(p.cfg.Fencepost.AdminUsers, user) || slices.Contains(p.cfg.Fencepost.StatsUsers, user)
}

// servesOnlyConsoleUsers reports whether the settings leave only users of the console as possible clients of db.
func (p *loginPlan) servesOnlyConsoleUsers(db *config.Database) bool {
	_, looksUp := p.cfg.Lookup(db.Name)
	admitsUnlisted := looksUp || slices.Contains([]config.AuthType{config.AuthLDAP, config.AuthPAM, config.AuthHBA}, p.cfg.Fencepost.AuthType)
	return len(p.otherUsers) == 0 && db.User == "" && !admitsUnlisted
}

// applicationUsersOf returns the users to try in a database.
func (p *loginPlan) applicationUsersOf(db *config.Database) []string {
	if !p.servesOnlyConsoleUsers(db) {
		return p.otherUsers
	}
	return filter(p.consoleUsers, func(user string) bool { return p.shards[db.Shard].privileges.expectedRefusal(user, "") == "" })
}

func (p *loginPlan) reportUntestedConsoleUsers(r *report, tried []userDatabasePair) {
	leftOut := filter(p.consoleUsers, func(user string) bool {
		return !slices.ContainsFunc(tried, func(c userDatabasePair) bool { return c.user == user })
	})
	if len(leftOut) > 0 {
		r.printNote("clients", "users of the console were not tested as applications: %s", joinFirstFew(leftOut))
	}
}

// reportRefusedConsoleUsers reports the console users whose login the server has refused, when they were tried in case an application uses
// them too. It warns if a database is then left without any user that an application could log in as. Otherwise it only prints notes.
func (p *loginPlan) reportRefusedConsoleUsers(r *report, attempts []*loginAttempt) {
	refused := map[string]*loginAttempt{}
	for _, v := range attempts {
		if v.isConsoleUserGuess && v.err == nil && v.refusal != nil {
			refused[v.target.User] = v
		}
	}
	mayWork := func(user string) bool { return refused[user] == nil || refused[user].refusalMayBeHarmless() }
	leavesNobody := map[string]bool{}
	for _, db := range p.cfg.Databases {
		if p.servesOnlyConsoleUsers(db) && !slices.ContainsFunc(p.applicationUsersOf(db), mayWork) {
			leavesNobody[db.Shard] = true
		}
	}
	for _, user := range slices.Sorted(maps.Keys(refused)) {
		switch v := refused[user]; {
		case leavesNobody[v.shard.Name]:
			r.warn(v.reportPrefix(), "the server admits none of the listed users, so correct the one that applications use: %s%s", v.refusal.Message, v.failureAdvice(r.isConfigFromURL))
		case v.isOptional:
			r.printNote(v.reportPrefix(), "%s. That matters only if an application logs in as this user of the console", v.refusal.Message)
		}
	}
}
