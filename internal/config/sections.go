package config

import (
	"strings"
	"time"
	"unique"
)

// Database is a section [databases.NAME]: what clients name when they connect. Unset fields inherit from [fencepost];
// Config.PoolSettings resolves them.
type Database struct {
	// Name of the section as clients ask for it. In what Config.Database returns for a "*" section: the name asked for.
	Name string
	// Shard the database lives on, a name of a [shards.NAME] section. Either this or hosts.
	Shard string `key:"shard" example:"main" reload:"yes"`
	// The shard's hosts written here instead of a section of their own, as in [shards.NAME], whose other settings then
	// have their defaults. Databases with equal lists share one shard.
	Hosts []Host `key:"hosts" example:"10.0.0.1:5432,10.0.0.2:5432" reload:"yes"`
	// Name of the database on the server. Absent: the name the client asks for.
	DBName string `key:"dbname" example:"app" reload:"yes"`
	// User to log in to the server with, for every client. Absent: the client's own name. With password it also
	// serves clients whose own password Fencepost does not know.
	User string `key:"user" example:"app_owner" reload:"yes"`
	// Password for user. Absent: that user's in [users].
	Password Secret `key:"password" example:"file:/etc/fencepost/app_owner" reload:"yes"`
	// auth_user for this database.
	AuthUser string `key:"auth_user" example:"pgbouncer" reload:"yes"`
	// auth_query for this database.
	AuthQuery string `key:"auth_query" example:"SELECT * FROM user_lookup($1)" reload:"yes"`
	// auth_dbname for this database.
	AuthDBName string `key:"auth_dbname" example:"app" reload:"yes"`
	// Which servers the database's clients get, unless they ask for others (startup option -c fencepost.target=…):
	// read-write (the primary), standby, prefer-standby (the primary if no standby can be used) or any. Absent:
	// read-write, or standby where all hosts of the shard are replicas. Not for a shard whose host has the role any.
	Target Target `key:"target" example:"read-write" reload:"yes"`
	// When a server connection must prove that its server takes writes before a client gets it for writing: always (at
	// every checkout), auto (once, and again after each doubt) or off (never: then clients may write to a server that
	// is no longer the primary). Absent: always in session mode, auto in the others. Has no effect with a host of role
	// any.
	Fence Fence `key:"fence" example:"always" reload:"yes"`
	// pool_mode for this database.
	PoolMode PoolMode `key:"pool_mode" example:"session" reload:"yes"`
	// What becomes of a client of transaction or statement mode that leaves something in its session that cannot go to another server
	// connection: a temporary table, a session's advisory lock, a cursor WITH HOLD, SQL's PREPARE. allow: it keeps its server
	// connection until that is gone. refuse: the statement fails (0A000), or, where its text does not show it, the session ends behind it. Absent: allow.
	Pin Pin `key:"pin" example:"refuse" reload:"yes"`
	// session_isolation for this database.
	SessionIsolation SessionIsolation `key:"session_isolation" example:"always" reload:"yes"`
	// reads for this database.
	Reads Reads `key:"reads" example:"fresh" reload:"yes"`
	// reads_wait for this database.
	ReadsWait Optional[time.Duration] `key:"reads_wait" example:"50ms" min:"1ms" max:"1m" reload:"yes"`
	// default_pool_size for this database.
	PoolSize Optional[int] `key:"pool_size" example:"50" min:"1" max:"100000" unit:"connections" reload:"yes"`
	// min_pool_size for this database.
	MinPoolSize Optional[int] `key:"min_pool_size" example:"5" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// max_db_connections for this database. 0 is no limit.
	MaxDBConnections Optional[int] `key:"max_db_connections" example:"80" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// max_db_client_connections for this database. 0 is no limit.
	MaxDBClientConnections Optional[int] `key:"max_db_client_connections" example:"400" min:"0" max:"1000000" unit:"connections" reload:"yes"`
	// query_wait_timeout for this database.
	QueryWaitTimeout Optional[time.Duration] `key:"query_wait_timeout" example:"30s" min:"0s" max:"8760h" reload:"yes"`
	// failover_enabled for this database.
	FailoverEnabled Optional[bool] `key:"failover_enabled" example:"false" reload:"yes"`
	// failover_max_reconnect for this database.
	FailoverMaxReconnect Optional[time.Duration] `key:"failover_max_reconnect" example:"30s" min:"1ms" max:"8760h" reload:"yes"`
	// failover_replay_session_state for this database.
	FailoverReplaySessionState Optional[bool] `key:"failover_replay_session_state" example:"true" reload:"yes"`
	// resolve_commits for this database.
	ResolveCommits Optional[bool] `key:"resolve_commits" example:"true" reload:"yes"`
	// failover_replay_transactions for this database.
	FailoverReplayTransactions Optional[bool] `key:"failover_replay_transactions" example:"true" reload:"yes"`
	// server_lifetime for this database.
	ServerLifetime Optional[time.Duration] `key:"server_lifetime" example:"30m" min:"0s" max:"8760h" reload:"yes"`
	// reserve_pool_size for this database.
	ReservePoolSize Optional[int] `key:"reserve_pool_size" example:"5" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Which of several hosts with the role any gets a new connection: round-robin (each in turn) or disable (the same one until it
	// fails). Absent: round-robin.
	LoadBalanceHosts HostOrder `key:"load_balance_hosts" example:"disable" reload:"yes"`
	// SQL that each new server connection runs before its first client. An error is logged, and the connection is used.
	ConnectQuery string `key:"connect_query" example:"SET statement_timeout = 30000" reload:"yes"`
	// client_encoding for clients that set none.
	ClientEncoding string `key:"client_encoding" example:"UTF8" reload:"yes"`
	// DateStyle for clients that set none.
	DateStyle string `key:"datestyle" example:"ISO" reload:"yes"`
	// TimeZone for clients that set none.
	TimeZone string `key:"timezone" example:"UTC" reload:"yes"`
	// application_name for clients that set none.
	ApplicationName string `key:"application_name" example:"app" reload:"yes"`
}

// User is a section [users.NAME]: somebody who may log in. Its pool settings win over the database's.
type User struct {
	// Name of the section, the role's name.
	Name string
	// The user's secret: the password in plain text, an md5 hash as PostgreSQL stores it ("md5…"), or a SCRAM verifier
	// ("SCRAM-SHA-256$…"). Unless auth_type is trust a user without one cannot log in, nor one with an md5 hash if it is
	// scram-sha-256. Two while it is being changed, ["new", "old"]: clients may use either, and servers are logged in to with the one that they
	// take. So may the other passwords of databases and monitors be.
	Password Secret `key:"password" example:"change-me" reload:"yes"`
	// Program that prints the password to log in to servers with, a token of a cloud for one, and its arguments: no shell reads them. {user},
	// {host} and {port} stand for those of the login. A second line may say when the password expires. Absent: password.
	PasswordCommand Command `key:"password_command" example:"/usr/local/bin/token,{host}" reload:"yes"`
	// pool_mode for this user.
	PoolMode PoolMode `key:"pool_mode" example:"session" reload:"yes"`
	// reads for this user.
	Reads Reads `key:"reads" example:"lagging" reload:"yes"`
	// reads_wait for this user.
	ReadsWait Optional[time.Duration] `key:"reads_wait" example:"500ms" min:"1ms" max:"1m" reload:"yes"`
	// default_pool_size for the pools of this user.
	PoolSize Optional[int] `key:"pool_size" example:"5" min:"1" max:"100000" unit:"connections" reload:"yes"`
	// max_user_client_connections for this user. 0 is no limit.
	MaxUserClientConnections Optional[int] `key:"max_user_client_connections" example:"200" min:"0" max:"1000000" unit:"connections" reload:"yes"`
	// query_wait_timeout for this user.
	QueryWaitTimeout Optional[time.Duration] `key:"query_wait_timeout" example:"10s" min:"0s" max:"8760h" reload:"yes"`
	// query_timeout for this user.
	QueryTimeout Optional[time.Duration] `key:"query_timeout" example:"30s" min:"0s" max:"8760h" reload:"yes"`
	// idle_transaction_timeout for this user.
	IdleTransactionTimeout Optional[time.Duration] `key:"idle_transaction_timeout" example:"1m" min:"0s" max:"8760h" reload:"yes"`
	// transaction_timeout for this user.
	TransactionTimeout Optional[time.Duration] `key:"transaction_timeout" example:"10m" min:"0s" max:"8760h" reload:"yes"`
	// failover_enabled for this user.
	FailoverEnabled Optional[bool] `key:"failover_enabled" example:"false" reload:"yes"`
	// failover_max_reconnect for this user.
	FailoverMaxReconnect Optional[time.Duration] `key:"failover_max_reconnect" example:"30s" min:"1ms" max:"8760h" reload:"yes"`
	// failover_replay_session_state for this user.
	FailoverReplaySessionState Optional[bool] `key:"failover_replay_session_state" example:"true" reload:"yes"`
	// resolve_commits for this user.
	ResolveCommits Optional[bool] `key:"resolve_commits" example:"true" reload:"yes"`
	// failover_replay_transactions for this user.
	FailoverReplayTransactions Optional[bool] `key:"failover_replay_transactions" example:"true" reload:"yes"`
	// client_idle_timeout for this user.
	ClientIdleTimeout Optional[time.Duration] `key:"client_idle_timeout" example:"1h" min:"0s" max:"8760h" reload:"yes"`
	// reserve_pool_size for the pools of this user.
	ReservePoolSize Optional[int] `key:"reserve_pool_size" example:"2" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// max_user_connections for this user. 0 is no limit.
	MaxUserConnections Optional[int] `key:"max_user_connections" example:"50" min:"0" max:"100000" unit:"connections" reload:"yes"`

	listed bool // the password is from auth_file
}

// forServers is what logs in to servers as this user.
func (u *User) forServers() Secret {
	if len(u.PasswordCommand) > 0 {
		return Secret{command: unique.Make(strings.Join(u.PasswordCommand, "\x00"))}
	}
	return u.Password
}

// Knows reports whether a user counts as listed for trust_listed_only. In a pgbouncer.ini an entry of [users] gives limits and no access.
func (c *Config) Knows(user string) bool {
	u := c.Users[user]
	return u != nil && (u.listed || u.Password.IsSet() || !c.Fencepost.LikePgBouncer)
}
