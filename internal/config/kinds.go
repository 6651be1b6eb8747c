package config

import (
	"strings"
)

// PoolMode says when a backend goes back to its pool. Empty in a Database or User: inherited.
type PoolMode string

// The pool modes.
const (
	PoolSession     PoolMode = "session"     // when the client leaves
	PoolTransaction PoolMode = "transaction" // at the end of each transaction
	PoolStatement   PoolMode = "statement"   // after each statement
)

// AuthType says how clients prove who they are.
type AuthType string

// The authentication methods.
const (
	AuthTrust    AuthType = "trust"
	AuthPassword AuthType = "password"
	AuthMD5      AuthType = "md5"
	AuthSCRAM    AuthType = "scram-sha-256"
	AuthPlain    AuthType = "plain" // PgBouncer's name of password
	AuthAny      AuthType = "any"
	AuthHBA      AuthType = "hba"
	AuthCert     AuthType = "cert"
	AuthLDAP     AuthType = "ldap"
	AuthPAM      AuthType = "pam"
)

// proves reports whether clients show a password, or may: with rules it depends.
func (t AuthType) proves() bool { return t != AuthTrust && t != AuthAny && t != AuthCert }

// EventLoopKind names an implementation of package eventloop; the values are those of eventloop.Kind.
type EventLoopKind string

// The event loops.
const (
	LoopAuto     EventLoopKind = "auto"
	LoopEpoll    EventLoopKind = "epoll"
	LoopIOUring  EventLoopKind = "io_uring"
	LoopAIO      EventLoopKind = "aio"
	LoopPortable EventLoopKind = "portable"
)

// SSLMode is how a side speaks TLS; the words are those of libpq's sslmode.
type SSLMode string

// ChannelBinding says whether logins to servers are bound to their certificate; the words are those of libpq's channel_binding.
type ChannelBinding string

// The choices.
const (
	BindingPrefer  ChannelBinding = "prefer"
	BindingDisable ChannelBinding = "disable"
	BindingRequire ChannelBinding = "require"
)

// SigtermAction says what the first SIGTERM does.
type SigtermAction string

// The meanings of SIGTERM.
const (
	SigtermDrain          SigtermAction = "drain"
	SigtermWaitForClients SigtermAction = "wait_for_clients"
)

// LogLevel is the least level that is logged; the values are zerolog's.
type LogLevel string

// The log levels.
const (
	LogDebug LogLevel = "debug"
	LogInfo  LogLevel = "info"
	LogWarn  LogLevel = "warn"
	LogError LogLevel = "error"
)

// LogFormat is the form of log lines.
type LogFormat string

// The log formats.
const (
	LogAuto      LogFormat = "auto"
	LogJSON      LogFormat = "json"
	LogConsole   LogFormat = "console"
	LogPgBouncer LogFormat = "pgbouncer"
)

// Role is what a host may be in its shard.
type Role string

// The roles.
const (
	RoleAuto    Role = "auto"    // takes part in the election; among hosts with RolePrimary it serves reads only
	RolePrimary Role = "primary" // takes part in the election; only such hosts are elected where there is one
	RoleReplica Role = "replica" // never elected
	RoleAny     Role = "any"     // served as it is, without a monitor; several of them take turns
)

// Target is the kind of server a client asks for; the words are those of libpq's target_session_attrs.
type Target string

// The targets.
const (
	TargetReadWrite     Target = "read-write"
	TargetStandby       Target = "standby"
	TargetPreferStandby Target = "prefer-standby"
	TargetAny           Target = "any"
)

// Fence says when a server connection must prove that its server takes writes before a client gets it for writing.
type Fence string

// The ways to fence.
const (
	FenceAuto   Fence = "auto"   // once per connection, and again while in doubt
	FenceAlways Fence = "always" // at every checkout
	FenceOff    Fence = "off"    // never
)

// FailoverPolicy says what happens to work for the primary while there is none.
type FailoverPolicy string

// The failover policies.
const (
	FailoverHold   FailoverPolicy = "hold"
	FailoverRefuse FailoverPolicy = "refuse"
)

// TwoWriters says what happens when two servers can be written to on one timeline.
type TwoWriters string

