package catalog

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// A server resolves and checks some things only when a connection logs in. This file has the query that records them at the login, and
// the query that finds out later whether a new login would fare in the same way. The first column of each row names its kind.
//
// The first write after a failover waits for the login's query. A new server process has empty caches, so planning is most of the cost.
// That is why the query has few subqueries and no aggregates, and leaves it to Go to put the results into a comparable form.

// loginSettings has a word for each thing that decides what a login finds: the OID of the role that it concerns, or 0, a colon and a hash.
const loginSettings = `(SELECT coalesce(string_agg(concat(who, ':', hash), ' ' ORDER BY who, hash), '') FROM (` +
	`SELECT setrole, ` + defaultsHash + ` FROM pg_db_role_setting` +
	` WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))` +
	` UNION ALL SELECT 0::oid, ` + triggerHash + ` FROM ` + loginTriggers + `) AS s(who, hash))`

const (
	defaultsHash = `hashtextextended(concat(setdatabase, setconfig), 0)`
	// triggerHash does not read pg_proc, on which SELECT may be revoked. It leaves the quotes out, which depend on quote_all_identifiers.
	triggerHash = `hashtextextended(replace(pg_get_functiondef(evtfoid), '"', ''), oid::int8)`
	// permittedRole marks defaults with a role that the user may take. A login goes on without that role if it may not.
	permittedRole = "+"
	// keepaliveDefaults marks defaults with one of the tcp_keepalives settings.
	keepaliveDefaults = "~"

	loginOID      = `to_regrole(quote_ident(session_user))::oid`
	loginTriggers = events + ` AND evtevent = 'login'`
)

var (
	loginPrologue = ownsql.Prologue + ownsql.CatalogOnly + ` /* fencepost: login */;`

	// sessionPart and sessionCheck read no system catalog.
	sessionPart = `SET LOCAL role TO DEFAULT;SET LOCAL client_min_messages TO DEFAULT;` +
		`SELECT 'session', ` + loginOID + `, hashtextextended(session_user, 0), ` + state.CurrentRole +
		`, date_part('epoch', pg_postmaster_start_time())::numeric, current_setting('synchronous_standby_names') <> '',` +
		` current_setting('default_transaction_isolation'), current_setting('client_min_messages');` + ownsql.LoginRole + `;`
	// The settings session_authorization, role and is_superuser show what was true at the login. Taking a role refreshes the last one.
	sessionCheck = `SELECT 'holds', session_user = current_setting('session_authorization') AND has_database_privilege(current_database(), 'CONNECT')` +
		` AND current_setting('is_superuser') = CASE WHEN set_config('role', session_user, true) IS NOT NULL THEN current_setting('is_superuser') END;` +
		`SET LOCAL role TO DEFAULT;SELECT 'holds', current_setting('role') = 'none'` +
		` OR current_setting('role') = current_user AND ` + state.MayTake("current_user") + `;` + ownsql.LoginRole + `;`

	// ownDefaults has at most four rows, which an index finds however many roles there are.
	ownDefaults = `SELECT concat(setrole, ':', ` + defaultsHash + `, (SELECT '` + permittedRole + `' FROM unnest(setconfig) AS item` +
		` WHERE CASE WHEN starts_with(item, 'role=') THEN ` + state.MayTake(`to_regrole(quote_ident(substr(item, 6)))::oid`) + ` END LIMIT 1),` +
		` CASE WHEN strpos(concat(setconfig), 'tcp_keepalives_') > 0 THEN '` + keepaliveDefaults + `' END)` +
		` FROM pg_db_role_setting WHERE setdatabase = ANY (ARRAY[0, d.oid]) AND setrole = ANY (ARRAY[0, (SELECT ` + loginOID + `)])`
	// defaultsPart has two arrays with this login's words of loginSettings. It has a row even while a standby replays a rename of the database.
	defaultsPart = `SELECT 'defaults', datallowconn, datconnlimit >= 0, ARRAY(` + ownDefaults + `),` +
		` ARRAY(SELECT concat('0:', ` + triggerHash + `) FROM ` + loginTriggers + `)` +
		` FROM (SELECT) AS one LEFT JOIN pg_database AS d ON datname = current_database();`
)

