package checkup

// defaultRoom is that of a server with PostgreSQL's default settings.
var defaultRoom = serverRoom{maxConnections: 100, reserved: 3}

// DefaultFleetLimit returns the fleet_max_server_connections that check proposes for a server with PostgreSQL's default max_connections.
// It returns 0 if such a server is too small for that many members.
func DefaultFleetLimit(members int) int {
	processes := members + 1 // An old and a new process can run together during a restart.
	limit := defaultRoom.usable() - processes*ownConnections
	if limit < processes {
		return 0
	}
	return limit
}
