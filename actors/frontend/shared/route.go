package shared

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/lane"
	"fencepost/internal/auth"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/mono"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
)

// Mode is a pool mode: when a session gives its backend back.
type Mode uint8

// The modes.
const (
	Transaction Mode = iota
	Session
	Statement
)

// Isolation is session_isolation. It says after which statements a session is inspected and reset.
type Isolation uint8

// The kinds of isolation.
const (
	IsolateAuto   Isolation = iota // those that the catalog does not show to be harmless
	IsolateAlways                  // all
	IsolateText                    // those whose own text changes the session
)

// Route is where a client's work goes.
type Route struct {
	Pool lane.PoolKey
	Spec *lane.PoolSpec
	Mode Mode
	TimeLimits
	ClientLimits
	// Target is the database's, for clients that do not choose one.
	Target lane.Target
	// Reads is the setting, for clients that do not choose. Barrier is where fresh ones wait.
	Reads   reads.Mode
	Barrier *barrier.Spec
	// Learn takes what the client's proof has shown, for the pool's server logins, and returns how often there was
	// something new. nil: the settings have what the pool logs in with, or it is another user's.
	Learn func(*auth.Keys) int
	// RefusePins: a client that would have to keep its backend between transactions ends (pin = "refuse").
	RefusePins bool
	// Catalog is what is known of the database on the primary; its Standby, on the standbys.
	Catalog   *watch.Watch
	Isolation Isolation
	// LastvalWait is lastval_wait.
	LastvalWait time.Duration
	// DeferBegin is defer_begin, PrepareUnnamed prepare_unnamed.
	DeferBegin, PrepareUnnamed bool
	// Failover says how far the loss of a backend is hidden.
	Failover replay.Policy
	// MaxPacket is max_packet_size where it is below PostgreSQL's own limit, else 0. NoSimple is disable_pqexec.
	MaxPacket int
	NoSimple  bool
}

// TimeLimits are how long a client may take over what it does; 0 is no limit.
type TimeLimits struct {
	Query           time.Duration // query_timeout: from a request to its answer
	IdleTransaction time.Duration // idle_transaction_timeout: between two statements of a transaction
	Transaction     time.Duration // transaction_timeout
	Idle            time.Duration // client_idle_timeout: between transactions, without a server connection
	Notify          time.Duration // query_wait_notify: in the queue, before the client is told
}

// WaitUntil is the deadline of a checkout that begins now. It is zero if there is none.
func (r *Route) WaitUntil(now mono.Time) (deadline mono.Time) {
	if r.Spec.WaitLimit > 0 {
		deadline = now.Add(r.Spec.WaitLimit)
	}
	return deadline
}

// WatchFor returns the watch of the catalog on the server that b leads to. Standbys have one of their own, since they may lag.
func (r *Route) WatchFor(b *backend.Backend) *watch.Watch {
	if b.Writes() {
		return r.Catalog
	}
	return r.Catalog.Standby()
}

// ForReplication is the route of a replication client; r itself for nil. A stream has no end that a time limit could wait for.
func (r *Route) ForReplication(own *lane.Replication) *Route {
	if own == nil {
		return r
	}
	c := *r
	c.Pool.Replication, c.Mode, c.TimeLimits, c.NoSimple = own, Session, TimeLimits{}, false
	c.Failover.Enabled, c.Failover.Sessions = false, false
	return &c
}
