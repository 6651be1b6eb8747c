// Package shared holds the state that the sessions of all event loops share: their settings, the routes of their databases, the addresses
// of the other actors, and the counts of clients and memory. All of it is immutable or safe for any goroutine.
package shared

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend/reportedpid"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/cluster/readiness"
	"fencepost/internal/auth"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
	"fencepost/internal/sqltext"
	"fencepost/internal/tracing"
)

// Settings is an immutable snapshot of the configuration that logins and sessions need. A reload makes a new snapshot.
type Settings struct {
	MaxClients int
	Access     *auth.ClientPolicy
	// AuthQueryFor returns the function that looks up users who are not in the settings, for the database that a client asks for. If the
	// field or its result is nil, such users are not looked up. The lookup may block until ctx ends. For an unknown user it returns a mock
	// Secret, or nil if the method m asks for no secret.
	AuthQueryFor func(database string, m auth.Method) func(ctx context.Context, user string) (*auth.Secret, error)
	// NamesUser is config.Config.MentionsUser. It must be set if AuthQueryFor is set.
	NamesUser func(user string) bool
	// Route returns the route for a database and user, or the error that says why there is none.
	Route         func(database, user string) (*Route, *pgerr.Error)
	IgnoredParams map[string]bool // ignore_startup_parameters, lower case
	AdminUsers    map[string]bool
	StatsUsers    map[string]bool
	// IgnoredParamsExactCase is ignore_startup_parameters in the spelling of the settings.
	IgnoredParamsExactCase map[string]bool
	// MaxPreparedStatements is how many statements a server connection keeps (max_prepared_statements). With 0, a client's statements last
	// only until its transaction ends.
	MaxPreparedStatements int
	// MaxPreparedBytes bounds Deps.PreparedBytes (max_prepared_bytes); 0 is no limit.
	MaxPreparedBytes int64
	LogConnections   bool
	LogDisconnects   bool
	LogDebugSteps    bool // log the steps of each session, at level debug
	LogErrors        bool
	TrackQueries     bool
	// HasTimeLimits is true if any route may have a time limit.
	HasTimeLimits  bool
	LikePgBouncer  bool
	AppNameAddHost bool   // application_name_add_host
	LoginNotice    string // login_notify_message
	// TrustListedOnly says that the method trust admits only users who are listed, or whom AuthQueryFor finds.
	TrustListedOnly bool
	// ConsoleLimits returns the limits of a console user who is not an admin. nil means no limits.
	ConsoleLimits func(user string) ClientLimits
}

// ConsoleDatabases are the names of the console's database.
var ConsoleDatabases = map[string]bool{"fencepost": true, "pgbouncer": true}

// Deps are the dependencies and counters that all frontends share.
type Deps struct {
	Settings       *atomic.Pointer[Settings]
	TrackedParams  serversession.TrackedParamNames
	Lanes          []*actor.PID // by loop
	Sessions       []*actor.PID // by loop; if nil, the holders of a full pool are not reported
	CancelRegistry *actor.PID
	Admin          *actor.PID
	Barrier        *actor.PID
	Catalogs       *actor.PID
	// Channels is the actor that runs LISTEN for clients that share server connections. MarkerChannel is the notification channel that this
	// actor reserves for itself (channels.Channels.Mark).
	Channels      *actor.PID
	MarkerChannel string
	// ReconnectAfterDDL closes the server connections to the role or database that a DDL statement targets, on every member of the fleet.
	// It does not block, and may be nil.
	ReconnectAfterDDL func(sqltext.DatabaseRoleTarget)
	ClientCount       *atomic.Int64 // admitted clients that have not left, including the console's
	Lobby             Lobby         // the clients in ClientCount that have not authenticated yet; max_client_conn ignores them
	Draining          *atomic.Bool
	DisabledDatabases sync.Map // databases that take no new clients
	ClientCounts      headcount
	RoleDDL           roleDDLClock
	LoginSettings     LoginSettingsRegistry
	// Readiness says which logins are sent to other members of the fleet. It holds nil if none are.
	Readiness atomic.Pointer[readiness.RedirectDecision]
	// PreparedBytes is the memory that the prepared statements of all clients take.
	PreparedBytes atomic.Int64
	// borrowed is the part of PreparedBytes that holds long texts which are collected only to be analysed.
	borrowed       borrowedMemory
	longSQLBuffers longSQLBufferPool
	parseClock     atomic.Uint64 // the prepared.Clock of all loops
	// NotificationBytes is the memory that the undelivered notifications of all clients take.
	NotificationBytes atomic.Int64
	// NonEmptyInboxes is the number of clients with undelivered notifications.
	NonEmptyInboxes atomic.Int64
	// ConsoleCount is how many of the clients in ClientCount are logged in to the console. They do not delay a drain.
	ConsoleCount        atomic.Int64
	Failovers           *FailoverLog             // may be nil
	SentErrors          *senterrors.Log          // may be nil
	DecideCommitOutcome commitoutcome.DecideFunc // commitoutcome.Decide
	Tracer              *tracing.Tracer          // may be nil
	NextID              func() uint64
	Version             string
	Log                 zerolog.Logger
	// PeerID goes into new cancel keys. It can change in a member of a fleet.
	PeerID atomic.Uint32
	// ProcessIDs are the process IDs that Fencepost has given to its clients. It may be nil.
	ProcessIDs *cancelkey.ProcessIDSet
	// ReportedPIDs are the server processes whose ID a client has asked for.
	ReportedPIDs reportedpid.Registry
}

// MaxExtraPendingLogins is how many connections may be logging in, in addition to the maximum number of clients. The margin is needed
// because all clients connect at once after a failover.
const MaxExtraPendingLogins = 1024

// HasMoreClientsThan reports whether more than n clients have logged in.
func (d *Deps) HasMoreClientsThan(n int) bool {
	return d.ClientCount.Load()-int64(d.Lobby.Len()) > int64(n)
}

// AuthQueryRefusal is an error of Settings.AuthQueryFor that may be shown to the client. Any other error is only logged.
type AuthQueryRefusal struct{ Err *pgerr.Error }

func (r AuthQueryRefusal) Error() string { return r.Err.Error() }
