package config

import (
	"io/fs"
	"time"
)

// Fencepost is the section [fencepost]. It has the settings of the process and its pools, and the defaults for databases and users.
type Fencepost struct {
	// Addresses to accept TCP connections on, separated by commas. "*" means all addresses, and "0.0.0.0" all IPv4 addresses. A host
	// name stands for all of its addresses. With "", clients can use only the Unix socket. An address that cannot be used at the
	// start is skipped with a warning, if another one works. To listen on a virtual IP that the machine gets later, use "*" or set
	// the sysctl net.ipv4.ip_nonlocal_bind.
	ListenAddr string `group:"Listening and process" key:"listen_addr" default:"127.0.0.1" reload:"restart" compare:"none"`
	// Port of the TCP listeners; also part of the Unix socket's name.
	ListenPort int `key:"listen_port" default:"6432" min:"1" max:"65535" reload:"restart" compare:"none"`
	// Length of the kernel's queue of connections that have not been accepted yet. Raise it if many clients connect at the same
	// moment. The kernel caps it at net.core.somaxconn.
	ListenBacklog int `key:"listen_backlog" default:"4096" min:"1" max:"65535" unit:"connections" reload:"restart" compare:"none"`
	// Addresses or networks of load balancers that use the PROXY protocol, such as "10.0.1.0/28". Set it to see clients' real
	// addresses. Connections from there must begin with a PROXY header (version 1 or 2), and a header from anywhere else is
	// refused. List only load balancers, because a listed machine can claim any client address. On admin_http the header is
	// optional and ignored.
	ProxyProtocolNetworks []string `key:"proxy_protocol_networks" default:"" reload:"yes" compare:"none"`
	// Directory of the Unix socket .s.PGSQL.<listen_port>. "" disables the socket. A name that starts with @ is in Linux's
	// abstract namespace.
	UnixSocketDir string `key:"unix_socket_dir" default:"/tmp" reload:"restart" compare:"none"`
	// Permissions of the Unix socket, in octal. Not used in the abstract namespace.
	UnixSocketMode fs.FileMode `key:"unix_socket_mode" default:"0777" max:"0777" reload:"restart" compare:"none"`
	// Let several processes listen on the same port, so that a new process can accept clients while the old one shuts down. It
	// also applies to admin_http.
	SoReuseport bool `key:"so_reuseport" default:"false" reload:"restart" compare:"none"`
	// File to write the process ID to. "" writes no file.
	Pidfile string `key:"pidfile" default:"" reload:"restart" compare:"none"`
	// System user to switch to when Fencepost is started as root. With "", the user does not change. Keys, certificates and
	// password files are read first, so they may belong to root. A change to a file that this user cannot read needs a restart.
	User string `key:"user" default:"" reload:"restart" compare:"none"`
	// Number that identifies this process among several behind one load balancer. It is part of each cancel key, so that the
	// other processes can forward a cancel request to this one. With 0, a member of a fleet chooses its own number, and any other
	// process has no peers.
	PeerID int `key:"peer_id" default:"0" min:"0" max:"16383" reload:"restart" compare:"none"`
	// Number of event loops, the threads that serve connections. Raise it when the process keeps one core busy. "auto" starts
	// one for each available core, at most 8. All loops share each pool's connections.
	EventLoops int `key:"event_loops" default:"1" min:"1" max:"256" reload:"restart" compare:"none"`
	// How the event loops read and write sockets. "auto" takes the first of "io_uring", "aio", "epoll" and "portable" that
	// works. The first two save system calls under load; if you name one that the system forbids, Fencepost warns and uses
	// epoll. Choose "aio" if your security policy rules out io_uring. "portable" is slower and runs on every system.
	// SHOW LOOPS shows which one is in use.
	EventLoop EventLoopKind `key:"event_loop" default:"auto" reload:"restart" compare:"none"`

	// When a server connection returns to its pool: "session" (when the client disconnects), "transaction" (after each
	// transaction) or "statement" (after each statement; transaction blocks are refused). See docs/pool-modes.md.
	PoolMode PoolMode `group:"Pools" key:"pool_mode" default:"transaction" reload:"yes" compare:"behaviour"`
	// Maximum number of server connections in a pool. There is one pool for each pair of database and server user. Raise it if
	// clients wait although the server has spare capacity. See docs/sizing.md.
	DefaultPoolSize int `key:"default_pool_size" default:"20" min:"1" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Number of server connections that a pool keeps open once it has been used. Set it so that the first clients after a quiet
	// period need not wait for server logins.
	MinPoolSize int `key:"min_pool_size" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of client connections. Further clients are refused. Each client and each server connection needs a file
	// descriptor. If the limit on open files (ulimit -n) is too low, Fencepost logs at startup how many clients it can serve.
	MaxClientConn int `key:"max_client_conn" default:"1000" min:"1" max:"1000000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of connections from all pools of one database to one server. It limits a database with many users, each of
	// whom has a pool. 0 is no limit.
	MaxDBConnections int `key:"max_db_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of client connections to one database. It keeps one database's clients from using up max_client_conn. 0 is
	// no limit.
	MaxDBClientConnections int `key:"max_db_client_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of client connections of one user. 0 is no limit.
	MaxUserClientConnections int `key:"max_user_client_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"none"`
	// Reuse the server connection that has been idle longest. This spreads the load if one address leads to several servers. By
	// default Fencepost reuses the most recently used connection, so that surplus ones can time out.
	ServerRoundRobin bool `key:"server_round_robin" default:"false" reload:"yes" compare:"none"`

	// Keep a client's session when its server connection is lost, if that is safe. A read that is proved to have no side effects
	// is replayed on another connection. A write or an open transaction gets an error. With false, a client is always
	// disconnected if its server connection is lost during a request or a transaction. Fencepost follows a new primary with
	// either value. See docs/replay.md.
	FailoverEnabled bool `group:"Lost server connections" key:"failover_enabled" default:"true" reload:"yes" compare:"behaviour"`
	// How long a request that has lost its server connection waits for another one, for example during a failover.
	// query_wait_timeout and query_timeout also apply.
	FailoverMaxReconnect time.Duration `key:"failover_max_reconnect" default:"2m" min:"1ms" max:"8760h" reload:"yes" compare:"none"`
	// Maximum size of a request or transaction that can be replayed. Each server connection keeps a copy of up to this size.
	// Raise it if SHOW FAILOVERS reports the reason too_long.
	FailoverMaxRequest int `key:"failover_max_request" default:"16384" min:"0" max:"1048576" unit:"bytes" reload:"yes" compare:"none"`
	// Functions that you declare safe to run twice, as schema.name. A read that calls one of your own SQL or PL/pgSQL functions,
	// or a volatile function, is replayed only if the function is listed here.
	FailoverReplayFunctions []string `key:"failover_replay_functions" example:"pg_catalog.random,public.price_of" reload:"yes" compare:"behaviour"`
	// Track settings and prepared statements in session mode too, so that a session can continue on another server connection. A
	// change applies to clients that log in afterwards.
	FailoverReplaySessionState bool `key:"failover_replay_session_state" default:"false" reload:"yes" compare:"behaviour"`
	// Replay an open READ COMMITTED transaction on another server connection if it is proved to have only read. The transaction
	// continues if all results are the same as before, and fails with 40001 otherwise. This costs CPU time, because Fencepost
	// hashes every result.
	FailoverReplayTransactions bool `key:"failover_replay_transactions" default:"false" reload:"yes" compare:"behaviour"`
	// When a server connection is lost during a commit, find out whether the transaction committed. The client then gets success
	// or an error that is safe to retry, instead of 08007. This costs one small query for each writing transaction, and an extra
	// round trip for a write outside a transaction. failover_max_reconnect limits the wait for the new primary. See
	// docs/resolve-commits.md.
	ResolveCommits bool `key:"resolve_commits" default:"false" reload:"yes" compare:"behaviour"`

	// How long a client may wait for a server connection before its query fails. It also limits the wait for a new primary, so
	// keep it longer than a failover lasts. A primary that has been read-only for this long can get clients again (see
	// docs/failover.md). "0s" is no limit.
	QueryWaitTimeout time.Duration `group:"Time limits and server connections" key:"query_wait_timeout" default:"2m" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Send a NOTICE to a client that has waited this long for a server connection. "0s" disables the notice.
	QueryWaitNotify time.Duration `key:"query_wait_notify" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Time limit for connecting and logging in to a server.
	ServerConnectTimeout time.Duration `key:"server_connect_timeout" default:"15s" min:"1ms" max:"8760h" reload:"yes" compare:"none"`
	// Maximum delay between failed attempts to connect to a server. The delay starts at 100 ms, grows with each failure, and is
	// reset by a success.
	ServerLoginRetry time.Duration `key:"server_login_retry" default:"15s" min:"100ms" max:"8760h" reload:"yes" compare:"none"`
	// Close a server connection that has been idle this long, unless the pool would shrink below min_pool_size. "0s" is no
	// limit.
	ServerIdleTimeout time.Duration `key:"server_idle_timeout" default:"10m" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Close a server connection of this age as soon as no client is using it. Lower it if server processes accumulate memory.
	// "0s" closes each connection after its first use.
	ServerLifetime time.Duration `key:"server_lifetime" default:"1h" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// SQL that cleans up a server connection after a client in session mode disconnects. "" runs nothing.
	ServerResetQuery string `key:"server_reset_query" default:"DISCARD ALL" reload:"yes" compare:"presence"`
	// Maximum number of prepared statements on each server connection, in transaction and statement mode. The least recently
	// used one is closed to make room. Raise it if the application regularly uses more distinct statements. With 0, a named
	// statement lasts only until its transaction ends.
	MaxPreparedStatements int `key:"max_prepared_statements" default:"200" min:"0" max:"100000" unit:"statements" reload:"yes" compare:"none"`
	// Memory limit for the prepared statements of all clients together. Identical SQL is stored once. Preparing a named statement
	// fails with 54000 if it would exceed the limit. Unnamed statements still run. 0 is no limit.
	MaxPreparedBytes int64 `key:"max_prepared_bytes" default:"268435456" min:"0" max:"1000000000000" unit:"bytes" reload:"yes" compare:"none"`
	// Automatically prepare a SELECT that clients often send as an unnamed statement outside a transaction. This saves the
	// server most of the parsing, and also the planning if there are no parameters. The statement is parsed again every second
	// and after DDL. See docs/fewer-trips.md.
	PrepareUnnamed bool `key:"prepare_unnamed" default:"false" reload:"yes" compare:"none"`
	// In transaction mode, acknowledge a BEGIN at once, and send it to the server with the transaction's first statement.
	// This saves a round trip and occupies the server connection for less time. now() then returns the time of that first
	// statement.
	DeferBegin bool `key:"defer_begin" default:"false" reload:"yes" compare:"none"`
	// When Fencepost checks and resets a server session, so that state from triggers and functions does not reach the next
	// client. It applies in transaction and statement mode. "auto" skips the check when the catalog shows that the statements
	// cannot change the session, and a small query behind the transaction shows that the server has run no newer code.
	// "catalog" leaves out that query, and is safe only if all DDL goes through Fencepost. "always" checks after every
	// transaction. "text" checks only when the client's own SQL changes the session, and never reads the catalog. With "text",
	// state from triggers and functions reaches the next client, as in PgBouncer. See docs/session-state.md.
	SessionIsolation SessionIsolation `key:"session_isolation" default:"auto" reload:"yes" compare:"behaviour"`
	// How often Fencepost checks a database's catalog for changes that nothing else has shown, such as new defaults of a role.
	// It lengthens the interval if the checks would use more than 1% of a server core. SHOW CATALOG has the actual interval.
	CatalogInterval time.Duration `key:"catalog_interval" default:"10s" min:"100ms" max:"1h" reload:"yes" compare:"none"`
	// Memory limit for the cached catalogs of all databases together. A database whose catalog does not fit still works, but its
	// sessions are checked and reset after every transaction. 0 is no limit.
	MaxCatalogBytes int64 `key:"max_catalog_bytes" default:"67108864" min:"0" max:"1000000000000" unit:"bytes" reload:"yes" compare:"none"`
	// How long a client keeps its server connection after a call of nextval(), in case it calls lastval() or currval() next. It
	// applies in transaction and statement mode. An INSERT that fills a serial column calls nextval() too. Suppose that clients
	// insert into a table, and never call lastval() or currval() afterwards. If the connections that they keep delay other
	// clients, Fencepost stops waiting after writes to that table. "0s" disables the wait.
	LastvalWait time.Duration `key:"lastval_wait" default:"200ms" min:"0s" max:"10s" reload:"yes" compare:"none"`
	// Where reads run in transaction and statement mode. "primary" runs everything on the primary. "fresh" uses a standby that
	// has every commit acknowledged before the read arrived. "lagging" uses any standby within max_lag_time and max_lag_bytes, so
	// a read may miss recent commits. A client can override this setting with SET or the startup option -c fencepost.reads=…. A separate
	// setting, target in [databases.NAME], chooses which servers a client uses. The setting reads applies only to clients with
	// the default target, "read-write". For example, a client with the target "standby" uses a standby even with reads =
	// "primary". See docs/reads.md.
	Reads ReadRoutingMode `key:"reads" default:"primary" reload:"yes" compare:"behaviour"`
	// With reads = "fresh", how long a read waits for a standby to catch up before it runs on the primary. A higher value moves
	// more reads to standbys, but can delay them longer.
	ReadsWait time.Duration `key:"reads_wait" default:"20ms" min:"1ms" max:"1m" reload:"yes" compare:"none"`
	// Disconnect a client that has not logged in within this time. "0s" is no limit.
	ClientLoginTimeout time.Duration `key:"client_login_timeout" default:"1m" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Cancel a request that lasts longer than this, including its wait for a server connection. The client gets error 57014. It
	// is disconnected instead if the server does not act on the cancel within 5 seconds, or if the request may have committed
	// (08007). This timeout and the next three are accurate to 250 ms. "0s" is no limit.
	QueryTimeout time.Duration `key:"query_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Disconnect a client that is idle in a transaction for this long, and roll the transaction back. Set it so that forgotten
	// transactions cannot fill the pool. "0s" is no limit.
	IdleTransactionTimeout time.Duration `key:"idle_transaction_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Disconnect a client whose transaction lasts longer than this. "0s" is no limit.
	TransactionTimeout time.Duration `key:"transaction_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Disconnect a client that has been idle this long. It does not apply while the client has a server connection, as in
	// session mode. "0s" is no limit.
	ClientIdleTimeout time.Duration `key:"client_idle_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Cancel a client's running statement when the client disconnects, which frees the server connection sooner. Requests sent
	// before an orderly Terminate message still finish. On a server with synchronous standbys, a request that may commit a write
	// is not cancelled. A statement that commits in steps, such as CREATE INDEX CONCURRENTLY, finishes on any server.
	CancelOnDisconnect bool `key:"cancel_on_disconnect" default:"true" reload:"yes" compare:"none"`
	// How long to wait for PostgreSQL to acknowledge a cancel request. After that the server connection is closed, so that a
	// late cancel cannot hit another client's query.
	CancelAckTimeout time.Duration `key:"cancel_ack_timeout" default:"5s" min:"1ms" max:"8760h" reload:"yes" compare:"none"`

	// Startup parameters to ignore. Fencepost normally sets a client's startup parameters on each server connection that the
	// client uses. List a parameter here if the server rejects it. If the list contains "options", Fencepost ignores everything
	// inside the options parameter, except tracked parameters (see track_extra_parameters). To ignore a tracked parameter, list
	// it exactly as the client spells it: libpq sends timezone, and JDBC sends TimeZone. That works only with a pgbouncer.ini or
	// like_pgbouncer.
	IgnoreStartupParameters []string `group:"Startup parameters" key:"ignore_startup_parameters" default:"" reload:"yes" compare:"behaviour"`
	// Additional parameters whose changes are reported to clients in ParameterStatus messages, if the server reports them.
	// client_encoding, DateStyle, TimeZone, standard_conforming_strings and application_name are always tracked.
	TrackExtraParameters []string `key:"track_extra_parameters" default:"IntervalStyle" reload:"restart" compare:"none"`

	// How clients authenticate. "scram-sha-256" and "md5" work as in PostgreSQL. "password" or "plain" asks for the password in
	// clear text. "trust" admits any user, even one who is not listed in [users] or auth_file. "any" also ignores the user name,
	// so each database must set user. "cert" requires a certificate signed by a CA in client_tls_ca_file. The certificate's
	// common name must be the name of a listed user. "ldap" uses auth_ldap_options. "pam" uses the PAM service pgbouncer, and
	// needs a build with PAM. "hba" chooses the method by the rules in auth_hba_file. See docs/logins.md.
	AuthType AuthType `group:"Access, console and metrics" key:"auth_type" default:"scram-sha-256" reload:"yes" compare:"behaviour"`
	// File of additional users, in the format of PgBouncer's userlist.txt: "name" "secret" on each line. During a password
	// change, add the old secret as a third field. Fencepost reloads this file, auth_hba_file and auth_ident_file when they
	// change, unless they contain an error. Paths are relative to the settings file.
	AuthFile string `key:"auth_file" default:"" reload:"yes" compare:"none"`
	// Accept a third field in plain text in auth_file as the user's old password. It is off when Fencepost runs a pgbouncer.ini,
	// because PgBouncer ignores that field, so it may be a remark. An md5 hash or a SCRAM verifier there is always accepted.
	AuthFileOldPasswords bool `key:"auth_file_old_passwords" default:"true" reload:"yes" compare:"none"`
	// File in the format of pg_hba.conf that says who may log in, from where and by which method. It is used with auth_type
	// "hba".
	AuthHBAFile string `key:"auth_hba_file" default:"" reload:"yes" compare:"none"`
	// File of user name maps in the format of pg_ident.conf, for rules with map=.
	AuthIdentFile string `key:"auth_ident_file" default:"" reload:"yes" compare:"none"`
	// LDAP server and search options for auth_type "ldap", written as in pg_hba.conf.
	AuthLDAPOptions string `key:"auth_ldap_options" default:"" reload:"yes" compare:"none"`
	// PostgreSQL user that runs auth_query to look up unlisted users. Set it to avoid copying every password into Fencepost. Its
	// own password is read from [users]. "" disables lookups.
	AuthUser string `key:"auth_user" default:"" reload:"yes" compare:"behaviour"`
	// Query that looks up the user named in $1. It must return one row with the name and the secret, as in pg_authid, or no row.
	// Change it to call a SECURITY DEFINER function if auth_user may not read pg_authid. Name the schema of every function, table,
	// type and operator, or the owner of a database can change the result. See docs/logins.md.
	AuthQuery string `key:"auth_query" default:"SELECT rolname, CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ELSE rolpassword END FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1 AND rolcanlogin" reload:"yes" compare:"none"`
	// Database (a [databases.NAME] section) in which auth_query runs. With "", it runs in the database that the client connects
	// to.
	AuthDBName string `key:"auth_dbname" default:"" reload:"yes" compare:"behaviour"`
	// SCRAM iteration count for users whose password is listed in plain text. A verifier contains its own count. With auth_query,
	// set this to the server's value, so that clients cannot tell which users exist. SCRAM sends the count to the client before
	// authentication. For an unknown user, Fencepost sends the count of a real user, or this setting if it has not looked up any
	// user yet. A count that differs from the server's would reveal that the user does not exist.
	SCRAMIterations int `key:"scram_iterations" default:"4096" min:"1" max:"10000000" unit:"iterations" reload:"yes" compare:"none"`
	// Users who may use every command of the console (databases fencepost and pgbouncer).
	AdminUsers []string `key:"admin_users" default:"" reload:"yes" compare:"none"`
	// Users who may use the console's SHOW commands. Like admin_users, they can also log in to the status page.
	StatsUsers []string `key:"stats_users" default:"" reload:"yes" compare:"none"`
	// Address (host:port) of the HTTP server for the status page, metrics and health checks. If TLS is enabled for clients, it
	// also accepts HTTPS, with the same certificate. "" disables the server.
	AdminHTTP string `key:"admin_http" default:"127.0.0.1:6433" reload:"restart" compare:"none"`
	// Period over which SHOW STATS computes its averages.
	StatsPeriod time.Duration `key:"stats_period" default:"1m" min:"1s" max:"8760h" reload:"yes" compare:"none"`

	// Password for admin_http, accepted with any user name. /healthz, /readyz and the webhook for cluster managers
	// (docs/managers.md) do not ask for it. If neither this nor admin_http_cert is set, the users in admin_users and stats_users
	// log in with their own passwords. /metrics then needs no login, and on a loopback address neither does a status page without
	// statements, client addresses and errors.
	AdminHTTPPassword Secret `group:"Monitoring" key:"admin_http_password" example:"file:/etc/fencepost/http" reload:"yes" compare:"none"`
	// Require a client certificate on admin_http. It must be signed by a CA in client_tls_ca_file, and its common name must be
	// in admin_users or stats_users. If admin_http_password is also set, either one is enough.
	AdminHTTPCert bool `key:"admin_http_cert" default:"false" reload:"yes" compare:"none"`
	// Maximum number of pools that get their own metrics and charts, which limits the number of time series. /metrics reports
	// the remaining pools as one sum. 0 is no limit.
	MetricsMaxPools int `key:"metrics_max_pools" default:"200" min:"0" max:"1000000" unit:"pools" reload:"yes" compare:"none"`
	// Collect statement statistics for SHOW QUERIES, the status page and the metrics. Statements that differ only in constants
	// and comments are counted together. SHOW HOLDERS works without it.
	TrackQueries bool `key:"track_queries" default:"true" reload:"yes" compare:"none"`
	// URL to send OpenTelemetry traces to (OTLP over HTTP), such as "http://localhost:4318/v1/traces". "" disables tracing.
	TraceEndpoint string `key:"trace_endpoint" default:"" reload:"restart" compare:"none"`
	// Record a trace span for a request that waits at least this long for a server connection.
	TraceWait time.Duration `key:"trace_wait" default:"100ms" min:"1ms" max:"1h" reload:"restart" compare:"none"`

	// How Fencepost shuts down on SIGTERM. "drain" disconnects each client between transactions (57P01), after drain_linger.
	// "wait_for_clients" waits until the clients disconnect. Both refuse new clients after drain_grace; drain_timeout has
	// the exception. A second SIGTERM stops the process at once.
	Sigterm SigtermAction `group:"Shutdown" key:"sigterm" default:"drain" reload:"yes" compare:"none"`
	// How long Fencepost keeps accepting and serving clients after a shutdown request, while /readyz already returns 503. Set it
	// to the time that your load balancer needs to notice. A second shutdown request cuts it short. A member with a
	// drain_timeout stays ready while no other member is.
	DrainGrace time.Duration `key:"drain_grace" default:"0s" min:"0s" max:"1h" reload:"yes" compare:"none"`
	// How long Fencepost keeps serving its connected clients after drain_grace, while it refuses new ones (57P03). Meanwhile it
	// ends a session only in answer to a pool's connection check, so that pools move to other members without a failed request.
	// The wait ends early when all clients have left, or if there is neither a successor nor another member that is ready.
	DrainLinger time.Duration `key:"drain_linger" default:"0s" min:"0s" max:"24h" reload:"yes" compare:"none"`
	// Close the TCP port after drain_grace, instead of refusing logins with 57P03. Every driver then tries its next address, also
	// within one DNS name, and TCP health checks fail. Cancel requests that are sent to the closed port are lost.
	DrainClosePort bool `key:"drain_close_port" default:"false" reload:"yes" compare:"none"`
	// How long a graceful shutdown waits for open transactions, advisory locks and held cursors, after drain_linger. If no other
	// process is ready, Fencepost serves all clients meanwhile, new ones too, except in the last second. With "0s" it refuses
	// new clients, waits for transactions until they end or a second signal comes, and does not wait for locks or cursors.
	DrainTimeout time.Duration `key:"drain_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"none"`

	// Lowest level that is logged: "debug", "info", "warn" or "error". "debug" writes three lines for every transaction.
	LogLevel LogLevel `group:"Logging" key:"log_level" default:"info" reload:"yes" compare:"none"`
	// File to append the log to. SIGHUP reopens it, for log rotation. With "", Fencepost logs to standard error.
	Logfile string `key:"logfile" default:"" reload:"restart" compare:"none"`
	// Format of the log: "json" (one object per line), "console" (for people) or "pgbouncer" (for tools that read PgBouncer's
	// log). "auto" uses "console" on a terminal and "json" otherwise.
	LogFormat LogFormat `key:"log_format" default:"auto" reload:"restart" compare:"none"`
	// Log each client's successful login.
	LogConnections bool `key:"log_connections" default:"true" reload:"yes" compare:"none"`
	// Log when a client disconnects, with the reason.
	LogDisconnections bool `key:"log_disconnections" default:"true" reload:"yes" compare:"none"`
	// Log the errors Fencepost itself sends to clients.
	LogPoolerErrors bool `key:"log_pooler_errors" default:"true" reload:"yes" compare:"none"`

	// Send TCP keepalive probes on idle client and server connections, to detect dead peers. With the defaults, a dead peer is
	// detected in 90 s, and an idle connection survives a network outage of 45 s. Changes to the settings in this group apply
	// only to new connections.
	TCPKeepalive bool `group:"TCP" key:"tcp_keepalive" default:"true" reload:"yes" compare:"none"`
	// Idle time before the first keepalive probe, in whole seconds. Lower it if a firewall drops idle connections. "0s" uses the
	// system default for clients, and 15 s for servers.
	TCPKeepIdle time.Duration `key:"tcp_keepidle" default:"30s" min:"0s" max:"9h" reload:"yes" compare:"none"`
	// Time between keepalive probes, in whole seconds. "0s" uses the system default for clients, and 15 s for servers.
	TCPKeepIntvl time.Duration `key:"tcp_keepintvl" default:"10s" min:"0s" max:"9h" reload:"yes" compare:"none"`
	// Number of unanswered keepalive probes after which a connection is closed. 0 uses the system default for clients, and 9 for servers.
	TCPKeepCnt int `key:"tcp_keepcnt" default:"6" min:"0" max:"127" unit:"probes" reload:"yes" compare:"none"`
	// How long sent data may remain unacknowledged before the connection is closed, in whole milliseconds (Linux). Set it to
	// detect a broken network sooner. "0s" uses the system default.
	TCPUserTimeout time.Duration `key:"tcp_user_timeout" default:"0s" min:"0s" max:"24h" reload:"yes" compare:"none"`

	// Whether clients use TLS: "disable" (never), "allow" or "prefer" (if the client asks), or "require" (always). "verify-ca"
	// and "verify-full" also require a client certificate signed by a CA in client_tls_ca_file. The Unix socket never uses TLS.
	// If it is not set, the other client_tls settings are ignored: Fencepost then offers TLS with a self-signed certificate if it
	// listens beyond loopback, except with like_pgbouncer. See docs/tls.md.
	ClientTLSMode SSLMode `group:"TLS with clients" key:"client_tls_sslmode" example:"disable" reload:"yes" compare:"behaviour"`
	// PEM file with the private key for client_tls_cert_file. Fencepost reloads all TLS files when they change. Paths are
	// relative to the settings file.
	ClientTLSKeyFile string `key:"client_tls_key_file" default:"" reload:"yes" compare:"none"`
	// PEM file with the certificate that Fencepost presents to clients, followed by any intermediate certificates.
	ClientTLSCertFile string `key:"client_tls_cert_file" default:"" reload:"yes" compare:"none"`
	// PEM files with certificates for additional host names. A client gets the first one that matches the name it requests
	// (SNI), or else client_tls_cert_file. Put each key in the same file, or in a file of the same name with the extension .key.
	ClientTLSMoreCerts []string `key:"client_tls_more_certs" default:"" reload:"yes" compare:"none"`
	// PEM file with the CAs that sign client certificates. A client certificate is optional unless client_tls_sslmode or the
	// authentication method requires one.
	ClientTLSCAFile string `key:"client_tls_ca_file" default:"" reload:"yes" compare:"none"`
	// PEM file with a certificate revocation list (CRL) for each CA in client_tls_ca_file. If it is set, a certificate is also
	// refused when its CA's list is missing or has expired.
	ClientTLSCRLFile string `key:"client_tls_crl_file" default:"" reload:"yes" compare:"none"`
	// TLS versions that clients may use: "secure" (the same as "tlsv1.2,tlsv1.3"), "all", or a list separated by commas.
	ClientTLSProtocols string `key:"client_tls_protocols" default:"secure" reload:"yes" compare:"none"`
	// Ciphers for TLS 1.2 and older, as OpenSSL names separated by colons. "default" uses the defaults of Go's TLS library. The
	// ciphers of TLS 1.3 cannot be configured.
	ClientTLSCiphers string `key:"client_tls_ciphers" default:"default" reload:"yes" compare:"none"`
	// Curve for the key exchange: "auto", "X25519", "prime256v1", "secp384r1" or "secp521r1".
	ClientTLSCurve string `key:"client_tls_ecdhcurve" default:"auto" reload:"yes" compare:"none"`

	// Whether connections to servers use TLS: "disable" (never), "allow" (if the server refuses plain text), "prefer" (if the
	// server supports it) or "require" (always). "verify-ca" also checks the certificate against server_tls_ca_file, and
	// "verify-full" checks the host name too. With a CA file, "require" means "verify-ca", except with like_pgbouncer. It also
	// applies to monitors and cancel requests. A change replaces the existing connections.
	ServerTLSMode SSLMode `group:"TLS with servers" key:"server_tls_sslmode" default:"prefer" reload:"yes" compare:"behaviour"`
	// PEM file with the CAs that sign the servers' certificates. It must have the root CA. It may also be a directory that "openssl
	// rehash" has prepared, or a list of absolute paths with colons between them. The same holds for server_tls_crl_file.
	ServerTLSCAFile string `key:"server_tls_ca_file" default:"" reload:"yes" compare:"none"`
	// Like client_tls_crl_file, for the servers' certificates. It is used whenever they are verified.
	ServerTLSCRLFile string `key:"server_tls_crl_file" default:"" reload:"yes" compare:"none"`
	// PEM file with the private key for server_tls_cert_file.
	ServerTLSKeyFile string `key:"server_tls_key_file" default:"" reload:"yes" compare:"none"`
	// PEM file with the client certificate that Fencepost presents to servers that ask for one.
	ServerTLSCertFile string `key:"server_tls_cert_file" default:"" reload:"yes" compare:"none"`
	// Whether SCRAM logins to servers use TLS channel binding: "prefer" (if the server supports it), "require" (refuse any other
	// login) or "disable". Disable it if a proxy in front of the server terminates TLS.
	ServerChannelBinding ChannelBinding `key:"server_channel_binding" default:"prefer" reload:"yes" compare:"none"`
	// Like client_tls_protocols, for connections to servers.
	ServerTLSProtocols string `key:"server_tls_protocols" default:"secure" reload:"yes" compare:"none"`
	// Like client_tls_ciphers, for connections to servers.
	ServerTLSCiphers string `key:"server_tls_ciphers" default:"default" reload:"yes" compare:"none"`

	// Number of extra server connections for quick transactions, while slow ones fill a pool. Above 0, quick transactions may also
	// overtake in its queue (docs/holders.md). With 0, clients are served in order of arrival. Session mode ignores it.
	// Limits such as max_server_connections keep this many places for quick transactions, up to a fifth.
	QuickPoolSize int `group:"Reserves and further limits" key:"quick_pool_size" default:"0" min:"0" max:"1000" unit:"connections" reload:"yes" compare:"none"`
	// Number of extra server connections that a full pool may open once a client has waited for reserve_pool_timeout. Use it to
	// absorb bursts.
	ReservePoolSize int `key:"reserve_pool_size" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// How long a client must wait before its pool uses the reserve. "0s" disables the reserve.
	ReservePoolTimeout time.Duration `key:"reserve_pool_timeout" default:"5s" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Maximum number of connections of one server user to one server, across all databases. Use it to stay below a role's
	// CONNECTION LIMIT. 0 is no limit.
	MaxUserConnections int `key:"max_user_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of connections from all pools to one server. Use it to stay below max_connections, with room for the
	// connections outside the pools (docs/sizing.md). 0 is no limit.
	MaxServerConnections int `key:"max_server_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum size of a protocol message from a client. A client that sends a larger one is disconnected. 0 is no limit.
	MaxPacketSize int `key:"max_packet_size" default:"2147483647" min:"0" max:"2147483647" unit:"bytes" reload:"yes" compare:"none"`
	// Remove a pool of [databases."*"], and its statistics, when it has had no client for this long and has no server
	// connection. "0s" keeps such pools.
	AutodbIdleTimeout time.Duration `key:"autodb_idle_timeout" default:"1h" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Like autodb_idle_timeout, for every pool without a min_pool_size. Set it if there are many short-lived users. "0s" keeps
	// the pools.
	PoolIdleTimeout time.Duration `key:"pool_idle_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"none"`

	// Query that tests a server connection before reuse, if it has been idle for server_check_delay. "<empty>" sends an empty
	// query. With "", server_check_idle decides whether there is a test.
	ServerCheckQuery string `group:"Server connection checks" key:"server_check_query" default:"" reload:"yes" compare:"none"`
	// Test an idle server connection with an empty query if server_check_query is "". A connection that a NAT or a firewall has
	// forgotten is then replaced before a client's request is sent on it. In a file that sets server_check_query = "" and omits
	// this setting, it is false.
	ServerCheckIdle bool `key:"server_check_idle" default:"true" reload:"yes" compare:"none"`
	// How long a server connection may be idle before it is tested. The test costs one round trip. Keep the delay below the idle
	// timeout of any NAT or firewall on the way to the server. "0s" tests a connection before every use.
	ServerCheckDelay time.Duration `key:"server_check_delay" default:"30s" min:"0s" max:"8760h" reload:"yes" compare:"none"`
	// Also run server_reset_query after each transaction in transaction and statement mode. Clients still keep their settings,
	// because Fencepost restores them.
	ServerResetQueryAlways bool `key:"server_reset_query_always" default:"false" reload:"yes" compare:"none"`
	// In session mode, disconnect a client between transactions once RECONNECT, a reload or a DNS change has made its server
	// connection obsolete. With false, the client keeps that connection until it disconnects.
	ServerFastClose bool `key:"server_fast_close" default:"false" reload:"yes" compare:"none"`
	// How often Fencepost checks DNS for changed server addresses. It replaces open connections to an address that is gone from
	// DNS. Each new connection resolves the host name itself, and uses the last answer if DNS is slow or fails. If DNS says that
	// the name does not exist, that answer is used only until it is this old. The setting applies only to hosts that Fencepost
	// does not monitor (those with role = "any" in hosts). A value below "1s" means a check once a second.
	DNSMaxTTL time.Duration `key:"dns_max_ttl" default:"15s" min:"0s" max:"8760h" reload:"yes" compare:"none"`

	// Imitate PgBouncer's error codes, messages and console output, for clients and scripts that depend on them. It is on when
	// Fencepost runs a pgbouncer.ini. See docs/compatibility.md.
	LikePgBouncer bool `group:"PgBouncer compatibility" key:"like_pgbouncer" default:"false" reload:"yes" compare:"none"`
	// With trust authentication, admit only users that are listed or that auth_query finds. It is on when Fencepost runs a
	// pgbouncer.ini.
	TrustListedOnly bool `key:"trust_listed_only" default:"false" reload:"yes" compare:"none"`
	// Append the client's address and port to its application_name at login, so that pg_stat_activity shows where a query came
	// from.
	ApplicationNameAddHost bool `key:"application_name_add_host" default:"false" reload:"yes" compare:"none"`
	// Disconnect a client that uses the simple query protocol. That protocol allows several statements in one query, which some
	// SQL injection attacks rely on.
	DisablePQExec bool `key:"disable_pqexec" default:"false" reload:"yes" compare:"none"`
	// Text of a NOTICE that each client receives after logging in. "" sends none.
	LoginNotifyMessage string `key:"login_notify_message" default:"" reload:"yes" compare:"none"`
	// Wait for a log line to be written before continuing. Set it if a script, such as a test, searches the log for an error
	// immediately after a query has failed with it. Each wait lasts at most 50 ms. In total, an event loop spends at most 1% of
	// its time waiting for the log. This setting is on when Fencepost runs a pgbouncer.ini.
	LogWait bool `key:"log_wait" default:"false" reload:"restart" compare:"none"`
	// Log the averages of SHOW TOTALS every stats_period.
	LogStats bool `key:"log_stats" default:"false" reload:"yes" compare:"none"`
	// Send the log to the local syslog as well.
	Syslog bool `key:"syslog" default:"false" reload:"restart" compare:"none"`
	// Name of the program in syslog.
	SyslogIdent string `key:"syslog_ident" default:"fencepost" reload:"restart" compare:"none"`
	// Facility in syslog: auth, authpriv, daemon, user or local0 to local7.
	SyslogFacility Facility `key:"syslog_facility" default:"daemon" reload:"restart" compare:"none"`
	// Group of the Unix socket, a name or a number. "" is the group of the process.
	UnixSocketGroup string `key:"unix_socket_group" default:"" reload:"restart" compare:"none"`
	// Accept a TCP connection only once the client has sent data (Linux).
	TCPDeferAccept bool `key:"tcp_defer_accept" default:"false" reload:"restart" compare:"none"`
	// Size of the kernel's send and receive buffers for each TCP connection (Linux). 0 lets the kernel choose.
	TCPSocketBuffer int `key:"tcp_socket_buffer" default:"0" min:"0" max:"1073741824" unit:"bytes" reload:"restart" compare:"none"`
}
