package client

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// SessionState is the state that PostgreSQL keeps for a session. In transaction and statement mode it belongs to the client, whose next
// transaction may run on any server connection.
//
// While statements are sent, package relay records which of them may change the session. When the transaction is over, an internal query
// called the inspection asks the server what they have changed. Package settingsync applies the settings to the client's next connection.
// State that cannot move, such as a temporary table, pins the client to the connection that has it.
type SessionState struct {
	// ReportedParams has the parameters that servers report, with the values that the client was last sent. Settings has the other
	// settings.
	serversession.ReportedParams
	Settings state.Settings
	// PreparedNames are the client's prepared statements. It is nil until the client's first message about a prepared statement. In session
	// mode it is nil again once the client's server connection has been given the statements.
	PreparedNames *prepared.Names
	// UninspectedChanges is what the statements since the last inspection may have changed. It is nil if all of them were harmless.
	UninspectedChanges *state.PossibleChanges

	// StartupSettings are the settings of the client's startup packet that differ from the defaults of its pool's connections. The client's
	// default role is added if a connection's login has resulted in another one.
	StartupSettings state.Settings
	// LoginSettings are the StartupSettings that the client's last checkout wanted in the server connection's startup packet.
	LoginSettings      state.Settings
	LoginSettingsPlace shared.LoginSettingsPlace
	// KnownProcesses is nil until the client asks for the ID of a server process.
	KnownProcesses *KnownProcesses
	// LoginResponse is the response that the client got at its login. It is nil once a server connection has served the client.
	LoginResponse *LoginResponse
	// Identity is the login identity of the client's last server connection, or of the connection on which its login response was based.
	Identity serversession.InternedLoginIdentity

	// Defaults are the server's defaults with which the client's session began. They come from a login or a lease at DefaultsTakenAt.
	Defaults        state.Defaults
	DefaultsTakenAt monotime.Time
	// KeptDefaults is nil until the client gets a connection with other defaults. Its values are among the StartupSettings.
	KeptDefaults *state.KeptDefaults

	CustomSettings CustomSettings

	// LastBackend is the ID of the server connection that the client had last. Once the client has called nextval(), a standby's connection
	// that runs only reads checked against the catalog does not count.
	LastBackend uint64
	// LastNextvalSource identifies the table or function through which the client has last called nextval(). It is 0 before the first call.
	LastNextvalSource uint32
	// FirstNextvalSource is the first such table or function in the client's last lease that has called nextval().
	FirstNextvalSource uint32
	// NextvalWasAmongOthers is set if that call has run on a connection with other clients' values, until the client asks for its own.
	NextvalWasAmongOthers bool
	// AsksForSequenceValues is set if the client may have called currval() or lastval() in its last lease.
	AsksForSequenceValues bool

	// Pins are the reasons why the client keeps its server connection between transactions.
	Pins state.Pins
	// PreferLastBackendLeases is the number of further leases for which the client prefers LastBackend. That connection has the client's
	// settings, which any other connection would first have to be given, or its value for currval().
	PreferLastBackendLeases uint8
	// InSessionMode is set if the pool mode is session. The client then keeps its connection whatever it does.
	InSessionMode bool
	// InspectionFailed is set if the inspection has ended in an error, so that the client must stay on its connection. The inspection is
	// tried again after the next request.
	InspectionFailed bool
	// LoginSettingsAreInvalid is set once a server login with LoginSettings has failed, or has led to another role than the client's.
	LoginSettingsAreInvalid bool
	// DescribesPortals is set once the client has sent a Describe of a portal.
	DescribesPortals bool
	// HasPreparedSQLExecute is set once the client has sent a Parse of SQL that names another prepared statement, as EXECUTE does.
	HasPreparedSQLExecute bool
}

// CustomSettings records which custom settings, such as app.actor, would exist in a client's direct session, and which it expects to lack.
type CustomSettings struct {
	// Created names the settings that the client's statements may have set. TestedTooLate names the settings that the client has lacked,
	// but has found on its connection in the middle of a transaction.
	Created, TestedTooLate state.SettingNames
	// Existing names those of Created that the client has set in its own SQL, or that have had a value after a transaction.
	Existing state.SettingNames
	// Guessed is the setting for which the present transaction has avoided a connection, until a statement tests it.
	Guessed string
	// HasRunOpaqueCode is set once the client has run code that may have set any name.
	HasRunOpaqueCode bool
	// AvoidsThoseOfOthers is set once the client has declined a connection for such a setting, until it creates a new one itself.
	AvoidsThoseOfOthers bool
}

// HasCustomSetting reports whether a custom setting may exist in the client's session.
func (s *SessionState) HasCustomSetting(name string) bool {
	if s.CustomSettings.Created.Has(name) {
		return true
	}
	_, isSet := s.Settings.Find(name)
	return isSet || s.Defaults.Has(name)
}

// MaxPreferLastBackendLeases bounds the number of further leases for which a client prefers its last server connection, so that connections
// which a pool does not need can become idle.
const MaxPreferLastBackendLeases = 128

// KeepsBackendBetweenTxns reports whether the client keeps its server connection between transactions.
func (s *SessionState) KeepsBackendBetweenTxns() bool { return s.InSessionMode || s.Pins != 0 }

