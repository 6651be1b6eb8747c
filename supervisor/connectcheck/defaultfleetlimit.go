package connectcheck

// defaultCapacity is the capacity of a server with PostgreSQL's default settings.
var defaultCapacity = serverCapacity{maxConnections: 100, reserved: 3}

// FleetLimitForDefaultServer returns the fleet_max_server_connections that check proposes for a server with PostgreSQL's default max_connections.
// It returns 0 if such a server is too small for that many members.
func FleetLimitForDefaultServer(members int) int {
	processes := members + 1 // An old and a new process can run together during a restart.
	limit := defaultCapacity.usableConnections() - processes*nonPoolConnections
	if limit < processes {
		return 0
	}
	return limit
}