const (
	userPart    = `SELECT 'user', rolcanlogin, rolconnlimit >= 0 FROM pg_roles WHERE rolname = session_user;`
	clusterPart = `SELECT 'cluster', system_identifier FROM pg_control_system();`
	// preloadsPart has NULL for the settings that the user may not read.
	preloadsPart = `SELECT 'preloads', CASE WHEN may THEN current_setting('shared_preload_libraries') END,` +
		` CASE WHEN may THEN current_setting('session_preload_libraries') END, current_setting('local_preload_libraries')` +
		` FROM pg_has_role('pg_read_all_settings', 'USAGE') AS may;`
	// fdwPart has NULL without postgres_fdw, and otherwise says whether state.CloseRemoteSessions can work.
	fdwPart = `SELECT 'fdw', true, (SELECT extversion <> '1.0' AND has_schema_privilege(extnamespace, 'USAGE')` +
		` FROM pg_extension WHERE extname = 'postgres_fdw');`
	// unmappedPart is true if the user can neither use nor create a user mapping. Views, foreign keys and SECURITY DEFINER functions
	// run as their owner, and so lend that role's mapping.
	unmappedPart = `SELECT 'unmapped', NOT EXISTS (SELECT FROM pg_user_mappings WHERE CASE WHEN umuser = 0 THEN true ELSE pg_has_role(umuser, 'MEMBER')` +
		` OR EXISTS (SELECT FROM pg_class WHERE oid >= 16384 AND relowner = umuser AND (relhasrules OR relhastriggers))` +
		` OR EXISTS (SELECT FROM pg_proc WHERE oid >= 16384 AND proowner = umuser AND prosecdef) END)` +
		` AND NOT EXISTS (SELECT FROM pg_foreign_server WHERE has_server_privilege(oid, 'USAGE')) AND current_setting('is_superuser') = 'off';`
)

// UserMappingQuery returns a further row for ReadLogin. It is worth its cost only if remote sessions cannot be closed.
var UserMappingQuery = loginPrologue + unmappedPart

// LoginQuery returns the rows for ReadLogin. It is one transaction.
var LoginQuery = loginPrologue + sessionPart + clusterPart + userPart + readsPart + collationsPart + fdwPart + preloadsPart + defaultsPart

// LoginQueryParts return the same rows, one each. They are for a server that refuses some, because privileges on its catalogs are revoked.
var LoginQueryParts = []string{
	loginPrologue + sessionPart, loginPrologue + clusterPart, loginPrologue + userPart, loginPrologue + readsPart,
	loginPrologue + collationsPart, loginPrologue + fdwPart, loginPrologue + preloadsPart, loginPrologue + defaultsPart,
}

// LoginIdentity says as whom a session begins. The zero value is not known.
type LoginIdentity struct {
	// Cluster is equal for servers on which an OID means the same role. It is the system identifier. Where that is hidden, it is the
	// time at which the server started.
	Cluster string
	// UserName is a hash of the login user's name, and UserOID is that user's OID.
	UserName, UserOID string
	// DefaultRole is what RESET ROLE leads back to. ALTER ROLE … SET role and connect_query can set it.
	DefaultRole state.Role
}

// Login is what decides the beginning of one role's sessions in one database. The zero value is not known.
type Login struct {
	Identity LoginIdentity
	// StartedMicros is when the server has started, in Unix time and rounded to 10 microseconds. It is 0 if that is unknown.
	StartedMicros int64
	// Triggers: the database has login triggers.
	Triggers bool
	// StandbysNamed says that the server had synchronous_standby_names set. It has no bearing on how a session begins.
	StandbysNamed bool
	// Serializable says that transactions are SERIALIZABLE by default.
	Serializable bool
	// RepeatableRead says that they are REPEATABLE READ by default.
	RepeatableRead bool
	// HidesWarnings says that client_min_messages is error by default.
	HidesWarnings bool
	// HasConnectionLimit says that the user or the database has a CONNECTION LIMIT.
	HasConnectionLimit bool
	// SetsKeepalives says that ALTER ROLE … SET or ALTER DATABASE … SET gives the session one of the tcp_keepalives settings.
	SetsKeepalives bool
	// HasFDW says that the database has postgres_fdw, and CanDisconnectFDW that the user can close its remote sessions.
	HasFDW, CanDisconnectFDW bool
	// LacksUserMapping says that UserMappingQuery has found no way for the user to open a remote session.
	LacksUserMapping bool
	Surroundings     Surroundings

	// libraries and plugins are what the server process has loaded at its start. The plugins are from local_preload_libraries.
	libraries, plugins    []string
	settings              string
	permittedDefaultRoles int
	// seesUser, seesFDW and seesDefaults say that the server has answered userPart, fdwPart and defaultsPart.
	seesUser, seesFDW, seesDefaults bool
}

