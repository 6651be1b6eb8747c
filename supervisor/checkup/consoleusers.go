package checkup

import (
	"maps"
	"slices"

	"fencepost/internal/config"
)

// A user of the console is often unknown to the server, or has another password there. So it is tried as an application only where
// nobody else could be one.

func (p *plan) isConsoleUser(user string) bool {
	return slices.Contains(p.cfg.Fencepost.AdminUsers, user) || slices.Contains(p.cfg.Fencepost.StatsUsers, user)
}

func (p *plan) servesOnlyConsoleUsers(db *config.Database) bool {
	_, looksUp := p.cfg.Lookup(db.Name)
	admitsUnlisted := looksUp || slices.Contains([]config.AuthType{config.AuthLDAP, config.AuthPAM, config.AuthHBA}, p.cfg.Fencepost.AuthType)
	return len(p.otherUsers) == 0 && db.User == "" && !admitsUnlisted
}

// applicationsOf returns the users to try in a database.
func (p *plan) applicationsOf(db *config.Database) []string {
	if !p.servesOnlyConsoleUsers(db) {
		return p.otherUsers
	}
	return only(p.consoleUsers, func(user string) bool { return p.shards[db.Shard].rights.obstacle(user, "") == "" })
}

func (p *plan) noteConsoleUsers(r *report, tried []pair) {
	leftOut := only(p.consoleUsers, func(user string) bool {
		return !slices.ContainsFunc(tried, func(c pair) bool { return c.user == user })
	})
	if len(leftOut) > 0 {
		r.note("clients", "users of the console were not tested as applications: %s", some(leftOut))
	}
}

// tellRefusedGuesses warns if the server refuses every user who could be a database's application. If one is left, it only notes the others.
func (p *plan) tellRefusedGuesses(r *report, visits []*visit) {
	refused := map[string]*visit{}
	for _, v := range visits {
		if v.isGuess && v.err == nil && v.refusal != nil {
			refused[v.target.User] = v
		}
	}
	mayWork := func(user string) bool { return refused[user] == nil || refused[user].mayBeUnwanted() }
	leavesNobody := map[string]bool{}
	for _, db := range p.cfg.Databases {
		if p.servesOnlyConsoleUsers(db) && !slices.ContainsFunc(p.applicationsOf(db), mayWork) {
			leavesNobody[db.Shard] = true
		}
	}
	for _, user := range slices.Sorted(maps.Keys(refused)) {
		switch v := refused[user]; {
		case leavesNobody[v.shard.Name]:
			r.warn(v.subject(), "the server admits none of the listed users, so correct the one that applications use: %s%s", v.refusal.Message, v.advice(r.isOfURL))
		case v.isOptional:
			r.note(v.subject(), "%s. That matters only if an application logs in as this user of the console", v.refusal.Message)
		}
	}
}
