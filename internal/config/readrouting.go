package config

import (
	"cmp"
	"time"
)

// ReadRoutingMode is a value of the setting reads, which selects the servers that run the reads of clients with the target read-write. In a Database
// or User, an empty value means that the setting is inherited.
type ReadRoutingMode string

// The values of the setting reads.
const (
	ReadsPrimary ReadRoutingMode = "primary"
	ReadsFresh   ReadRoutingMode = "fresh"   // on a standby that has caught up with the primary
	ReadsLagging ReadRoutingMode = "lagging" // on any standby within max_lag_time and max_lag_bytes
)

func (ReadRoutingMode) words() []string { return []string{"primary", "fresh", "lagging"} }

// ReadRoutingFor resolves the settings reads and reads_wait for a client. For each setting, the first section that sets it wins: the
// client's own user, the user that the client's pool logs in as (serverUser), the database, and finally [fencepost].
func (c *Config) ReadRoutingFor(db *Database, client, serverUser string) (mode ReadRoutingMode, wait time.Duration) {
	mode, wait = cmp.Or(db.Reads, c.Fencepost.Reads), db.ReadsWait.Or(c.Fencepost.ReadsWait)
	for _, name := range []string{serverUser, client} {
		if u := c.Users[name]; u != nil {
			mode, wait = cmp.Or(u.Reads, mode), u.ReadsWait.Or(wait)
		}
	}
	return mode, wait
}

// ShardUsesReadsMode reports whether the setting reads resolves to the given mode for any client of the shard. Only databases with the
// target read-write count.
func (c *Config) ShardUsesReadsMode(s *Shard, wanted ReadRoutingMode) bool {
	clients := append(sortedKeys(c.Users), "")
	for _, db := range c.Databases {
		if db.Shard != s.Name || db.Target != TargetReadWrite {
			continue
		}
		for _, client := range clients {
			user, _ := c.ServerLogin(db, client)
			if mode, _ := c.ReadRoutingFor(db, client, user); mode == wanted {
				return true
			}
		}
	}
	return false
}
