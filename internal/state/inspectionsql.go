package state

import (
	"strings"

	"fencepost/internal/sqltext"
)

// This file has the SQL of an Inspection. Each part returns rows of three columns (kind, name and value) for InspectionResult.AddRow. The
// parts call the functions on which PostgreSQL's views are built, which is quicker to plan and works where SELECT on the views is revoked.
// Only AdvisoryLocksQuery takes longer on a large or busy server.

// hexEncodePrefix and hexEncodeSuffix wrap an SQL expression. Its value then arrives as hexadecimal digits of the server's encoding,
// whatever the client's encoding is.
const (
	hexEncodePrefix = "pg_catalog.encode(pg_catalog.convert_to("
	hexEncodeSuffix = ",pg_catalog.getdatabaseencoding()),'hex')"
)

const settingsQueryPrefix = `WITH declared AS (SELECT name, setting, source, context, reset_val FROM pg_catalog.pg_show_all_settings())` +
	` SELECT CASE WHEN s.source OPERATOR(pg_catalog.<>) 'session' THEN 'd'`

// settingsQuery returns a query with a row for each setting in pg_settings that the session has set, or that has a dot in its name. The
// kinds of row are:
//
//	's'  the session has changed it from its login value, and the login user may set it
//	'e'  any user may set it, and the session has set it to its login value
//	'v'  the session has changed it from its login value, and the login user may not set it
//	'd'  the session has not set it, or it is a privileged setting that has its login value
func settingsQuery(p ReadableCatalogs) string {
	isSuperuser := `(SELECT r.rolsuper FROM pg_catalog.pg_roles AS r WHERE r.rolname OPERATOR(pg_catalog.=) SESSION_USER)`
	if p >= CannotReadPgRoles { // a superuser would have had the privilege
		isSuperuser = `false`
	}
	const isOpenToAll, isDefault = `s.context OPERATOR(pg_catalog.=) 'user'`, `s.setting OPERATOR(pg_catalog.=) s.reset_val`
	return settingsQueryPrefix + ` WHEN ` + isOpenToAll + ` AND ` + isDefault + ` THEN 'e'` +
		` WHEN ` + isOpenToAll + ` THEN 's' WHEN ` + isDefault + ` THEN 'd'` +
		` WHEN ` + isSuperuser + ` THEN 's' ELSE 'v' END, s.name, ` + hexEncodePrefix + `s.setting` + hexEncodeSuffix + ` FROM declared AS s` +
		` WHERE s.source OPERATOR(pg_catalog.=) 'session' OR pg_catalog.strpos(s.name, '.') OPERATOR(pg_catalog.>) 0`
}

// noSettingsQuery takes the place of settingsQuery on a server that refuses to list its settings. It returns no row.
const noSettingsQuery = `WITH declared AS (SELECT NULL::pg_catalog.text AS name WHERE false) SELECT name, name, name FROM declared`

// settingValueQuery returns a query for the row of one setting.
func settingValueQuery(name string) string {
	if name == roleSettingName {
		return `SELECT 's','role',` + CurrentRoleSQL
	}
	literal := quoteLiteralList([]string{name})
	return `SELECT 's',` + literal + `,` + hexEncodePrefix + `pg_catalog.current_setting(` + literal + `,true)` + hexEncodeSuffix
}

// customSettingQuery is like settingValueQuery, for a custom setting, whose name has a dot. The row has the kind 'c' if both the setting
// and its default are empty. To learn the default, the query resets the setting, because the server shows a default in no other way. The
// reset lasts until the inspection's transaction ends, so the query must run at most once for a name.
//
// That reset fails if the session's role may not change the setting, whose value could then not be restored either. followsList must be set
// if the query follows settingsQuery. The query then does not reset a setting that pg_settings lists.
func customSettingQuery(name string, followsList bool) string {
	literal := quoteLiteralList([]string{name})
	keepsValue := `value IS NULL`
	if followsList {
		keepsValue += ` OR ` + isInPgSettingsSQL(literal)
	}
	return `SELECT CASE WHEN ` + keepsValue + ` THEN 's' WHEN ` + isEmptyDefaultSQL(literal) + ` THEN 'c' ELSE 's' END,` + settingValueColumns(literal)
}

// settingValueColumns returns the end of a query for one setting: the columns with its name and value, and the FROM clause.
func settingValueColumns(nameLiteral string) string {
	return nameLiteral + `,` + hexEncodePrefix + `value` + hexEncodeSuffix +
		` FROM (SELECT pg_catalog.current_setting(` + nameLiteral + `,true) AS value OFFSET 0) AS found`
}

// isEmptyDefaultSQL returns the SQL condition that both the column named value and the setting's default are empty.
func isEmptyDefaultSQL(nameLiteral string) string {
	return `pg_catalog.concat(value, pg_catalog.set_config(` + nameLiteral + `,NULL,true)) OPERATOR(pg_catalog.=) ''`
}

