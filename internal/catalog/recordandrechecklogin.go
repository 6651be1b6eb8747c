package catalog

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// A server resolves and checks some things only when a connection logs in. This file has the query that records them at the login, and the
// query that finds out later whether a new login would have the same outcome. The first column of each row names the row's kind.
//
// The first write after a failover waits for the login's query. A new server process has empty caches, so planning is most of the cost.
// That is why the query has few subqueries and no aggregates, and leaves it to Go to put the results into a comparable form.

// loginSettingsDigestSQL computes Catalog.LoginSettingsDigest. The digest has one word for each login trigger, and for each row of
// pg_db_role_setting that applies to this database. A word consists of the OID of the role that it concerns (0 for all roles), a colon and
// a hash.
const loginSettingsDigestSQL = `(SELECT coalesce(string_agg(concat(who, ':', hash), ' ' ORDER BY who, hash), '') FROM (` +
	`SELECT setrole, ` + defaultsHashSQL + ` FROM pg_db_role_setting` +
	` WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))` +
	` UNION ALL SELECT 0::oid, ` + triggerHashSQL + ` FROM ` + loginTriggersSQL + `) AS s(who, hash))`

const (
	defaultsHashSQL = `hashtextextended(concat(setdatabase, setconfig), 0)`
	// triggerHashSQL hashes the function of a login trigger. It does not read pg_proc, on which SELECT may be revoked. It removes double
	// quotes from the definition, because they depend on quote_all_identifiers.
	triggerHashSQL = `hashtextextended(replace(pg_get_functiondef(evtfoid), '"', ''), oid::int8)`
	// permittedRoleMarker is appended to a word of ownDefaultsSQL if the defaults set a role that the user may assume. If the user may not,
	// the login continues without that role.
	permittedRoleMarker = "+"
	// keepaliveMarker is appended to a word of ownDefaultsSQL if the defaults include one of the tcp_keepalives settings.
	keepaliveMarker = "~"

	// defaultTimeoutColumns return the default of statement_timeout, and turn the timeout off again. A separate SET would make the next
	// statement subject to it.
	defaultTimeoutColumns = ` set_config('statement_timeout', NULL, true), set_config('statement_timeout', '0', true)`

	sessionUserOIDSQL = `to_regrole(quote_ident(session_user))::oid`
	loginTriggersSQL  = enabledEventTriggers + ` AND evtevent = 'login'`
)

var (
	loginPrologue = ownsql.Prologue + ownsql.SetSafeSearchPath + ` /* fencepost: login */;`

	// sessionQuery and sessionRecheckQuery select from no system catalog, so they work even where SELECT on the catalogs is revoked.
	sessionQuery = `SET LOCAL role TO DEFAULT;SET LOCAL client_min_messages TO DEFAULT;` +
		`SELECT 'session', ` + sessionUserOIDSQL + `, hashtextextended(session_user, 0), ` + state.CurrentRoleSQL +
		`, date_part('epoch', pg_postmaster_start_time())::numeric, current_setting('synchronous_standby_names') <> '',` +
		` current_setting('default_transaction_isolation'), current_setting('client_min_messages'),` + defaultTimeoutColumns + `;` + ownsql.SetLoginRole + `;`
	// The settings session_authorization, role and is_superuser show what was true at the login, so sessionRecheckQuery compares them with
	// the present facts. Setting the role refreshes is_superuser.
	sessionRecheckQuery = `SELECT 'holds', session_user = current_setting('session_authorization') AND has_database_privilege(current_database(), 'CONNECT')` +
		` AND current_setting('is_superuser') = CASE WHEN set_config('role', session_user, true) IS NOT NULL THEN current_setting('is_superuser') END;` +
		`SET LOCAL role TO DEFAULT;SELECT 'holds', current_setting('role') = 'none'` +
		` OR current_setting('role') = current_user AND ` + state.CanSetRoleSQL("current_user") + `;` + ownsql.SetLoginRole + `;`

	// ownDefaultsSQL selects a word for each row of pg_db_role_setting that applies to this login. There are at most four, and an index
	// finds them however many roles there are.
	ownDefaultsSQL = `SELECT concat(setrole, ':', ` + defaultsHashSQL + `, (SELECT '` + permittedRoleMarker + `' FROM unnest(setconfig) AS item` +
		` WHERE CASE WHEN starts_with(item, 'role=') THEN ` + state.CanSetRoleSQL(`to_regrole(quote_ident(substr(item, 6)))::oid`) + ` END LIMIT 1),` +
		` CASE WHEN strpos(concat(setconfig), 'tcp_keepalives_') > 0 THEN '` + keepaliveMarker + `' END)` +
		` FROM pg_db_role_setting WHERE setdatabase = ANY (ARRAY[0, d.oid]) AND setrole = ANY (ARRAY[0, (SELECT ` + sessionUserOIDSQL + `)])`
	// roleDefaultsQuery returns this login's words of loginSettingsDigestSQL in two arrays: one for the defaults, and one for the login
	// triggers. It returns a row even while a standby replays a rename of the database.
	roleDefaultsQuery = `SELECT 'defaults', datallowconn, datconnlimit >= 0, ARRAY(` + ownDefaultsSQL + `),` +
		` ARRAY(SELECT concat('0:', ` + triggerHashSQL + `) FROM ` + loginTriggersSQL + `)` +
		` FROM (SELECT) AS one LEFT JOIN pg_database AS d ON datname = current_database();`
)

