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

// reconnectAfterDDL closes the server connections to the database or of the role that a DDL statement names, in this process and in the
// other members. The names are matched in all shards, because two shards may have the same servers, and a connection that is closed
// needlessly costs only one login. It does not block.
func (t *tree) reconnectAfterDDL(s sqltext.DatabaseRoleTarget) {
	t.reconnectLocalPools(s)
	if t.fleet != nil {
		args := []string{t.s.boot, s.Database, s.Role, strconv.FormatBool(s.NeedsUnusedDatabase), strconv.FormatBool(s.ChangesOnlyConnect)}
		t.s.system.Root.Send(t.fleet, &cluster.Operate{Verb: admin.RenewConnectionsVerb, Args: args})
	}
}

// handleReconnectBroadcast applies a message that a member has sent with reconnectAfterDDL. A broadcast also reaches its sender, which
// ignores it.
func (t *tree) handleReconnectBroadcast(args []string) {
	if len(args) >= 4 && args[0] != t.s.boot {
		t.reconnectLocalPools(sqltext.DatabaseRoleTarget{
			Database:            args[1],
			Role:                args[2],
			NeedsUnusedDatabase: args[3] == "true",
			ChangesOnlyConnect:  len(args) > 4 && args[4] == "true", // The previous release sends four arguments.
		})
	}
}

func (t *tree) reconnectLocalPools(s sqltext.DatabaseRoleTarget) {
	named := func(database string) bool { return s.MatchesConnection(database, "") }
	if s.NeedsUnusedDatabase {
		guard.Go(guard.LogOnly, func() { t.closeLookupConnections(named) })
	} else if s.Database != "" { // The name may mean another database from here on.
		t.s.catalogs.InvalidateDatabases(named)
	}
	for _, p := range t.lanes {
		t.s.system.Root.Send(p, &lane.Renew{Subject: s})
	}
}

// closeLookupsAfterKill calls closeLookupConnections for the database of a KILL command. database is a name from the settings, or "" for
// all databases.
func (t *tree) closeLookupsAfterKill(database string) {
	db, ok := t.s.Config().Database(database)
	t.closeLookupConnections(func(name string) bool { return database == "" || ok && name == db.DBName })
}

// closeLookupConnections closes the idle connections that auth_query has to the matching databases, and asks the catalog readers to cancel
// their reads there. It blocks while a reload runs, and then while each connection closes, which the timeout of that connection's login
// limits.
func (t *tree) closeLookupConnections(matches func(database string) bool) {
	t.s.system.Root.Send(t.catalogs, &catalogs.CancelCatalogReads{MatchesDatabase: matches})
	t.s.reloading.Lock()
	l := t.s.lookups
	t.s.reloading.Unlock()
	l.mu.Lock()
	askers := slices.Collect(maps.Values(l.askers))
	l.mu.Unlock()
	for _, a := range askers {
		a.Vacate(matches)
	}
}