// isInPgSettingsSQL returns the SQL condition that pg_settings, as settingsQuery has read it, has the setting that expression names.
func isInPgSettingsSQL(expression string) string {
	return `pg_catalog.lower(` + expression + `) OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.lower(name) FROM declared)`
}

// possiblyResetSettingQuery is like settingValueQuery, for a setting that may have been reset. It spares the server from listing all
// settings. The query returns no row if the setting has its default, with two exceptions. The role always gets a row. An empty custom
// setting gets a row as in customSettingQuery, because another connection would not know the setting at all.
//
// The server shows a default only as the result of a reset, which lasts until the inspection's transaction ends. A setting that gets no row
// is then reset permanently, because the session may have set a value of its own that merely equals the default.
func possiblyResetSettingQuery(name string) string {
	if name == roleSettingName {
		return settingValueQuery(roleSettingName)
	}
	literal := quoteLiteralList([]string{name})
	reset := `pg_catalog.set_config(` + literal + `,NULL,`
	isKept := `value OPERATOR(pg_catalog.<>) ` + reset + `true)`
	kind := `'s'`
	if !isBuiltinSettingName(name) {
		isKept += ` OR value OPERATOR(pg_catalog.=) ''`
		kind = `CASE WHEN ` + isEmptyDefaultSQL(literal) + ` THEN 'c' ELSE 's' END`
	}
	return `SELECT ` + kind + `,` + settingValueColumns(literal) + ` WHERE CASE WHEN ` + isKept + ` THEN true ELSE ` + reset + `false) IS NULL END`
}

// PrivilegedSettingsQuery returns a query with a row for each of the named settings that not every user may change. The query is not part
// of an Inspection.
func PrivilegedSettingsQuery(names []string) string {
	return `SELECT 1 FROM pg_catalog.pg_show_all_settings() AS s WHERE s.context OPERATOR(pg_catalog.<>) 'user'` +
		` AND pg_catalog.lower(s.name COLLATE pg_catalog."C") OPERATOR(pg_catalog.=) ANY (ARRAY[` + quoteLiteralList(names) + `])`
}

// guessedSettingsQuery returns a query that tries names which may be custom settings. It has a row for each such setting that differs from
// its default, unless pg_settings lists the setting. The argument is a FROM clause with the names in a column called guess. The query must
// follow settingsQuery and any settingValueQuery.
//
// The server shows the default of an unlisted setting only as the result of a reset, which lasts until the inspection's transaction ends.
func guessedSettingsQuery(from string) string {
	return `SELECT 's', guess, ` + hexEncodePrefix + `value` + hexEncodeSuffix +
		` FROM (SELECT guess, pg_catalog.current_setting(guess, true) AS value FROM ` + from + ` OFFSET 0) AS guesses` +
		` WHERE CASE WHEN value IS NULL THEN false` +
		` WHEN ` + isInPgSettingsSQL(`guess`) + ` THEN false` +
		` ELSE value OPERATOR(pg_catalog.<>) pg_catalog.set_config(guess, NULL, true) END`
}

// dottedNames is the rest of a FROM clause for guessedSettingsQuery. It has the names with a dot in the column source of f.
const dottedNames = `f, pg_catalog.regexp_matches(f.source, '[[:alpha:]_][[:alnum:]_]*[.][[:alpha:]_][[:alnum:]_.]*', 'g') AS m,` +
	` LATERAL (SELECT m[1]) AS names(guess)`