// ReadLogin reads the rows of LoginQuery, or those of some LoginQueryParts in their order.
func ReadLogin(rows [][][]byte, trip RoundTrip) (l Login) {
	for _, row := range rows {
		switch {
		case isLoginRow(row, "session", 8):
			defaultRole, _ := hex.DecodeString(string(row[3])) // The server has encoded it.
			l.Identity = LoginIdentity{UserOID: string(row[1]), UserName: string(row[2]), DefaultRole: state.Role(defaultRole), Cluster: string(row[4])}
			started, _ := strconv.ParseFloat(string(row[4]), 64)
			l.StartedMicros = int64(started * 1e6)
			l.StandbysNamed = string(row[5]) == "t"
			l.Serializable = string(row[6]) == "serializable"
			l.RepeatableRead = string(row[6]) == "repeatable read"
			l.HidesWarnings = string(row[7]) == "error"
		case isLoginRow(row, "cluster", 2):
			l.Identity.Cluster = string(row[1])
		case isLoginRow(row, "user", 3):
			l.seesUser = true
			l.HasConnectionLimit = string(row[2]) == "t"
		case isLoginRow(row, "reads", 4+len(extensionDefaults)):
			l.Surroundings.clock = readClock(row[2], trip)
			l.Surroundings.defaults = string(row[3]) + changedExtensionDefaults(row[4:])
		case isLoginRow(row, "collations", 2):
			l.Surroundings.collations = string(row[1])
		case isLoginRow(row, "fdw", 3):
			l.seesFDW = true
			l.HasFDW = len(row[2]) > 0
			l.CanDisconnectFDW = string(row[2]) == "t"
		case isLoginRow(row, "preloads", 4):
			l.libraries = append(state.Libraries(string(row[1])), state.Libraries(string(row[2]))...)
			l.plugins = state.Libraries(string(row[3]))
		case isLoginRow(row, "unmapped", 2):
			l.LacksUserMapping = string(row[1]) == "t"
		case isLoginRow(row, "defaults", 5):
			l.seesDefaults = true
			l.HasConnectionLimit = l.HasConnectionLimit || string(row[2]) == "t"
			l.readSettings(string(row[3]), string(row[4]))
		}
	}
	return l
}

// readSettings takes the two arrays of defaultsPart. Their words have no character that the server would quote.
func (l *Login) readSettings(defaults, triggers string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune("{,}"+permittedRole+keepaliveDefaults, r) }
	l.settings = joinSorted(strings.FieldsFunc(defaults+triggers, isSeparator))
	l.permittedDefaultRoles = strings.Count(defaults, permittedRole)
	l.SetsKeepalives = strings.Contains(defaults, keepaliveDefaults)
	l.Triggers = triggers != "{}"
}

func isLoginRow(row [][]byte, kind string, columns int) bool {
	return len(row) == columns && string(row[0]) == kind
}

// HasPreloaded reports whether a LOAD of this name changes nothing. Another name for the same file is not recognized.
func (l *Login) HasPreloaded(library string) bool {
	plugin, isPlugin := strings.CutPrefix(library, "$libdir/plugins/")
	isLocal := slices.Contains(l.plugins, plugin) || slices.Contains(l.plugins, library)
	return isPlugin && isLocal || slices.Contains(l.libraries, library)
}

// CanBeChecked reports whether the server understands CheckQuery.
func (l *Login) CanBeChecked() bool { return l.Identity.UserOID != "" }

// Known reports whether the server has shown the login's defaults and triggers.
func (l *Login) Known() bool { return l.CanBeChecked() && l.seesDefaults }

// CheckQuery returns the rows for StillHolds. It leaves out what the server has refused at the login, and fails if one of the session's
// roles was dropped. triggered is the role that a login trigger has set, if any.
func (l *Login) CheckQuery(triggered state.Role) string {
	sql := loginPrologue + sessionCheck
	if triggered != "" {
		sql += `SELECT 'holds', ` + triggered.StillHolds() + `;`
	}
	if l.seesUser {
		sql += userPart
	}
	if l.Surroundings.defaults != "" {
		sql += readsPart
	}
	if l.seesFDW {
		sql += fdwPart
	}
	if l.LacksUserMapping {
		sql += unmappedPart
	}
	if l.seesDefaults {
		sql += defaultsPart
	}
	return sql
}

// StillHolds reports whether a new login would be admitted and would begin in the same way. In each row of CheckQuery, the second
// column is a condition for that.
func (l *Login) StillHolds(rows [][][]byte, trip RoundTrip) bool {
	fails := func(row [][]byte) bool { return len(row) < 2 || string(row[1]) != "t" }
	now := ReadLogin(rows, trip)
	beginsAlike := now.settings == l.settings && now.permittedDefaultRoles == l.permittedDefaultRoles && now.HasFDW == l.HasFDW
	return !slices.ContainsFunc(rows, fails) && beginsAlike && l.Surroundings.stillHold(&now.Surroundings)
}

// Differs reports whether the role begins in another way under these Catalog.LoginSettings.
func (l *Login) Differs(settings string) bool {
	return l.Known() && concerning(l.Identity.UserOID, settings) != l.settings
}

func concerning(role, settings string) string {
	var own []string
	for word := range strings.FieldsSeq(settings) {
		if who, _, _ := strings.Cut(word, ":"); who == role || who == "0" {
			own = append(own, word)
		}
	}
	return joinSorted(own)
}

func joinSorted(words []string) string {
	slices.Sort(words)
	return strings.Join(words, " ")
}
