package survey

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend/shared"
	"fencepost/cluster/readiness"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
	"fencepost/internal/senterrors"
	"fencepost/internal/standstill"
	"fencepost/internal/tlsconf"
)

// Process is what can be read of the running process. The supervisor implements it. It is safe for any goroutine.
type Process interface {
	ask.Process
	// Config is the present settings; not to be changed.
	Config() *config.Config
	// ListenAddresses are the entries of listen_addr that the process listens on, as host:port.
	ListenAddresses() []string
	// Channels is the actor that listens for clients that share server connections (package channels).
	Channels() *actor.PID
	// Clients is the number of admitted clients, console sessions included.
	Clients() int64
	// ServerConnections is the number of server connections of a database.
	ServerConnections(database string) int
	// Draining reports whether the process was ordered to end.
	Draining() bool
	// ServesAlone reports whether such a process is ready all the same, because its clients have nowhere else to go.
	ServesAlone() bool
	// DrainBegan is when the process was ordered to end, or zero. drain_timeout begins after linger at the latest.
	DrainBegan() (at time.Time, linger time.Duration)
	// Faults are those that the process has logged lately; a copy.
	Faults() []logfaults.Fault
	// Pauses are those in force, by database.
	Pauses() []Pause
	// Readiness says which clients this member sends to others, because it has lost a primary.
	Readiness() readiness.Verdict
	// Actors is the number of live actors of the process.
	Actors() int
	// Standstills is how often the process did not run for more than a second, and how long in all.
	Standstills() (n uint64, length time.Duration)
	// Delays are the last times that it did not run, shorter ones too; not to be changed.
	Delays() []standstill.Delay
	// StatementBytes is the memory that the prepared statements of all clients take.
	StatementBytes() int64
	// Catalogs are what is known of the code in the databases.
	Catalogs() *watch.Registry
	// LockChecks query servers for who blocks whom. With nil, no server is queried.
	LockChecks() *LockChecks
	// LoginTrials compare logins with those of the other members. It may be nil without a fleet.
	LoginTrials() *LoginTrials
	// Logins is what there is to say of passwords and certificates; a copy.
	Logins() Logins
	// Failovers is what became of clients that lost their server connections; a copy.
	Failovers() shared.Failovers
	// SentErrors are the errors that clients have got lately; a copy.
	SentErrors() senterrors.Recent
	// RefusedFiles says why changed files are not in force. A refused reload is first.
	RefusedFiles() []config.Refusal
	// Names are the host names that dns_max_ttl watches; not to be changed.
	Names() map[string]Name
	// Version of Fencepost.
	Version() string
}

// Pause is a PAUSE or a KILL that awaits its RESUME.
type Pause struct {
	Database  string // "" stands for all
	IsOfFleet bool
}

// Logins are Process.Logins.
type Logins struct {
	Tokens      []tokens.Status           // of each password_command
	Refused     map[string]uint64         // logins of clients, by SQLSTATE
	WithClients tlsconf.Counts            // TLS handshakes
	WithServers map[string]tlsconf.Counts // by shard
	// Expires is when the certificates that this process shows run out, by shard; "" is for those that clients see. Zero: it shows none.
	Expires map[string]time.Time
}

// Name is the last answer for a host name, and when the next lookup is due.
type Name struct {
	Addrs []netip.Addr
	Until time.Time
}
