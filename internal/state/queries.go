package state

import (
	"strings"

	"fencepost/internal/sqltext"
)

// This file has the SQL of a Question. Each part returns rows of three columns, for Answer.Row. The parts call the functions behind
// PostgreSQL's views, which is quicker to plan and works where SELECT on the views is revoked. None but LocksQuery takes longer on a
// large or busy server.

// hexOf and hexEnd stand around a value, which then comes in the server's encoding whatever the client's is.
const (
	hexOf  = "pg_catalog.encode(pg_catalog.convert_to("
	hexEnd = ",pg_catalog.getdatabaseencoding()),'hex')"
)

const settingsHead = `WITH declared AS (SELECT name, setting, source, context, reset_val FROM pg_catalog.pg_show_all_settings())` +
	` SELECT CASE WHEN s.source OPERATOR(pg_catalog.<>) 'session' THEN 'd'`

// settingsQuery has a row for each setting of the session. Its kind is 's' if the login may set it, and otherwise 'v' if it differs
// from the login's value. 'e' is an 's' that equals that value. 'd' is a setting with a dot that the session has not set.
func settingsQuery(p Privileges) string {
	isSuperuser := `(SELECT r.rolsuper FROM pg_catalog.pg_roles AS r WHERE r.rolname OPERATOR(pg_catalog.=) SESSION_USER)`
	if p == NoCatalogs { // a superuser would have had the privilege
		isSuperuser = `false`
	}
	const isOpenToAll, isDefault = `s.context OPERATOR(pg_catalog.=) 'user'`, `s.setting OPERATOR(pg_catalog.=) s.reset_val`
	return settingsHead + ` WHEN ` + isOpenToAll + ` AND ` + isDefault + ` THEN 'e'` +
		` WHEN ` + isOpenToAll + ` THEN 's' WHEN ` + isDefault + ` THEN 'd'` +
		` WHEN ` + isSuperuser + ` THEN 's' ELSE 'v' END, s.name, ` + hexOf + `s.setting` + hexEnd + ` FROM declared AS s` +
		` WHERE s.source OPERATOR(pg_catalog.=) 'session' OR pg_catalog.strpos(s.name, '.') OPERATOR(pg_catalog.>) 0`
}

// noSettingsQuery takes the place of settingsQuery on a server that refuses to list its settings. It returns no row.
const noSettingsQuery = `WITH declared AS (SELECT NULL::pg_catalog.text AS name WHERE false) SELECT name, name, name FROM declared`

// valueQuery has the row of one setting.
func valueQuery(name string) string {
	if name == role {
		return `SELECT 's','role',` + CurrentRole
	}
	literal := literals([]string{name})
	return `SELECT 's',` + literal + `,` + hexOf + `pg_catalog.current_setting(` + literal + `,true)` + hexEnd
}

// customQuery is valueQuery for a name with a dot. Its row has the kind 'c' if the setting is empty and so is its default. It must run
// at most once for a name, because the server shows a default only as the result of a reset, which lasts until our transaction ends.
//
// That reset fails if the session's role may not change the setting, whose value could then not be restored either. If the query
// follows settingsQuery, it leaves the settings in that list alone.
func customQuery(name string, followsList bool) string {
	literal := literals([]string{name})
	keepsValue := `value IS NULL`
	if followsList {
		keepsValue += ` OR ` + isDeclared(literal)
	}
	return `SELECT CASE WHEN ` + keepsValue + ` THEN 's' WHEN ` + isEmptyDefault(literal) + ` THEN 'c' ELSE 's' END,` + foundValue(literal)
}

// foundValue is the end of a query for one setting: the columns with its name and value, and the FROM clause.
func foundValue(nameLiteral string) string {
	return nameLiteral + `,` + hexOf + `value` + hexEnd +
		` FROM (SELECT pg_catalog.current_setting(` + nameLiteral + `,true) AS value OFFSET 0) AS found`
}

// isEmptyDefault is the condition that both the column value and the setting's default are empty.
func isEmptyDefault(nameLiteral string) string {
	return `pg_catalog.concat(value, pg_catalog.set_config(` + nameLiteral + `,NULL,true)) OPERATOR(pg_catalog.=) ''`
}

