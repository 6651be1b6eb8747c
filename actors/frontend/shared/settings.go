// Package shared has what the sessions of all event loops share: their settings, the routes of their databases, the addresses of the other
// actors, and the counts of clients and memory. All of it is immutable or safe for any goroutine.
package shared

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/cluster/readiness"
	"fencepost/internal/auth"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
	"fencepost/internal/sqltext"
	"fencepost/internal/tracing"
)

// Settings are a snapshot of what logins need to know; immutable. A reload makes a new one.
type Settings struct {
	MaxClients int
	Access     *auth.Access
	// Lookup returns how users are looked up who are not in the settings, by the database that a client asks for; nil: they are not. What
	// it returns blocks until ctx ends; an unknown user's Secret is a mock, or nil where m asks for nothing.
	Lookup func(database string, m auth.Method) func(ctx context.Context, user string) (*auth.Secret, error)
	// NamesUser is config.Config.NamesUser. It must be set if Lookup is.
	NamesUser func(user string) bool
	// Route of a database and user, or why there is none.
	Route  func(database, user string) (*Route, *pgerr.Error)
	Ignore map[string]bool // ignore_startup_parameters, lower case
	Admins map[string]bool
	Stats  map[string]bool
	// IgnoreAsSpelt is ignore_startup_parameters in the spelling of the settings.
	IgnoreAsSpelt map[string]bool
	// MaxStatements is how many statements a server connection keeps (max_prepared_statements); 0: a client's last until its
	// transaction ends.
	MaxStatements int
	// MaxStatementBytes bounds Deps.StatementBytes (max_prepared_bytes); 0 is no limit.
	MaxStatementBytes int64
	LogConnections    bool
	LogDisconnects    bool
	LogSteps          bool // of each session, at level debug
	LogErrors         bool
	TrackQueries      bool
	// TimeLimits: some route may have any.
	TimeLimits    bool
	LikePgBouncer bool
	AddHost       bool   // application_name_add_host
	Welcome       string // login_notify_message
	// TrustListedOnly says that trust admits only users who are listed, or whom Lookup finds.
	TrustListedOnly bool
	// ConsoleLimits are the limits of a user of the console who is no admin; nil: none.
	ConsoleLimits func(user string) ClientLimits
}

// Consoles are the names of the console's database.
var Consoles = map[string]bool{"fencepost": true, "pgbouncer": true}

// Deps are what all frontends share.
type Deps struct {
	Settings *atomic.Pointer[Settings]
	Names    backend.Names
	Lanes    []*actor.PID // by loop
	Sessions []*actor.PID // by loop; nil: nobody is told who holds a full pool
	Cancel   *actor.PID
	Admin    *actor.PID
	Barrier  *actor.PID
	Catalogs *actor.PID
	// Channels listens for clients that share server connections; ChannelMark is its Mark.
	Channels    *actor.PID
	ChannelMark string
	// Renew closes the connections that a statement concerns, at every member. It does not block, and may be nil.
	Renew    func(sqltext.Subject)
	Clients  *atomic.Int64 // clients admitted and not gone, console included
	Lobby    Lobby         // of them: those that have not proved who they are, which do not count for max_client_conn
	Draining *atomic.Bool
	Disabled sync.Map // databases that take no new clients
	Heads    headcount
	RoleDDL  roleDDL
	// Readiness says which logins are sent to other members; nil: none.
	Readiness atomic.Pointer[readiness.Verdict]
	// StatementBytes is the memory that the prepared statements of all clients take.
	StatementBytes atomic.Int64
	// borrowed is the part of that for long texts which are collected only to be analysed.
	borrowed   borrowedMemory
	spareTexts spareLongTexts
	parses     atomic.Uint64 // the prepared.Clock of all loops
	// NotificationBytes is the memory of the notifications that wait for all clients.
	NotificationBytes atomic.Int64
	// FilledInboxes is the number of clients for which any wait.
	FilledInboxes atomic.Int64
	// Consoles is how many of Clients are logged in to the console; they hold up no drain.
	Consoles  atomic.Int64
	Failovers *FailoverLog    // may be nil
	Errors    *senterrors.Log // may be nil
	Judge     outcome.Judge   // outcome.Decide
	Tracer    *tracing.Tracer // may be nil
	NextID    func() uint64
	Version   string
	Log       zerolog.Logger
	// PeerID goes into new cancel keys. It can change in a member of a fleet.
	PeerID atomic.Uint32
	// IDs are the process IDs that clients have. It may be nil.
	IDs *cancelkey.IDs
}

// MaxLogins is how many connections may be logging in beside as many as there may be clients: after a failover all come at once.
const MaxLogins = 1024

// Full reports whether more than n clients have logged in.
func (d *Deps) Full(n int) bool { return d.Clients.Load()-int64(d.Lobby.Len()) > int64(n) }

// LookupRefusal is an error of Settings.Lookup that the client may read. Any other one goes to the log alone.
type LookupRefusal struct{ Err *pgerr.Error }

func (r LookupRefusal) Error() string { return r.Err.Error() }
