package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// sessionState is what PostgreSQL keeps for a session. In transaction and statement mode it belongs to the client, whose next
// transaction may run on any server connection.
//
// While statements are sent, effects.go notes those that may change the session. When the transaction is over, inspect.go asks the
// server what they have changed. carry.go gives the settings to the client's next connection. State that cannot move, such as a
// temporary table, pins the client to the connection that has it.
type sessionState struct {
	// Told has the parameters that servers report, as the client has heard them. settings has the others.
	backend.Told
	settings state.Settings
	// names are the client's prepared statements. It is nil until the first message about one.
	names *prepared.Names
	// builtinStatements stands in for names in session mode, as far as builtins.go needs it.
	builtinStatements replay.BuiltinStatements
	// changes is what the statements since the last inspection may have changed. It is nil while all were harmless.
	changes *state.Changes

	// startupSettings are the settings of the client's startup packet that its pool's servers do not have by themselves. reset is
	// what makes RESET lead back to them, and is nil unless the client has sent or prepared such a statement.
	startupSettings state.Settings
	reset           *startupReset
	// greeting is what the client was told at its login. It is nil once a server connection has served it.
	greeting *greeting
	// identity is that of the client's last server connection, or of the one that its greeting came from (roles.go).
	identity backend.Identity

	// lastBackend is the ID of the server connection that the client had last.
	lastBackend uint64
	// lastSequence stands for the table or function through which it has last called nextval(). It is 0 before that.
	lastSequence uint32

	// pins are the reasons why the client keeps its server connection between transactions.
	pins state.Pins
	// preferLastFor is for how many more leases the client asks for lastBackend, which has what another would have to be given.
	preferLastFor uint8
	// preludeFailed is set if a prelude has failed for the present request. Its settings then take a round trip of their own.
	preludeFailed bool
	// inSessionMode is set if the pool mode is session. The client then keeps its connection whatever it does.
	inSessionMode bool
	// inspectionFailed is set if the server has not answered the inspection. It is tried again after the next request.
	inspectionFailed bool
}

// maxPreferLast bounds preferLastFor, so that connections which a pool does not need fall idle.
const maxPreferLast = 128

// keepsConnection reports whether the client keeps its server connection between transactions.
func (s *sessionState) keepsConnection() bool { return s.inSessionMode || s.pins != 0 }

// nextPreference returns the ID of the server connection that the client should get if that is idle, or 0 for any.
func (s *sessionState) nextPreference() uint64 {
	if s.preferLastFor == 0 {
		return s.names.Preferred()
	}
	s.preferLastFor--
	return s.lastBackend
}

// statements returns the client's prepared statements, and makes room for them at the first call.
func (s *sessionState) statements(p *place) *prepared.Names {
	if s.names == nil {
		s.names = prepared.NewNames(&p.sessions.statements)
	}
	return s.names
}

// prepared returns the client's prepared statements for package request, or nil if it has never had any.
func (s *sessionState) prepared() request.Prepared {
	if s.names == nil {
		return nil
	}
	return s.names
}

// dropUnnamed does what a Query does to the unnamed statement.
func (s *sessionState) dropUnnamed() {
	if s.names != nil {
		s.names.Queried()
	}
}

// searchPath identifies how the names in a statement are looked up, as far as that is known.
func (s *sessionState) searchPath(tracked backend.Names) string {
	path, role := s.pathAndRole(tracked)
	return path + "\x00" + role
}

// pathAndRole returns search_path, and the role that "$user" in it stands for.
func (s *sessionState) pathAndRole(tracked backend.Names) (path, role string) {
	path, isSet := s.settings.Value("search_path")
	if !isSet {
		path = tracked.Value(s.Params, "search_path")
	}
	role, _ = s.settings.Value("role")
	return path, role
}

// offlineStatements changes a client's prepared statements while it has no server connection. It implements replay.Statements.
type offlineStatements struct {
	*client
	session *sessionState
}

func (o offlineStatements) Text(name []byte) []byte {
	if o.session.names == nil {
		return nil
	}
	return o.session.names.Known(name)
}

func (o offlineStatements) Define(name, text []byte) *pgerr.Error {
	return o.session.statements(o.place).Define(name, text, o.session.searchPath(o.deps.Names))
}

func (o offlineStatements) Forget(name []byte) {
	if o.session.names != nil {
		o.session.names.Forget(name)
	}
}