// isDeclared is the condition that the list of settingsQuery has the setting whose name an expression gives.
func isDeclared(expression string) string {
	return `pg_catalog.lower(` + expression + `) OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.lower(name) FROM declared)`
}

// resetQuery is valueQuery for a setting that may have been reset. It has no row if the setting has its default, and spares the server
// the list of all settings. An empty custom setting has a row as in customQuery, because another connection would not know it at all.
//
// The server shows a default only as the result of resetting it, which lasts until our transaction ends. A setting without a row is
// then reset for good, because the session may have a value of its own that only equals the default.
func resetQuery(name string) string {
	if name == role {
		return valueQuery(role)
	}
	literal := literals([]string{name})
	reset := `pg_catalog.set_config(` + literal + `,NULL,`
	isKept := `value OPERATOR(pg_catalog.<>) ` + reset + `true)`
	kind := `'s'`
	if !declared(name) {
		isKept += ` OR value OPERATOR(pg_catalog.=) ''`
		kind = `CASE WHEN ` + isEmptyDefault(literal) + ` THEN 'c' ELSE 's' END`
	}
	return `SELECT ` + kind + `,` + foundValue(literal) + ` WHERE CASE WHEN ` + isKept + ` THEN true ELSE ` + reset + `false) IS NULL END`
}

// PrivilegedQuery has a row for each of some settings that not every user may change. It is no part of a Question.
func PrivilegedQuery(names []string) string {
	return `SELECT 1 FROM pg_catalog.pg_show_all_settings() AS s WHERE s.context OPERATOR(pg_catalog.<>) 'user'` +
		` AND pg_catalog.lower(s.name COLLATE pg_catalog."C") OPERATOR(pg_catalog.=) ANY (ARRAY[` + literals(names) + `])`
}

// guessesQuery has a row for each of some names that turns out to be a custom setting which the session has changed. from is a FROM
// clause with the column guess. The query must follow settingsQuery and any valueQuery.
//
// The server shows the default of an undeclared setting only as the result of resetting it, which lasts until our transaction ends.
func guessesQuery(from string) string {
	return `SELECT 's', guess, ` + hexOf + `value` + hexEnd +
		` FROM (SELECT guess, pg_catalog.current_setting(guess, true) AS value FROM ` + from + ` OFFSET 0) AS guesses` +
		` WHERE CASE WHEN value IS NULL THEN false` +
		` WHEN ` + isDeclared(`guess`) + ` THEN false` +
		` ELSE value OPERATOR(pg_catalog.<>) pg_catalog.set_config(guess, NULL, true) END`
}

// sourcesQuery reads the sources of some functions and of those that they call, up to a limit. It tries each name with a dot as a
// custom setting. It also returns a few short sources that may leave what no query shows, with their languages.
func sourcesQuery(functions []string) string {
	const (
		atomicBody = `pg_catalog.substring(pg_catalog.pg_get_functiondef(p.oid), '(?w)^(?:BEGIN ATOMIC|RETURN) ?(.*)')`
		sourceOf   = `SELECT CASE WHEN p.prosrc OPERATOR(pg_catalog.=) '' THEN ` + atomicBody + ` ELSE p.prosrc END, p.prolang` +
			` FROM pg_catalog.pg_proc AS p WHERE p.pronamespace OPERATOR(pg_catalog.<>) 11 AND p.proname OPERATOR(pg_catalog.=) ANY `
		// Each of thousands of tenants may have a function of the same name. OFFSET 0 keeps the planner on the index of names.
		limit  = ` OFFSET 0) AS named LIMIT 32`
		called = `ARRAY(SELECT pg_catalog.unnest(ARRAY[m[1], pg_catalog.lower(m[1])])::pg_catalog.name` +
			` FROM pg_catalog.regexp_matches(r.source, '([[:alnum:]_]+)"?[[:space:]]*[(]', 'g') AS m)`
		dottedNames = `f, pg_catalog.regexp_matches(f.source, '[[:alpha:]_][[:alnum:]_]*[.][[:alpha:]_][[:alnum:]_.]*', 'g') AS m,` +
			` LATERAL (SELECT m[1]) AS names(guess)`
		mayStick = `set_config|setseed|dblink_connect|[GS]D[[]|_SHARED|[''$][[:space:]]*set[[:space:]]|[[:<:]]load[[:space:]]`
		language = `(SELECT l.lanname::pg_catalog.text FROM pg_catalog.pg_language AS l WHERE l.oid OPERATOR(pg_catalog.=) f.language)`
	)
	return `(WITH RECURSIVE r(source, language) AS ((SELECT * FROM (` + sourceOf + `(ARRAY[` + literals(functions) + `]::pg_catalog.name[])` + limit + `)` +
		` UNION SELECT g.* FROM r, LATERAL (SELECT * FROM (` + sourceOf + `(` + called + `)` + limit + `) AS g), f AS (SELECT * FROM r LIMIT 64) ` +
		guessesQuery(dottedNames) +
		` UNION ALL (SELECT 'f', ` + language + `, ` + hexOf + `f.source` + hexEnd + ` FROM f` +
		` WHERE pg_catalog.octet_length(f.source) OPERATOR(pg_catalog.<) 16384 AND f.source OPERATOR(pg_catalog.~*) '` + mayStick + `' LIMIT 8))`
}

