package shared

import (
	"sync"

	"fencepost/internal/pgerr"
)

// ClientLimits are how many clients a database and a user may have at a time; 0 is no limit.
type ClientLimits struct{ Database, User int }

// headcount counts the clients that have logged in, by database and by user. The zero value is ready.
type headcount struct {
	mu              sync.Mutex // guards the maps
	databases, user map[string]int
}

// Enter counts a client, unless that is more than limits allow.
func (h *headcount) Enter(database, user string, limits ClientLimits) *pgerr.Error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.databases == nil {
		h.databases, h.user = map[string]int{}, map[string]int{}
	}
	switch {
	case limits.Database > 0 && h.databases[database] >= limits.Database:
		return pgerr.TooManyClientsOf("max_db_client_connections")
	case limits.User > 0 && h.user[user] >= limits.User:
		return pgerr.TooManyClientsOf("max_user_client_connections")
	}
	h.databases[database]++
	h.user[user]++
	return nil
}

func (h *headcount) Leave(database, user string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	drop(h.databases, database)
	drop(h.user, user)
}

// drop takes one off, and the entry with the last: names may be made up by clients.
func drop(counts map[string]int, name string) {
	counts[name]--
	if counts[name] <= 0 {
		delete(counts, name)
	}
}