const (
	userQuery      = `SELECT 'user', rolcanlogin, rolconnlimit >= 0, rolreplication OR rolsuper FROM pg_roles WHERE rolname = session_user;`
	clusterIDQuery = `SELECT 'cluster', system_identifier FROM pg_control_system();`
	// portQuery returns LoginState.ClientPort.
	portQuery = `SELECT 'port', coalesce(inet_client_port()::text, 'none');`
	// preloadsQuery returns the three lists of preloaded libraries, with NULL for a setting that the user may not read.
	preloadsQuery = `SELECT 'preloads', CASE WHEN may THEN current_setting('shared_preload_libraries') END,` +
		` CASE WHEN may THEN current_setting('session_preload_libraries') END, current_setting('local_preload_libraries')` +
		` FROM pg_has_role('pg_read_all_settings', 'USAGE') AS may;`
)

// LoginStateQuery returns the rows for ParseLoginState. It is one transaction.
var LoginStateQuery = loginPrologue + sessionQuery + clusterIDQuery + userQuery + serverEnvQuery + collationsQuery + extensionsQuery +
	readsCodeQuery + portQuery + slotsQuery + preloadsQuery + defaultValuesQuery + roleDefaultsQuery

// LoginStateQueryParts are separate queries that each return one row of LoginStateQuery. They are for a server that refuses some parts of
// that query, because privileges on its system catalogs are revoked.
var LoginStateQueryParts = []string{
	loginPrologue + sessionQuery, loginPrologue + clusterIDQuery, loginPrologue + userQuery, loginPrologue + serverEnvQuery,
	loginPrologue + collationsQuery, loginPrologue + extensionsQuery, loginPrologue + slotsQuery, loginPrologue + preloadsQuery,
	loginPrologue + readsCodeQuery, loginPrologue + portQuery, loginPrologue + defaultValuesQuery, loginPrologue + roleDefaultsQuery,
}

// LoginUserAndRole identifies the user and the role with which a session begins. The zero value means unknown.
type LoginUserAndRole struct {
	// ClusterID is the system identifier, or the server's start time if the user may not read the system identifier. If two servers
	// have the same ClusterID, an OID means the same role on both.
	ClusterID string
	// UserNameHash is a hash of the login user's name, and UserOID is that user's OID.
	UserNameHash, UserOID string
	// DefaultRole is the role that RESET ROLE restores. ALTER ROLE … SET role and connect_query can set it.
	DefaultRole state.Role
}