// LocksQuery has a row with the number of all locks on the server, and that of the session's advisory locks. PostgreSQL has no way
// to list only the latter, so this takes about a millisecond for each thousand locks of other sessions.
const LocksQuery = `SELECT 'l', pg_catalog.count(*)::pg_catalog.text, (pg_catalog.count(*) FILTER (WHERE l.locktype OPERATOR(pg_catalog.=) 'advisory'` +
	` AND l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()))::pg_catalog.text FROM pg_catalog.pg_lock_status() AS l`

// ThingsQuery has a row for each other kind of thing that pins, with the number of its bit. One more row counts the shared statements,
// and one is there if the connection has a schema for temporary objects.
func ThingsQuery(p Privileges) string {
	const withoutCatalogs = `SELECT 'p', '2', NULL FROM pg_catalog.pg_cursor() AS c WHERE c.is_holdable HAVING pg_catalog.count(*) OPERATOR(pg_catalog.>) 0` +
		` UNION ALL SELECT 'p', '4', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels())` +
		` UNION ALL SELECT 't', NULL, NULL WHERE pg_catalog.pg_my_temp_schema() OPERATOR(pg_catalog.<>) 0` + remoteSessionsRow +
		` UNION ALL SELECT 'n', (pg_catalog.count(*) FILTER (WHERE NOT s.from_sql AND pg_catalog.starts_with(s.name, '` + sqltext.SharedPrefix + `')` +
		` AND NOT pg_catalog.starts_with(s.name, '` + OwnPrefix + `')))::pg_catalog.text, pg_catalog.bool_or(s.from_sql)::pg_catalog.text` +
		` FROM pg_catalog.pg_prepared_statement() AS s`
	if p == NoCatalogs {
		return withoutCatalogs
	}
	return withoutCatalogs + ` UNION ALL SELECT 'p', '0', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_depend AS d` +
		` WHERE d.refclassid OPERATOR(pg_catalog.=) 2615 AND d.refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema())`
}

// OwnPrefix begins the names of the statements that Fencepost prepares for itself.
const OwnPrefix = sqltext.SharedPrefix + "the_"

// ThingsName is the name under which ThingsQuery is prepared.
const ThingsName = OwnPrefix + "question"

// IsQuestion reports whether sql is a part of a Question.
func IsQuestion(sql string) bool {
	isAboutSettings := strings.HasPrefix(sql, "SELECT 's',") || strings.HasPrefix(sql, settingsHead)
	isAboutCustomSetting := strings.HasPrefix(sql, "SELECT CASE WHEN ") && strings.Contains(sql, " THEN 'c' ELSE 's' END,")
	return isAboutSettings || isAboutCustomSetting || strings.HasPrefix(sql, "SELECT 'p',") || sql == LocksQuery
}

// literals returns the texts in quotes, with commas between them.
func literals(texts []string) string {
	var b strings.Builder
	for i, text := range texts {
		if i > 0 {
			b.WriteByte(',')
		}
		Quote(&b, text)
	}
	return b.String()
}
