package config

import (
	"strings"
	"time"
	"unique"
)

// Database is a section [databases.NAME]. NAME is the database that clients ask for when they connect. Unset fields inherit from
// [fencepost]; Config.PoolSettings resolves them.
type Database struct {
	// Name of the section as clients ask for it. In what Config.Database returns for a "*" section: the name asked for.
	Name string
	// Name of the [shards.NAME] section whose servers have this database. Set either shard or hosts.
	Shard string `key:"shard" example:"main" reload:"yes" compare:"data"`
	// The database's servers, as a shorthand for a [shards.NAME] section that sets only hosts. Databases with the same list
	// share one shard.
	Hosts []Host `key:"hosts" example:"10.0.0.1:5432,10.0.0.2:5432" reload:"yes" compare:"none"`
	// Name of the database on the server. If unset, it is the name that the client connects to.
	DBName string `key:"dbname" example:"app" reload:"yes" compare:"data"`
	// Log in to the server as this user for all clients, so that they share one pool. If you also set password in this section,
	// Fencepost does not need a client's own password to log in to the server. If unset, each client's own user name is used.
	User string `key:"user" example:"app_owner" reload:"yes" compare:"behaviour"`
	// Password of the database's user. If unset, it is read from [users].
	Password Secret `key:"password" example:"file:/etc/fencepost/app_owner" reload:"yes" compare:"none"`
	// Overrides auth_user for this database.
	AuthUser string `key:"auth_user" example:"pgbouncer" reload:"yes" compare:"behaviour"`
	// Overrides auth_query for this database.
	AuthQuery string `key:"auth_query" example:"SELECT * FROM fencepost_auth.user_lookup($1)" reload:"yes" compare:"none"`
	// Overrides auth_dbname for this database.
	AuthDBName string `key:"auth_dbname" example:"app" reload:"yes" compare:"behaviour"`
	// Which servers the database's clients use: "read-write" (the primary), "standby", "prefer-standby" (the primary if no
	// standby is usable) or "any". A client can override it with the startup option -c fencepost.target=…. If unset, it is
	// "read-write", or "standby" if all hosts have the role "replica". It cannot be set for hosts with the role "any".
	Target Target `key:"target" example:"read-write" reload:"yes" compare:"behaviour"`
	// When Fencepost checks that a server connection is writable before it gives the connection to a client. "always" checks
	// every time, which costs a round trip. "auto" checks a new connection, and again after any sign that the primary may have
	// changed. With "off", clients may write to a server that is no longer the primary. If unset, it is "always" in session mode
	// and "auto" otherwise. It does not apply to hosts with the role "any".
	Fence Fence `key:"fence" example:"always" reload:"yes" compare:"behaviour"`
	// Overrides pool_mode for this database.
	PoolMode PoolMode `key:"pool_mode" example:"session" reload:"yes" compare:"behaviour"`
	// What happens when a client in transaction or statement mode creates state that cannot move to another server connection.
	// Examples are a temporary table, a session advisory lock, a cursor WITH HOLD and SQL's PREPARE. With "allow", the client
	// keeps its connection while that state exists. With "refuse", the statement fails with 0A000, so that such clients cannot
	// fill the pool. If a function created the state, "refuse" disconnects the client afterwards. If unset, it is "allow".
	Pin Pin `key:"pin" example:"refuse" reload:"yes" compare:"behaviour"`
	// Overrides session_isolation for this database.
	SessionIsolation SessionIsolation `key:"session_isolation" example:"always" reload:"yes" compare:"behaviour"`
	// Overrides reads for this database.
	Reads ReadRoutingMode `key:"reads" example:"fresh" reload:"yes" compare:"behaviour"`
	// Overrides reads_wait for this database.
	ReadsWait Optional[time.Duration] `key:"reads_wait" example:"50ms" min:"1ms" max:"1m" reload:"yes" compare:"none"`
	// Overrides default_pool_size for this database.
	PoolSize Optional[int] `key:"pool_size" example:"50" min:"1" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides min_pool_size for this database.
	MinPoolSize Optional[int] `key:"min_pool_size" example:"5" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides max_db_connections for this database. 0 is no limit.
	MaxDBConnections Optional[int] `key:"max_db_connections" example:"80" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides max_db_client_connections for this database. 0 is no limit.
	MaxDBClientConnections Optional[int] `key:"max_db_client_connections" example:"400" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides query_wait_timeout for this database.
	QueryWaitTimeout Optional[time.Duration] `key:"query_wait_timeout" example:"30s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides failover_enabled for this database.
	FailoverEnabled Optional[bool] `key:"failover_enabled" example:"false" reload:"yes" compare:"behaviour"`
	// Overrides failover_max_reconnect for this database.
	FailoverMaxReconnect Optional[time.Duration] `key:"failover_max_reconnect" example:"30s" min:"1ms" max:"8760h" reload:"yes" compare:"none"`
	// Overrides failover_replay_session_state for this database.
	FailoverReplaySessionState Optional[bool] `key:"failover_replay_session_state" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides resolve_commits for this database.
	ResolveCommits Optional[bool] `key:"resolve_commits" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides failover_replay_transactions for this database.
	FailoverReplayTransactions Optional[bool] `key:"failover_replay_transactions" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides server_lifetime for this database.
	ServerLifetime Optional[time.Duration] `key:"server_lifetime" example:"30m" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Overrides quick_pool_size for this database.
	QuickPoolSize Optional[int] `key:"quick_pool_size" example:"4" min:"0" max:"1000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides reserve_pool_size for this database.
	ReservePoolSize Optional[int] `key:"reserve_pool_size" example:"5" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// How a new connection chooses among several hosts with the role "any": "round-robin" (each in turn) or "disable" (the same
	// host until it fails). If unset, it is "round-robin".
	LoadBalanceHosts HostOrder `key:"load_balance_hosts" example:"disable" reload:"yes" compare:"none"`
	// SQL to run on each new server connection before a client uses it. If it fails, Fencepost logs the error and uses the
	// connection anyway. If it runs SET SESSION AUTHORIZATION, Fencepost replaces a connection instead of resetting it. A client can still
	// undo that statement, so it is no substitute for a user with fewer rights.
	ConnectQuery string `key:"connect_query" example:"SET statement_timeout = 30000" reload:"yes" compare:"presence"`
	// client_encoding for clients that set none.
	ClientEncoding string `key:"client_encoding" example:"UTF8" reload:"yes" compare:"behaviour"`
	// DateStyle for clients that set none.
	DateStyle string `key:"datestyle" example:"ISO" reload:"yes" compare:"behaviour"`
	// TimeZone for clients that set none.
	TimeZone string `key:"timezone" example:"UTC" reload:"yes" compare:"behaviour"`
	// application_name for clients that set none.
	ApplicationName string `key:"application_name" example:"app" reload:"yes" compare:"none"`
}

// User is a section [users.NAME], which describes a user who may log in. The user's pool settings override the database's.
type User struct {
	// Name of the section, the role's name.
	Name string
	// The user's password in plain text, an md5 hash ("md5…") or a SCRAM verifier ("SCRAM-SHA-256$…"). An md5 hash does not work
	// with auth_type "scram-sha-256". During a password change, write ["new", "old"]: clients may use either, and Fencepost logs
	// in with the one that the server accepts. Such a pair also works for password in [databases.NAME] and for monitor_password
	// in [shards.NAME].
	Password Secret `key:"password" example:"change-me" reload:"yes" compare:"none"`
	// Program, with its arguments, that prints the password for server logins, such as a cloud provider's token. It runs without
	// a shell. {user}, {host} and {port} are replaced by the values of the login. A second line of output may say when the
	// password expires. If unset, password is used.
	PasswordCommand Command `key:"password_command" example:"/usr/local/bin/token,{host}" reload:"yes" compare:"none"`
	// Overrides pool_mode for this user.
	PoolMode PoolMode `key:"pool_mode" example:"session" reload:"yes" compare:"behaviour"`
	// Overrides reads for this user.
	Reads ReadRoutingMode `key:"reads" example:"lagging" reload:"yes" compare:"behaviour"`
	// Overrides reads_wait for this user.
	ReadsWait Optional[time.Duration] `key:"reads_wait" example:"500ms" min:"1ms" max:"1m" reload:"yes" compare:"none"`
	// Overrides default_pool_size for the pools of this user.
	PoolSize Optional[int] `key:"pool_size" example:"5" min:"1" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides max_user_client_connections for this user. 0 is no limit.
	MaxUserClientConnections Optional[int] `key:"max_user_client_connections" example:"200" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides query_wait_timeout for this user.
	QueryWaitTimeout Optional[time.Duration] `key:"query_wait_timeout" example:"10s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides query_timeout for this user.
	QueryTimeout Optional[time.Duration] `key:"query_timeout" example:"30s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides idle_transaction_timeout for this user.
	IdleTransactionTimeout Optional[time.Duration] `key:"idle_transaction_timeout" example:"1m" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides transaction_timeout for this user.
	TransactionTimeout Optional[time.Duration] `key:"transaction_timeout" example:"10m" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides failover_enabled for this user.
	FailoverEnabled Optional[bool] `key:"failover_enabled" example:"false" reload:"yes" compare:"behaviour"`
	// Overrides failover_max_reconnect for this user.
	FailoverMaxReconnect Optional[time.Duration] `key:"failover_max_reconnect" example:"30s" min:"1ms" max:"8760h" reload:"yes" compare:"none"`
	// Overrides failover_replay_session_state for this user.
	FailoverReplaySessionState Optional[bool] `key:"failover_replay_session_state" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides resolve_commits for this user.
	ResolveCommits Optional[bool] `key:"resolve_commits" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides failover_replay_transactions for this user.
	FailoverReplayTransactions Optional[bool] `key:"failover_replay_transactions" example:"true" reload:"yes" compare:"behaviour"`
	// Overrides client_idle_timeout for this user.
	ClientIdleTimeout Optional[time.Duration] `key:"client_idle_timeout" example:"1h" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Overrides quick_pool_size for the pools of this user.
	QuickPoolSize Optional[int] `key:"quick_pool_size" example:"1" min:"0" max:"1000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides reserve_pool_size for the pools of this user.
	ReservePoolSize Optional[int] `key:"reserve_pool_size" example:"2" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Overrides max_user_connections for this user. 0 is no limit.
	MaxUserConnections Optional[int] `key:"max_user_connections" example:"50" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`

	isFromAuthFile bool // the password is from auth_file
}

// serverLoginSecret returns the secret for logging in to servers as this user. password_command takes precedence over password.
func (u *User) serverLoginSecret() Secret {
	if len(u.PasswordCommand) > 0 {
		return Secret{command: unique.Make(strings.Join(u.PasswordCommand, "\x00"))}
	}
	return u.Password
}

// IsListedUser reports whether a user counts as listed when a client logs in. With like_pgbouncer, the user must have a password or be in
// auth_file, because an entry in [users] of a pgbouncer.ini only sets limits and grants no access.
func (c *Config) IsListedUser(user string) bool {
	u := c.Users[user]
	return u != nil && (u.isFromAuthFile || u.Password.IsSet() || !c.Fencepost.LikePgBouncer)
}

// MentionsUser reports whether a user is listed in [users] or auth_file, or is an auth_user or the user of a database.
func (c *Config) MentionsUser(user string) bool {
	for _, db := range c.Databases {
		if user == db.AuthUser || user == db.User {
			return true
		}
	}
	return user == c.Fencepost.AuthUser || c.Users[user] != nil
}
