package config

import (
	"cmp"
	"time"
)

// Reads says where the reads of clients with the target read-write run. Empty in a Database or User: inherited.
type Reads string

// The answers.
const (
	ReadsPrimary Reads = "primary"
	ReadsFresh   Reads = "fresh"   // on a standby that has caught up with the primary
	ReadsLagging Reads = "lagging" // on any standby
)

func (Reads) words() []string { return []string{"primary", "fresh", "lagging"} }

// Reads resolves reads and reads_wait for a client: its own user's, else those of the user its pool logs in as, else the database's, else the
// general ones.
func (c *Config) Reads(db *Database, client, serverUser string) (mode Reads, wait time.Duration) {
	mode, wait = cmp.Or(db.Reads, c.Fencepost.Reads), db.ReadsWait.Or(c.Fencepost.ReadsWait)
	for _, name := range []string{serverUser, client} {
		if u := c.Users[name]; u != nil {
			mode, wait = cmp.Or(u.Reads, mode), u.ReadsWait.Or(wait)
		}
	}
	return mode, wait
}

// WantsReads reports whether the settings give any client of a shard that mode of reads.
func (c *Config) WantsReads(s *Shard, wanted Reads) bool {
	clients := append(sortedKeys(c.Users), "")
	for _, db := range c.Databases {
		if db.Shard != s.Name || db.Target != TargetReadWrite {
			continue
		}
		for _, client := range clients {
			user, _ := c.ServerLogin(db, client)
			if mode, _ := c.Reads(db, client, user); mode == wanted {
				return true
			}
		}
	}
	return false
}