// LoginState has the facts that determine how one role's sessions begin in one database. The zero value means unknown.
type LoginState struct {
	Identity LoginUserAndRole
	// ServerStartMicros is the server's start time in Unix microseconds, rounded to 10 microseconds. It is 0 if the time is unknown.
	ServerStartMicros int64
	// HasLoginTriggers says that the database has login triggers.
	HasLoginTriggers bool
	// HasSyncStandbyNames says that the server had synchronous_standby_names set. It has no bearing on how a session begins.
	HasSyncStandbyNames bool
	// DefaultsToSerializable says that transactions are SERIALIZABLE by default.
	DefaultsToSerializable bool
	// DefaultsToRepeatableRead says that transactions are REPEATABLE READ by default.
	DefaultsToRepeatableRead bool
	// HidesWarnings says that client_min_messages is error by default.
	HidesWarnings bool
	// HasStatementTimeout says that statement_timeout is on by default.
	HasStatementTimeout bool
	// HasConnectionLimit says that the user or the database has a CONNECTION LIMIT.
	HasConnectionLimit bool
	// SetsKeepalives says that ALTER ROLE … SET or ALTER DATABASE … SET gives the session one of the tcp_keepalives settings.
	SetsKeepalives bool
	// ClientPort is the TCP port from which the server sees the connection come, or "none" for a Unix socket. It is empty if unknown.
	ClientPort string
	HiddenStateSources
	ServerEnv ServerEnv

	// preloadedLibraries and preloadedPlugins are the libraries that the server process has loaded at its start. preloadedPlugins come from
	// local_preload_libraries.
	preloadedLibraries, preloadedPlugins []string
	settingsDigest                       string
	permittedDefaultRoles                int
	defaultValues                        *state.DefaultValues // nil if the server has refused defaultValuesQuery
	// hasUserRow and hasDefaultsRow say that the server has answered userQuery and roleDefaultsQuery.
	hasUserRow, hasDefaultsRow bool
}

// ParseLoginState parses the rows of LoginStateQuery, or the rows of some of LoginStateQueryParts in the order of that list. trip is when
// the query was sent and answered.
func ParseLoginState(rows [][][]byte, trip RoundTrip) (l LoginState) {
	for _, row := range rows {
		switch {
		case isLoginRow(row, "session", 10):
			defaultRole, _ := hex.DecodeString(string(row[3])) // The server has hex-encoded the role, so decoding cannot fail.
			l.Identity = LoginUserAndRole{UserOID: string(row[1]), UserNameHash: string(row[2]), DefaultRole: state.Role(defaultRole), ClusterID: string(row[4])}
			started, _ := strconv.ParseFloat(string(row[4]), 64)
			l.ServerStartMicros = int64(started * 1e6)
			l.HasSyncStandbyNames = string(row[5]) == "t"
			l.DefaultsToSerializable = string(row[6]) == "serializable"
			l.DefaultsToRepeatableRead = string(row[6]) == "repeatable read"
			l.HidesWarnings = string(row[7]) == "error"
			l.HasStatementTimeout = string(row[8]) != "0"
		case isLoginRow(row, "port", 2):
			l.ClientPort = string(row[1])
		case isLoginRow(row, "cluster", 2):
			l.Identity.ClusterID = string(row[1])
		case isLoginRow(row, "user", 4):
			l.canReplicate = string(row[3]) == "t"
			l.hasUserRow = true
			l.HasConnectionLimit = string(row[2]) == "t"
		case isLoginRow(row, "reads", 4+len(extensionDefaults)):
			l.ServerEnv.clock = parseClockReading(row[2], trip)
			l.ServerEnv.defaultsDigest = string(row[3]) + changedExtensionDefaults(row[4:])
		case isLoginRow(row, "collations", 2):
			l.ServerEnv.collationsDigest = string(row[1])
		case isLoginRow(row, "extensions", 5):
			l.HasFDW = len(row[2]) > 0
			l.CanDisconnectFDW = string(row[2]) == "t"
			l.HasDblink = string(row[3]) == "t"
			l.extensionOIDs = string(row[4])
		case isLoginRow(row, "code", 2):
			l.canReadCode = string(row[1]) == "t"
		case isLoginRow(row, "slots", 2):
			l.canListSlots = true
		case isLoginRow(row, "preloads", 4):
			l.preloadedLibraries = append(state.ParseLibraryList(string(row[1])), state.ParseLibraryList(string(row[2]))...)
			l.preloadedPlugins = state.ParseLibraryList(string(row[3]))
		case isLoginRow(row, "unmapped", 2):
			l.userMapping = presenceOf(string(row[1]) != "t")
		case isLoginRow(row, "dblink", 2):
			l.usableDblink = presenceOf(string(row[1]) == "t")
		case isLoginRow(row, "values", 4):
			l.defaultValues = parseDefaultValues(row)
		case isLoginRow(row, "defaults", 5):
			l.hasDefaultsRow = true
			l.HasConnectionLimit = l.HasConnectionLimit || string(row[2]) == "t"
			l.parseDefaults(string(row[3]), string(row[4]))
		}
	}
	l.hidesExtensions = l.CanRecheck() && !l.KnowsExtensions()
	return l
}

