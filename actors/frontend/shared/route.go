package shared

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/lane"
	"fencepost/internal/auth"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/monotime"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
)

// PoolMode says when a session gives its backend back to the pool.
type PoolMode uint8

// The modes.
const (
	TransactionMode PoolMode = iota
	SessionMode
	StatementMode
)

// SessionIsolation is session_isolation. It says after which statements a session is inspected and reset.
type SessionIsolation uint8

// The kinds of isolation.
const (
	IsolateAuto      SessionIsolation = iota // statements that the catalog and the guard do not show to be harmless
	IsolateByCatalog                         // statements that the catalog does not show to be harmless
	IsolateAlways                            // all statements
	IsolateBySQLText                         // statements whose own text changes the session
)

// Route has the pool that serves a client, and the settings that apply to the client's database and user.
type Route struct {
	Pool lane.PoolKey
	Spec *lane.PoolSpec
	Mode PoolMode
	TimeLimits
	ClientLimits
	// Target is the database's default, for clients that do not choose a target.
	Target lane.Target
	// ReadMode is the configured default, for clients that do not choose a mode. Barrier describes the route to the barrier, at which fresh
	// reads wait for a standby.
	ReadMode reads.Mode
	Barrier  *barrier.RouteWaitAndLoginConfig
	// LearnSCRAMKeys stores the keys that a client's authentication has revealed, for the pool's server logins. It returns how often new
	// keys have been learnt so far. It is nil if the settings have the pool's credentials, or if the pool logs in as another user.
	LearnSCRAMKeys func(*auth.Keys) int
	// RefusePins is set by pin = "refuse", except in session mode. A statement that would pin its client is then refused, and a client that
	// is found to be pinned afterwards is disconnected.
	RefusePins bool
	// CatalogWatch has the catalog of the database on the primary. Its method ForStandbys returns the watch for the standbys.
	CatalogWatch     *catalogcache.Watch
	SessionIsolation SessionIsolation
	// LastvalWait is lastval_wait.
	LastvalWait time.Duration
	// DeferBegin is the setting defer_begin, and PrepareUnnamed is prepare_unnamed.
	DeferBegin, PrepareUnnamed bool
	// Failover says to what extent the loss of a backend is hidden from the client.
	Failover replay.FailoverPolicy
	// MaxPacketSize is max_packet_size, or 0 if that setting is so large that no message can exceed it. DisableSimpleQuery is
	// disable_pqexec.
	MaxPacketSize      int
	DisableSimpleQuery bool
}

// TimeLimits are the timeouts that apply to a client. 0 means no limit.
type TimeLimits struct {
	Query           time.Duration // query_timeout: from a request to its answer
	IdleTransaction time.Duration // idle_transaction_timeout: between two statements of a transaction
	Transaction     time.Duration // transaction_timeout
	Idle            time.Duration // client_idle_timeout: between transactions, without a server connection
	Notify          time.Duration // query_wait_notify: in the queue, before the client gets a notice
}

// CheckoutDeadline returns the deadline of a checkout that begins now, or zero if waiting has no limit.
func (r *Route) CheckoutDeadline(now monotime.Time) (deadline monotime.Time) {
	if r.Spec.WaitLimit > 0 {
		deadline = now.Add(r.Spec.WaitLimit)
	}
	return deadline
}

// CatalogWatchFor returns the catalog watch for b's server. Standbys have a separate watch, because they may lag.
func (r *Route) CatalogWatchFor(b *backend.Backend) *catalogcache.Watch {
	if b.Writes() {
		return r.CatalogWatch
	}
	return r.CatalogWatch.ForStandbys()
}

// ForReplication returns the route for a replication client. It returns r itself if the argument is nil, as it is for any other client. A
// replication route has no time limits, because a replication stream has no end.
func (r *Route) ForReplication(own *lane.Replication) *Route {
	if own == nil {
		return r
	}
	c := *r
	c.Pool.Replication = own
	c.Mode = SessionMode
	c.TimeLimits = TimeLimits{}
	c.DisableSimpleQuery = false
	c.Failover.Enabled = false
	c.Failover.Sessions = false
	return &c
}