// The policies for two writers.
const (
	TwoWritersSitting TwoWriters = "sitting" // the one elected stays; with none elected nobody is
	TwoWritersRefuse  TwoWriters = "refuse"  // nobody is elected
)

// Promotion says what happens when a standby is promoted while the old primary still takes writes.
type Promotion string

// The policies for such a promotion.
const (
	PromotionFollow Promotion = "follow" // the promoted server gets the writes at once
	PromotionHold   Promotion = "hold"   // writes wait until it is clear which server is the right one
)

// Isolation says what a member of a fleet does that may have been cut off from the others.
type Isolation string

// What it does.
const (
	IsolatedAuto  Isolation = "auto"  // like "fence", but only where writes are likely to be lost
	IsolatedServe Isolation = "serve" // it goes by its own evidence
	IsolatedFence Isolation = "fence" // it grants no new writes
)

// Balance says how reads are spread over the standbys.
type Balance string

// The balances.
const (
	BalanceLeastWaiting Balance = "least_waiting"
	BalanceRoundRobin   Balance = "round_robin"
	BalanceRandom       Balance = "random"
)

// Pin says what becomes of a client of transaction or statement mode that would have to keep its server connection.
type Pin string

// The answers.
const (
	PinAllow  Pin = "allow"
	PinRefuse Pin = "refuse"
)

// SessionIsolation says when a session is asked what the database's own code has left in it, and is reset.
type SessionIsolation string

// The answers.
const (
	IsolateAuto    SessionIsolation = "auto"    // where the catalog or the guard says that it can have left something
	IsolateCatalog SessionIsolation = "catalog" // where the catalog says so
	IsolateAlways  SessionIsolation = "always"  // after every transaction
	IsolateText    SessionIsolation = "text"    // where the client's own text shows it
)

func (SessionIsolation) words() []string { return []string{"auto", "catalog", "always", "text"} }

// choice is a type whose values are a closed set of words.
type choice interface{ words() []string }

func (PoolMode) words() []string { return []string{"session", "transaction", "statement"} }
func (AuthType) words() []string {
	return []string{"trust", "password", "md5", "scram-sha-256", "plain", "any", "hba", "cert", "ldap", "pam"}
}
func (SSLMode) words() []string {
	return []string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}
}
func (ChannelBinding) words() []string { return []string{"prefer", "disable", "require"} }
func (EventLoopKind) words() []string {
	return []string{"auto", "epoll", "io_uring", "aio", "portable"}
}
func (SigtermAction) words() []string  { return []string{"drain", "wait_for_clients"} }
func (LogLevel) words() []string       { return []string{"debug", "info", "warn", "error"} }
func (LogFormat) words() []string      { return []string{"auto", "json", "console", "pgbouncer"} }
func (Role) words() []string           { return []string{"auto", "primary", "replica", "any"} }
func (Target) words() []string         { return []string{"read-write", "standby", "prefer-standby", "any"} }
func (Fence) words() []string          { return []string{"auto", "always", "off"} }
func (Pin) words() []string            { return []string{"allow", "refuse"} }
func (FailoverPolicy) words() []string { return []string{"hold", "refuse"} }
func (TwoWriters) words() []string     { return []string{"sitting", "refuse"} }
func (Promotion) words() []string      { return []string{"follow", "hold"} }
func (Isolation) words() []string      { return []string{"auto", "serve", "fence"} }
func (Balance) words() []string        { return []string{"least_waiting", "round_robin", "random"} }

// HostOrder says which of several hosts with the role any gets the next connection.
type HostOrder string

// HostsSticky keeps to one host until it fails. Any other order is round robin.
const HostsSticky HostOrder = "disable"

func (HostOrder) words() []string { return []string{"round-robin", "disable"} }

// Facility is one of syslog's.
type Facility string

func (Facility) words() []string {
	return strings.Fields("auth authpriv daemon user local0 local1 local2 local3 local4 local5 local6 local7")
}

// Command is a program and its arguments.
type Command []string

// Optional is a value that may be absent, where the zero value is a value of its own.
type Optional[T comparable] struct {
	Value T
	Set   bool
}

// Or returns the value, or fallback when it is not set.
func (o Optional[T]) Or(fallback T) T {
	if o.Set {
		return o.Value
	}
	return fallback
}
