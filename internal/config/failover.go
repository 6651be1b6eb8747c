package config

import "time"

// Failover is what Fencepost may do for a client that loses its server connection.
type Failover struct {
	Enabled, Sessions, Transactions bool
	MaxReconnect                    time.Duration
	MaxBytes                        int
	Functions                       []string
	ResolvesCommits                 bool
}

// Failover resolves the failover_* settings of a client: its user's, else those of its pool's user, its database, [fencepost].
func (c *Config) Failover(db *Database, client, serverUser string) Failover {
	f := &c.Fencepost
	p := Failover{db.FailoverEnabled.Or(f.FailoverEnabled), db.FailoverReplaySessionState.Or(f.FailoverReplaySessionState),
		db.FailoverReplayTransactions.Or(f.FailoverReplayTransactions), db.FailoverMaxReconnect.Or(f.FailoverMaxReconnect),
		f.FailoverMaxRequest, f.FailoverReplayFunctions, db.ResolveCommits.Or(f.ResolveCommits)}
	for _, name := range []string{serverUser, client} {
		if u := c.Users[name]; u != nil {
			p.Enabled, p.MaxReconnect = u.FailoverEnabled.Or(p.Enabled), u.FailoverMaxReconnect.Or(p.MaxReconnect)
			p.Sessions, p.Transactions = u.FailoverReplaySessionState.Or(p.Sessions), u.FailoverReplayTransactions.Or(p.Transactions)
			p.ResolvesCommits = u.ResolveCommits.Or(p.ResolvesCommits)
		}
	}
	p.Sessions, p.Transactions = p.Sessions && p.Enabled, p.Transactions && p.Enabled
	return p
}
