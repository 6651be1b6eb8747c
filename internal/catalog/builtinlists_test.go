package catalog

import (
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/sqltext"
	"fencepost/soak/rig/pgcluster"
)

// This file compares the lists of this package and of sqltext with a server, so that nothing which a new version adds goes unnoticed.

// names runs a query for one column. It fails if the query has found too little to prove anything.
func (s *server) names(atLeast int, sql string) []string {
	s.Helper()
	names := strings.Fields(s.exec("SELECT string_agg(DISTINCT n::text, ' ') FROM (" + sql + ") AS names(n)"))
	if len(names) < atLeast {
		s.Errorf("only %d names from %s", len(names), sql)
	}
	return names
}

func (s *server) isAtLeast(version string) bool {
	return s.exec("SELECT current_setting('server_version_num')::int / 10000") >= version
}

func checkPlannerSettings(s *server) {
	// These only change how a plan runs or how ANALYZE works. After a change of search_path, the server itself plans again.
	const harmless = "default_statistics_target effective_io_concurrency maintenance_io_concurrency temp_buffers search_path"
	condition := "category LIKE 'Query Tuning%'"
	if s.isAtLeast("15") {
		condition += " OR 'EXPLAIN' = ANY (pg_settings_get_flags(name))"
	}
	if s.isAtLeast("19") {
		s.exec("LOAD 'pg_plan_advice'", "LOAD 'pg_stash_advice'")
		condition += " OR name ~ '_advice[.]'"
	}
	for _, name := range s.names(30, "SELECT name FROM pg_settings WHERE context IN ('user', 'superuser') AND ("+condition+")") {
		if sqltext.AffectsPlans([]byte(name)) == slices.Contains(strings.Fields(harmless), name) {
			s.Errorf("%s must either affect plans or be harmless", name)
		}
	}
}

// checkCommands finds the first words of statements: the parser accepts each of them, and complains only of what follows.
func checkCommands(s *server) {
	commands := 0
	for _, word := range s.names(400, "SELECT word FROM pg_get_keywords()") {
		_, err := s.conn.Prepare(s.Context(), "", word+" ,", nil)
		refusal, isRefused := errors.AsType[*pgconn.PgError](err)
		if !isRefused {
			s.Fatalf("%s: %v", word, err)
		}
		if refusal.Position == 1 {
			continue
		}
		commands++
		runsHiddenCode := word == "do" || word == "execute"
		if sqltext.Analyze([]byte(word+" x"), nil).MayAffectSession(sqltext.RunsUnseenCode) != runsHiddenCode {
			s.Errorf("%s is not known as a statement: see what it does to a session, what code it runs, and whether it writes", word)
		}
	}
	if commands < 50 {
		s.Errorf("only %d words begin a statement", commands)
	}
}

// checkHarmlessCalls makes sure that a call of a built-in function which only reads is not taken for that of a user's function.
func checkHarmlessCalls(s *server) {
	// The first two read the session, and the next two are more likely to be a user's functions. The manual does not have the others.
	const leftOut = `pg_replication_origin_session_is_setup pg_replication_origin_session_progress popen pclose
		aclcontains aclinsert aclremove currtid currtid2 dexp dlog1 dlog10 dround dtrunc int4inc int8dec int8dec_any
		int8inc int8inc_any nameconcatoid numeric_div_trunc numeric_exp numeric_inc numeric_ln numeric_log numeric_sqrt spg_poly_quad_compress textlen`
	const meantForUsers = `SELECT proname FROM pg_proc WHERE pronamespace = 11 AND NOT '{internal,cstring}'::regtype[]::oid[] && proargtypes::oid[]
		AND prorettype::regtype::text !~ 'internal|_handler|trigger|cstring' AND proname !~ '_subdiff$|_transfn$'
		AND oid NOT IN (SELECT amproc FROM pg_amproc UNION SELECT castfunc FROM pg_cast)
		AND obj_description(oid, 'pg_proc') !~ '^(implementation of|I/O|aggregate |hash|less-equal|deprecated|convert |adjust|larger|smaller|[(]internal|for use by|statistics:)'`
	for _, name := range s.names(500, meantForUsers) {
		isExpected := IsReadOnlyBuiltin(name) && !slices.Contains(strings.Fields(leftOut), name)
		if isExpected && sqltext.Analyze([]byte("SELECT "+name+"(1)"), nil).MayAffectSession(sqltext.CallsUserCode) {
			s.Errorf("%s is not in sqltext's builtins.txt", name)
		}
	}
}

// checkExtensions needs a server that has only the extensions of contrib, which is not certain of the system's own.
func checkExtensions(s *server) {
	prefix, err := pgcluster.Prefix(s.exec("SELECT current_setting('server_version_num')::int / 10000"))
	if err != nil {
		s.Fatal(err)
	}
	if !strings.HasPrefix(s.exec("SELECT setting FROM pg_config WHERE name = 'BINDIR'"), prefix) {
		return
	}
	for _, name := range s.names(40, "SELECT name FROM pg_available_extensions") {
		if !slices.Contains(statelessExtensions, name) {
			s.Errorf("the extension %s is not known: see what its functions do to a session, and outside of their transaction", name)
		}
	}
}

func checkLists(s *server) {
	checkPlannerSettings(s)
	checkCommands(s)
	checkExtensions(s)
	if s.isAtLeast(pgcluster.Latest) { // Older versions have more functions that their manuals leave out.
		checkHarmlessCalls(s)
	}
}
