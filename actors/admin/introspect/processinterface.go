package introspect

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend/shared"
	"fencepost/cluster/readiness"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
	"fencepost/internal/senterrors"
	"fencepost/internal/standstill"
	"fencepost/internal/tlsconf"
)

// Process gives read access to the state of the running process. The supervisor implements it. It is safe for concurrent use.
type Process interface {
	ask.ProcessActors
	// Config returns the current settings. The caller must not modify them.
	Config() *config.Config
	// ListenAddresses are the entries of listen_addr that the process listens on, as host:port.
	ListenAddresses() []string
	// Channels returns the actor that runs LISTEN on behalf of clients that share server connections (package channels).
	Channels() *actor.PID
	// Clients is the number of admitted clients, console sessions included.
	Clients() int64
	// ServerConnections is the number of a database's server connections that count against max_db_connections.
	ServerConnections(database string) int
	// Draining reports whether the process has been told to shut down.
	Draining() bool
	// ServesWhileDraining reports whether a draining process still counts as ready, because its clients have nowhere else to go.
	ServesWhileDraining() bool
	// DrainBegan returns when the process was told to shut down, or the zero time. The result linger is the longest time from then until
	// drain_timeout starts to run.
	DrainBegan() (at time.Time, linger time.Duration)
	// RecentLoggedFaults returns a copy of the faults that the process has logged recently.
	RecentLoggedFaults() []logfaults.Fault
	// Pauses returns the pauses in force, sorted by database.
	Pauses() []ActivePause
	// Readiness says which clients this member redirects to other members, because it has lost a primary.
	Readiness() readiness.RedirectDecision
	// Actors is the number of live actors of the process.
	Actors() int
	// Standstills returns how often the process has stood still for more than a second, and the total length of those standstills.
	Standstills() (n uint64, length time.Duration)
	// Delays returns the most recent periods in which the process did not run, including those shorter than a second. The caller must not
	// modify the result.
	Delays() []standstill.SchedulingDelay
	// StatementBytes is the memory that the prepared statements of all clients take.
	StatementBytes() int64
	// Catalogs returns the cached analyses of the databases' functions and triggers.
	Catalogs() *catalogcache.Registry
	// LockWaitChecker returns the checker that queries servers for lock waits. If it is nil, no server is queried.
	LockWaitChecker() *LockWaitChecker
	// FleetLoginTester returns the tester that compares this member's logins with the other members' logins. It may be nil without a fleet.
	FleetLoginTester() *FleetLoginTester
	// AuthStatus returns a copy of the state of password commands, refused logins and TLS.
	AuthStatus() AuthStatus
	// Failovers returns a copy of the record of what happened to clients that lost their server connections.
	Failovers() shared.Failovers
	// SentErrors returns a copy of the errors that were recently sent to clients.
	SentErrors() senterrors.Recent
	// RejectedConfigFiles says why changed configuration files are not in force. A rejected reload comes first.
	RejectedConfigFiles() []config.ReloadFailure
	// WatchedHostNames returns the host names that dns_max_ttl watches, with their last DNS answers. The caller must not modify the result.
	WatchedHostNames() map[string]DNSAnswer
	// Version of Fencepost.
	Version() string
}

// ActivePause is a PAUSE or a KILL that awaits its RESUME.
type ActivePause struct {
	Database  string // "" means all databases
	IsOfFleet bool
}

// AuthStatus describes authentication and TLS in this process. Process.AuthStatus returns it.
type AuthStatus struct {
	PasswordCommands []tokens.Status           // one for each password_command
	Refused          map[string]uint64         // refused client logins, by SQLSTATE
	ClientHandshakes tlsconf.Counts            // TLS handshakes
	ServerHandshakes map[string]tlsconf.Counts // by shard
	// CertificateExpiry has, by shard, the time at which the first of the certificates that this process presents expires. The key "" is
	// for the certificates presented to clients. A zero time means that no certificate is presented.
	CertificateExpiry map[string]time.Time
}

// DNSAnswer is the last answer for a host name, and when the next lookup is due.
type DNSAnswer struct {
	Addrs      []netip.Addr
	NextLookup time.Time
}