// parseDefaults parses the two arrays of roleDefaultsQuery. Their elements have no character that the server would quote.
func (l *LoginState) parseDefaults(defaults, triggers string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune("{,}"+permittedRoleMarker+keepaliveMarker, r) }
	l.settingsDigest = joinSorted(strings.FieldsFunc(defaults+triggers, isSeparator))
	l.permittedDefaultRoles = strings.Count(defaults, permittedRoleMarker)
	l.SetsKeepalives = strings.Contains(defaults, keepaliveMarker)
	l.HasLoginTriggers = triggers != "{}"
}

func isLoginRow(row [][]byte, kind string, columns int) bool {
	return len(row) == columns && string(row[0]) == kind
}

// HasPreloaded reports whether the library is preloaded, so that a LOAD of it changes nothing. Another name for the same file is not
// recognized.
func (l *LoginState) HasPreloaded(library string) bool {
	plugin, isPlugin := strings.CutPrefix(library, "$libdir/plugins/")
	isLocal := slices.Contains(l.preloadedPlugins, plugin) || slices.Contains(l.preloadedPlugins, library)
	return isPlugin && isLocal || slices.Contains(l.preloadedLibraries, library)
}

// CanRecheck reports whether the server has answered the login's sessionQuery, and so understands RecheckQuery.
func (l *LoginState) CanRecheck() bool { return l.Identity.UserOID != "" }

// HasKnownDefaults reports whether the server has returned the login's default settings and login triggers.
func (l *LoginState) HasKnownDefaults() bool { return l.CanRecheck() && l.hasDefaultsRow }

// RecheckQuery returns SQL whose rows are for PassesRecheck. The SQL leaves out the parts that the server has refused at the login. It
// fails if one of the session's roles was dropped. triggerRole is the role that a login trigger has set, if any.
func (l *LoginState) RecheckQuery(triggerRole state.Role) string {
	sql := loginPrologue + sessionRecheckQuery
	if triggerRole != "" {
		sql += `SELECT 'holds', ` + triggerRole.IsStillValidSQL() + `;`
	}
	if l.hasUserRow {
		sql += userQuery
	}
	if l.ServerEnv.defaultsDigest != "" {
		sql += serverEnvQuery
	}
	if l.KnowsExtensions() {
		sql += extensionsQuery
	}
	if l.userMapping == absent {
		sql += noUserMappingQuery
	}
	if l.hasDefaultsRow {
		sql += roleDefaultsQuery
	}
	return sql
}

// PassesRecheck reports, from the rows of RecheckQuery, whether a new login would be admitted and would begin in the same way as this one.
// The second column of each row is a condition that must be true.
func (l *LoginState) PassesRecheck(rows [][][]byte, trip RoundTrip) bool {
	fails := func(row [][]byte) bool { return len(row) < 2 || string(row[1]) != "t" }
	now := ParseLoginState(rows, trip)
	beginsAlike := now.settingsDigest == l.settingsDigest && now.permittedDefaultRoles == l.permittedDefaultRoles
	hasSameExtensions := now.HasFDW == l.HasFDW && now.HasDblink == l.HasDblink
	isSameServer := hasSameExtensions && l.ServerEnv.isUnchangedIn(&now.ServerEnv)
	return !slices.ContainsFunc(rows, fails) && beginsAlike && isSameServer
}

// HasStaleDefaults reports whether the role's default settings or the login triggers differ between this login and a
// Catalog.LoginSettingsDigest. It reports false if the login's defaults are unknown.
func (l *LoginState) HasStaleDefaults(loginSettingsDigest string) bool {
	return l.HasKnownDefaults() && digestForRole(l.Identity.UserOID, loginSettingsDigest) != l.settingsDigest
}

func digestForRole(role, settings string) string {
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