// SetLoginSettings sets LoginSettings. A custom setting that the client has emptied may be recorded as reset, because the two look alike on
// a shared connection. That record becomes an empty value, since a reset would now restore the client's startup value.
func (s *SessionState) SetLoginSettings(login state.Settings) {
	s.LoginSettings = login
	for x := range login.All {
		if present, _ := s.Settings.Find(x.Name); present.IsReset {
			s.Settings = state.MakeSettings(append(s.Settings.List(), state.Setting{Name: x.Name}))
		}
	}
}

// TakePreferredBackendID returns the ID of the server connection that the client should get if that connection is idle, or 0 for no
// preference. The client prefers its last connection for a number of leases (PreferLastBackendLeases), and each call uses up one of them.
// When none is left, the client's prepared statements decide which connection it prefers.
func (s *SessionState) TakePreferredBackendID() uint64 {
	if s.PreferLastBackendLeases == 0 {
		return s.PreparedNames.Preferred()
	}
	s.PreferLastBackendLeases--
	return s.LastBackend
}

// EnsurePreparedNames returns the client's prepared statements, and allocates the set if the client has none.
func (s *SessionState) EnsurePreparedNames(p *LoopState) *prepared.Names {
	if s.PreparedNames == nil {
		s.PreparedNames = prepared.NewNames(&p.StatementStore)
	}
	return s.PreparedNames
}

// PreparedLookup returns the client's prepared statements for package request. It returns a nil interface if PreparedNames is nil.
func (s *SessionState) PreparedLookup() request.PreparedStatements {
	if s.PreparedNames == nil {
		return nil
	}
	return s.PreparedNames
}

// DropUnnamedStatement forgets the client's unnamed statement, as a server does at a Query.
func (s *SessionState) DropUnnamedStatement() {
	if s.PreparedNames != nil {
		s.PreparedNames.NoteSimpleQuery()
	}
}

// SearchPathKey returns a key made of search_path and the role, which decide how the names in a statement are resolved, as far as Fencepost
// knows.
func (s *SessionState) SearchPathKey(tracked serversession.TrackedParamNames) string {
	path, role := s.SearchPathAndRole(tracked)
	return path + "\x00" + role
}

// SearchPathAndRole returns search_path, and the role that "$user" in it stands for.
func (s *SessionState) SearchPathAndRole(tracked serversession.TrackedParamNames) (path, role string) {
	path, isSet := s.Settings.Value("search_path")
	if !isSet {
		path = tracked.Value(s.Tracked, "search_path")
	}
	role, _ = s.Settings.Value("role")
	return path, role
}

// UserRoleAndShardHash returns a hash that is equal for clients that have logged in as the same user, and have the same role on the same servers. The
// hash includes the shard, because a copy of a cluster has the system identifier and the OIDs of its original.
func (s *SessionState) UserRoleAndShardHash(c *Client) cancelkey.RoleHash {
	identity := s.Identity.Value()
	return cancelkey.HashRole(c.User, c.Route.Spec.Shard.Name, identity.ClusterID, identity.UserOID)
}

// SettingsAndPins returns what the client keeps from one transaction to the next.
func (s *SessionState) SettingsAndPins() state.SessionState {
	return state.SessionState{Settings: s.Settings, Pins: s.Pins, StartupSettings: s.StartupSettings}
}

// ChangeSettings lets a function change the Settings and the StartupSettings.
func (s *SessionState) ChangeSettings(change func(*state.SessionState)) {
	changed := s.SettingsAndPins()
	change(&changed)
	s.Settings, s.StartupSettings = changed.Settings, changed.StartupSettings
}

// OutputFormats returns the settings that decide how a server writes values for this client.
func (s *SessionState) OutputFormats() serversession.FormatSettings {
	return serversession.FormatSettings{Params: s.Tracked, Settings: s.Settings}
}

// WasLastUserOf reports whether the client was the last user of b, and b was the client's last connection.
func (s *SessionState) WasLastUserOf(c *Client, b *backend.Backend) bool {
	return b.Session.LastClient() == c.ID && s.LastBackend == b.ID()
}

// DefaultIsolation returns the isolation level that the client has set as its session's default, or sqltext.DefaultIsolation if it has set
// none.
func (s *SessionState) DefaultIsolation() sqltext.Isolation {
	level, _ := s.Settings.Value("default_transaction_isolation")
	switch level {
	case "":
		return sqltext.DefaultIsolation
	case "read committed", "read uncommitted":
		return sqltext.ReadCommitted
	case "repeatable read":
		return sqltext.RepeatableRead
	}
	return sqltext.Serializable
}

// MayResetStartupSetting reports whether code with these side effects may change a setting of the client's startup packet.
func (s *SessionState) MayResetStartupSetting(effects *catalog.SideEffects) bool {
	if s.StartupSettings == NoSettings || s.Settings == NoSettings {
		return false
	}
	isFromStartup := func(name string) bool {
		_, found := s.StartupSettings.Value(name)
		return found
	}
	return effects.Flags&(catalog.SetsAnySetting|catalog.RunsOpaqueCode) != 0 || slices.ContainsFunc(effects.ChangedSettings, isFromStartup)
}
