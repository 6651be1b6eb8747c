package catalog

import "fencepost/internal/state"

// A session can get connections to other servers from dblink and postgres_fdw, and temporary replication slots. No reset removes these.
// This file has the queries with which a login finds out which of them its session can get, and whether Fencepost can check for them.

const (
	// extensionsQuery returns three facts about the extensions. The first is NULL if postgres_fdw is not installed, and otherwise says whether
	// state.DisconnectFDWSQL can work. The second says whether dblink is installed, and the third has the OIDs of all extensions.
	extensionsQuery = `SELECT 'extensions', true, (SELECT extversion <> '1.0' AND has_schema_privilege(extnamespace, 'USAGE')` +
		` FROM pg_extension WHERE extname = 'postgres_fdw'), EXISTS (SELECT FROM pg_extension WHERE extname = 'dblink'),` +
		` ARRAY(SELECT oid FROM pg_extension);`
	// readsCodeQuery returns true if the user may run the queries of a state.KnownCode.
	readsCodeQuery = `SELECT 'code', has_table_privilege('pg_proc', 'SELECT') AND has_table_privilege('pg_depend', 'SELECT')` +
		` AND has_table_privilege('pg_class', 'SELECT') AND has_table_privilege('pg_language', 'SELECT')` +
		` AND has_function_privilege('pg_is_other_temp_schema(oid)', 'EXECUTE');`
	// slotsQuery returns its row if the user may run state.TemporarySlotsQuery.
	slotsQuery = `SELECT 'slots', EXISTS (` + state.TemporarySlotsQuery + `);`

	// noUserMappingQuery returns true if the user can neither use nor create a user mapping. Views, foreign keys and SECURITY DEFINER
	// functions run as their owner, so they let the user use the owner's mapping.
	noUserMappingQuery = `SELECT 'unmapped', NOT EXISTS (SELECT FROM pg_user_mappings WHERE CASE WHEN umuser = 0 THEN true ELSE pg_has_role(umuser, 'MEMBER')` +
		` OR EXISTS (SELECT FROM pg_class WHERE oid >= 16384 AND relowner = umuser AND (relhasrules OR relhastriggers))` +
		` OR EXISTS (SELECT FROM pg_proc WHERE oid >= 16384 AND proowner = umuser AND prosecdef) END)` +
		` AND NOT EXISTS (SELECT FROM pg_foreign_server WHERE has_server_privilege(oid, 'USAGE')) AND current_setting('is_superuser') = 'off';`
	// dblinkUsableQuery returns true if the user can call dblink_connect: itself, with a role that it may set, or through a SECURITY DEFINER
	// function that makes the call or has dynamic SQL. It avoids pg_roles, on which SELECT is often revoked.
	dblinkUsableQuery = `SELECT 'dblink', EXISTS (SELECT FROM pg_proc AS c WHERE proname IN ('dblink_connect', 'dblink_connect_u') AND (` +
		`EXISTS (SELECT FROM pg_proc AS f WHERE f.oid >= 16384 AND f.prosecdef AND f.prosrc ~* 'dblink_connect|execute' AND f.prolang <> 13` +
		` AND has_function_privilege(f.proowner, c.oid, 'EXECUTE'))` +
		` OR EXISTS (SELECT FROM (SELECT ` + sessionUserOIDSQL + ` UNION SELECT roleid FROM pg_auth_members) AS r(id) WHERE pg_has_role(id, 'MEMBER')` +
		` AND has_function_privilege(id, c.oid, 'EXECUTE') AND has_schema_privilege(id, c.pronamespace, 'USAGE'))));`
)

// These queries return further rows for ParseLoginState. Each is worth its cost only if the state that it is about cannot be checked.
var (
	UserMappingQuery  = loginPrologue + noUserMappingQuery
	DblinkUsableQuery = loginPrologue + dblinkUsableQuery
)

// HiddenStateSources says how a session can get state that no reset removes. The zero value means that nothing is known to give it any.
type HiddenStateSources struct {
	// HasFDW says that the database has postgres_fdw, and CanDisconnectFDW that the user can close its remote sessions.
	HasFDW, CanDisconnectFDW bool
	// HasDblink says that the database has dblink. CanCheckDblink says that the user can run state.DblinkStatements. The login sets it.
	HasDblink, CanCheckDblink bool

	// extensionOIDs is the text of an array, or "" if the server has refused extensionsQuery.
	extensionOIDs string
	// hidesExtensions says that the server has answered the first part of the login's query, but not extensionsQuery.
	hidesExtensions bool
	// canReplicate says that the user may create replication slots, and canListSlots that the server has answered slotsQuery.
	canReplicate, canListSlots bool
	// canReadCode is the result of readsCodeQuery.
	canReadCode bool
	// userMapping and usableDblink are the results of UserMappingQuery and DblinkUsableQuery.
	userMapping, usableDblink presence
}

type presence uint8

const (
	presenceUnknown presence = iota
	present
	absent
)

func presenceOf(isPresent bool) presence {
	if isPresent {
		return present
	}
	return absent
}

// KnowsExtensions reports whether the server has shown which extensions the database has.
func (s *HiddenStateSources) KnowsExtensions() bool { return s.extensionOIDs != "" }

// MayUseFDW reports whether the session may be able to open a remote session of postgres_fdw. It is false if the server shows neither its
// extensions nor its user mappings. Otherwise every database with revoked catalogs would pay for an extension that few of them have.
func (s *HiddenStateSources) MayUseFDW() bool {
	return s.userMapping == present || s.HasFDW && s.userMapping != absent
}

// mayUseDblink is like MayUseFDW, for dblink.
func (s *HiddenStateSources) mayUseDblink() bool {
	return s.usableDblink == present || s.HasDblink && s.usableDblink != absent
}

// KnownCode returns what the session needs to look for code that is newer than c. It returns the zero value if c is nil, or if the session
// may not read code.
func (s *HiddenStateSources) KnownCode(c *Catalog) state.KnownCode {
	if c == nil || c.latestWriter == "" || !s.canReadCode {
		return state.KnownCode{}
	}
	return state.KnownCode{LatestWriter: c.latestWriter, KeepsPrivateState: c.allEffects.Flags&LeavesPrivateState != 0}
}

// HiddenStateCheck returns the statements that ask for the session's dblink connections and temporary replication slots, and for code that
// is newer than known. They must run in one transaction, with the privileges of the user that has logged in.
func (s *HiddenStateSources) HiddenStateCheck(known state.KnownCode) (statements []string) {
	if known != (state.KnownCode{}) {
		statements = append(statements, known.PrivateStateQuery())
	}
	if s.canListSlots {
		statements = append(statements, state.TemporarySlotsQuery)
	}
	if s.KnowsExtensions() {
		statements = append(statements, state.NewExtensionsQuery(s.extensionOIDs))
	} else if s.hidesExtensions {
		statements = append(statements, state.LoadedFDWQuery)
	}
	if s.CanCheckDblink {
		statements = append(statements, state.DblinkStatements...)
	}
	return statements
}

// CheckIsIncomplete reports whether the session can get a dblink connection or a replication slot that HiddenStateCheck would miss.
func (s *HiddenStateSources) CheckIsIncomplete() bool {
	missesDblink := s.mayUseDblink() && !s.CanCheckDblink
	missesSlots := s.canReplicate && !s.canListSlots
	return missesDblink || missesSlots
}
