package supervisor

import (
	"maps"
	"slices"
	"strconv"

	"fencepost/actors/admin"
	"fencepost/actors/catalogs"
	"fencepost/actors/lane"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/sqltext"
)

// renew closes the connections that a statement concerns, here and at the other members. Names count whatever their shard: two shards
// may have the same servers, and a connection that is closed in vain costs one login. It does not block.
func (t *tree) renew(s sqltext.Subject) {
	t.renewHere(s)
	if t.fleet != nil {
		t.s.system.Root.Send(t.fleet, &cluster.Operate{Verb: admin.RenewVerb, Args: []string{t.s.boot, s.Database, s.Role, strconv.FormatBool(s.Vacates)}})
	}
}

// renewed takes the arguments that renew has sent, which come back to their sender too.
func (t *tree) renewed(args []string) {
	if len(args) >= 4 && args[0] != t.s.boot {
		t.renewHere(sqltext.Subject{Database: args[1], Role: args[2], Vacates: args[3] == "true"})
	}
}

func (t *tree) renewHere(s sqltext.Subject) {
	named := func(database string) bool { return s.Concerns(database, "") }
	if s.Vacates {
		guard.Go(guard.LogOnly, func() { t.vacateLookups(named) })
	} else if s.Database != "" { // it may be another database under the same name
		t.s.catalogs.Outdate(named)
	}
	for _, p := range t.lanes {
		t.s.system.Root.Send(p, &lane.Renew{Subject: s})
	}
}

// killed closes the connections of auth_query to a database of the settings; "" is all.
func (t *tree) killed(database string) {
	db, ok := t.s.Config().Database(database)
	t.vacateLookups(func(name string) bool { return database == "" || ok && name == db.DBName })
}

// vacateLookups closes the connections of auth_query and of the catalog's readers to some databases.
// It blocks while a reload runs, and for a second at most for each.
func (t *tree) vacateLookups(which func(database string) bool) {
	t.s.system.Root.Send(t.catalogs, &catalogs.Vacate{Which: which})
	t.s.reloading.Lock()
	l := t.s.lookups
	t.s.reloading.Unlock()
	l.mu.Lock()
	askers := slices.Collect(maps.Values(l.askers))
	l.mu.Unlock()
	for _, a := range askers {
		a.Vacate(which)
	}
}
