package client

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// State is what PostgreSQL keeps for a session. In transaction and statement mode it belongs to the client, whose next
// transaction may run on any server connection.
//
// While statements are sent, package relay notes those that may change the session. When the transaction is over, an inspection asks the
// server what they have changed. Package carry gives the settings to the client's next connection. State that cannot move, such as a
// temporary table, pins the client to the connection that has it.
type State struct {
	// Told has the parameters that servers report, as the client has heard them. Settings has the others.
	backend.Told
	Settings state.Settings
	// Names are the client's prepared statements. It is nil until the first message about one.
	Names *prepared.Names
	// Changes is what the statements since the last inspection may have changed. It is nil while all were harmless.
	Changes *state.Changes

	// StartupSettings are the settings of the client's startup packet that its pool's servers do not have by themselves.
	StartupSettings state.Settings
	// WarnedResets has those of them for which the client has had pgerr.ResetInFunction.
	WarnedResets map[string]bool
	// Greeting is what the client was told at its login. It is nil once a server connection has served it.
	Greeting *Greeting
	// Identity is that of the client's last server connection, or of the one that its greeting came from.
	Identity backend.Identity

	// LastBackend is the ID of the server connection that the client had last.
	LastBackend uint64
	// LastSequence stands for the table or function through which it has last called nextval(). It is 0 before that.
	LastSequence uint32

	// Pins are the reasons why the client keeps its server connection between transactions.
	Pins state.Pins
	// PreferLastFor is for how many more leases the client asks for LastBackend, which has what another would have to be given.
	PreferLastFor uint8
	// InSessionMode is set if the pool mode is session. The client then keeps its connection whatever it does.
	InSessionMode bool
	// InspectionFailed is set if the server has not answered the inspection. It is tried again after the next request.
	InspectionFailed bool
	// DescribesPortals is set once the client has sent a Describe of a portal.
	DescribesPortals bool
	// PreparesExecute is set once the client has sent a Parse of SQL that names another statement.
	PreparesExecute bool
}

// MaxPreferLast bounds PreferLastFor, so that connections which a pool does not need fall idle.
const MaxPreferLast = 128

// KeepsConnection reports whether the client keeps its server connection between transactions.
func (s *State) KeepsConnection() bool { return s.InSessionMode || s.Pins != 0 }

// NextPreference returns the ID of the server connection that the client should get if that is idle, or 0 for any.
func (s *State) NextPreference() uint64 {
	if s.PreferLastFor == 0 {
		return s.Names.Preferred()
	}
	s.PreferLastFor--
	return s.LastBackend
}

// Statements returns the client's prepared statements, and makes room for them at the first call.
func (s *State) Statements(p *Place) *prepared.Names {
	if s.Names == nil {
		s.Names = prepared.NewNames(&p.StatementStore)
	}
	return s.Names
}

// Prepared returns the client's prepared statements for package request, or nil if it has never had any.
func (s *State) Prepared() request.Prepared {
	if s.Names == nil {
		return nil
	}
	return s.Names
}

// DropUnnamed does what a Query does to the unnamed statement.
func (s *State) DropUnnamed() {
	if s.Names != nil {
		s.Names.Queried()
	}
}

// SearchPath identifies how the names in a statement are looked up, as far as that is known.
func (s *State) SearchPath(tracked backend.Names) string {
	path, role := s.PathAndRole(tracked)
	return path + "\x00" + role
}

// PathAndRole returns search_path, and the role that "$user" in it stands for.
func (s *State) PathAndRole(tracked backend.Names) (path, role string) {
	path, isSet := s.Settings.Value("search_path")
	if !isSet {
		path = tracked.Value(s.Params, "search_path")
	}
	role, _ = s.Settings.Value("role")
	return path, role
}

// Owner is equal for clients that have logged in as the same user, and have the same role on the same servers. The shard is part of it
// because a copy of a cluster has the system identifier and the OIDs of its original.
func (s *State) Owner(c *Client) cancelkey.Owner {
	identity := s.Identity.Value()
	return cancelkey.OwnerOf(c.User, c.Route.Spec.Shard.Name, identity.Cluster, identity.UserOID)
}

// Kept returns what the client keeps from one transaction to the next.
func (s *State) Kept() state.Kept {
	return state.Kept{Settings: s.Settings, Pins: s.Pins, Startup: s.StartupSettings}
}

// Formats returns the settings that decide how a server writes values for this client.
func (s *State) Formats() backend.Formats {
	return backend.Formats{Params: s.Params, Settings: s.Settings}
}

// ReturnsTo reports whether the client was the last user of b, and b its last connection.
func (s *State) ReturnsTo(c *Client, b *backend.Backend) bool {
	return b.LastClient() == c.ID && s.LastBackend == b.ID()
}

// DefaultIsolation is the level that the client has chosen for its session, if any.
func (s *State) DefaultIsolation() sqltext.Isolation {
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

// MayResetStartupSetting reports whether code may change a setting that the client's startup packet has.
func (s *State) MayResetStartupSetting(reach *catalog.Reach) bool {
	if s.StartupSettings == NoSettings || s.Settings == NoSettings {
		return false
	}
	isFromStartup := func(name string) bool {
		_, found := s.StartupSettings.Value(name)
		return found
	}
	return reach.Does&(catalog.SetsAny|catalog.Opaque) != 0 || slices.ContainsFunc(reach.Settings, isFromStartup)
}