// functionSourcesQuery returns a query that reads the sources of the given functions and of the functions that they call, up to a limit.
// The query tries each dotted name in the sources as a custom setting. It also returns, with their languages, a few short sources that may
// leave state which no query shows.
func functionSourcesQuery(functions []string) string {
	const (
		atomicBody = `pg_catalog.substring(pg_catalog.pg_get_functiondef(p.oid), '(?w)^(?:BEGIN ATOMIC|RETURN) ?(.*)')`
		sourceOf   = `SELECT CASE WHEN p.prosrc OPERATOR(pg_catalog.=) '' THEN ` + atomicBody + ` ELSE p.prosrc END, p.prolang` +
			` FROM pg_catalog.pg_proc AS p WHERE p.pronamespace OPERATOR(pg_catalog.<>) 11 AND p.proname OPERATOR(pg_catalog.=) ANY `
		// Each of thousands of tenants may have a function of the same name. OFFSET 0 keeps the planner on the index of names.
		limit  = ` OFFSET 0) AS named LIMIT 32`
		called = `ARRAY(SELECT pg_catalog.unnest(ARRAY[m[1], pg_catalog.lower(m[1])])::pg_catalog.name` +
			` FROM pg_catalog.regexp_matches(r.source, '([[:alnum:]_]+)"?[[:space:]]*[(]', 'g') AS m)`
		mayStick = `set_config|setseed|dblink_connect|[GS]D[[]|_SHARED|[''$][[:space:]]*set[[:space:]]|[[:<:]]load[[:space:]]`
		language = `(SELECT l.lanname::pg_catalog.text FROM pg_catalog.pg_language AS l WHERE l.oid OPERATOR(pg_catalog.=) f.language)`
	)
	return `(WITH RECURSIVE r(source, language) AS ((SELECT * FROM (` + sourceOf + `(ARRAY[` + quoteLiteralList(functions) + `]::pg_catalog.name[])` + limit + `)` +
		` UNION SELECT g.* FROM r, LATERAL (SELECT * FROM (` + sourceOf + `(` + called + `)` + limit + `) AS g), f AS (SELECT * FROM r LIMIT 64) ` +
		guessedSettingsQuery(dottedNames) +
		` UNION ALL (SELECT 'f', ` + language + `, ` + hexEncodePrefix + `f.source` + hexEncodeSuffix + ` FROM f` +
		` WHERE pg_catalog.octet_length(f.source) OPERATOR(pg_catalog.<) 16384 AND f.source OPERATOR(pg_catalog.~*) '` + mayStick + `' LIMIT 8))`
}

// AdvisoryLocksQuery returns a row like those of SessionObjectsQuery if the session holds an advisory lock. PostgreSQL cannot list only the
// session's locks, so the query gets slower with the number of other sessions' locks. It runs however many there are, because a lock that
// it missed would be released while its client relies on it.
const AdvisoryLocksQuery = `SELECT 'p', '1', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_lock_status() AS l` +
	` WHERE l.locktype OPERATOR(pg_catalog.=) 'advisory' AND l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid())`

// SessionObjectsQuery returns a query for the objects that pin a session, apart from advisory locks. It has a row for each kind of object
// that it finds, with the number of that kind's bit in Pins. With CannotReadCatalogs, it cannot find temporary objects. Another row counts
// the shared prepared statements, and shows whether SQL's PREPARE has made any statement. Further rows are present if the connection has a
// schema for temporary objects, or has loaded postgres_fdw.
func SessionObjectsQuery(p ReadableCatalogs) string {
	const withoutCatalogs = `SELECT 'p', '2', NULL FROM pg_catalog.pg_cursor() AS c WHERE c.is_holdable HAVING pg_catalog.count(*) OPERATOR(pg_catalog.>) 0` +
		` UNION ALL SELECT 'p', '4', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels())` +
		` UNION ALL SELECT 't', NULL, NULL WHERE pg_catalog.pg_my_temp_schema() OPERATOR(pg_catalog.<>) 0` + fdwLoadedRowSQL +
		` UNION ALL SELECT 'n', (pg_catalog.count(*) FILTER (WHERE NOT s.from_sql AND pg_catalog.starts_with(s.name, '` + sqltext.SharedStatementPrefix + `')` +
		` AND NOT pg_catalog.starts_with(s.name, '` + InternalStatementPrefix + `')))::pg_catalog.text, pg_catalog.bool_or(s.from_sql)::pg_catalog.text` +
		` FROM pg_catalog.pg_prepared_statement() AS s`
	if p == CannotReadCatalogs {
		return withoutCatalogs
	}
	return withoutCatalogs + ` UNION ALL SELECT 'p', '0', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_depend AS d` +
		` WHERE d.refclassid OPERATOR(pg_catalog.=) 2615 AND d.refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema())`
}

// InternalStatementPrefix begins the names of the statements that Fencepost prepares for itself.
const InternalStatementPrefix = sqltext.SharedStatementPrefix + "the_"

// SessionObjectsStatementName is the name under which SessionObjectsQuery is prepared.
const SessionObjectsStatementName = InternalStatementPrefix + "question"

// IsInspectionSQL reports whether sql begins like one of the usual parts of an Inspection. The fake server of the tests uses it.
func IsInspectionSQL(sql string) bool {
	isAboutSettings := strings.HasPrefix(sql, "SELECT 's',") || strings.HasPrefix(sql, settingsQueryPrefix)
	isAboutCustomSetting := strings.HasPrefix(sql, "SELECT CASE WHEN ") && strings.Contains(sql, " THEN 'c' ELSE 's' END,")
	return isAboutSettings || isAboutCustomSetting || strings.HasPrefix(sql, "SELECT 'p',")
}

// quoteLiteralList returns the texts in quotes, with commas between them.
func quoteLiteralList(texts []string) string {
	var b strings.Builder
	for i, text := range texts {
		if i > 0 {
			b.WriteByte(',')
		}
		Quote(&b, text)
	}
	return b.String()
}
