package config

import (
	"io/fs"
	"time"
)

// Fencepost is the section [fencepost]: the process, its pools and its defaults for databases and users.
type Fencepost struct {
	// Addresses to accept TCP connections on, separated by commas. "*" is every address, "" none (the Unix socket only).
	ListenAddr string `group:"Listening and process" key:"listen_addr" default:"127.0.0.1" reload:"restart"`
	// Port of the TCP listeners; also part of the Unix socket's name.
	ListenPort int `key:"listen_port" default:"6432" min:"1" max:"65535" reload:"restart"`
	// Connections the kernel keeps for a listener until they are accepted; the kernel caps it at net.core.somaxconn.
	ListenBacklog int `key:"listen_backlog" default:"4096" min:"1" max:"65535" unit:"connections" reload:"restart"`
	// Addresses or networks of load balancers, such as "10.0.1.0/28". Their connections must begin with a PROXY header, version 1
	// or 2, whose address is then the client's. Whoever connects from there can claim any address. A header from elsewhere is refused.
	// On admin_http the header is optional, and its address is not used.
	ProxyProtocolNetworks []string `key:"proxy_protocol_networks" default:"" reload:"yes"`
	// Directory of the Unix socket .s.PGSQL.<listen_port>. "" is none; a name that starts with @ is in Linux's abstract
	// namespace.
	UnixSocketDir string `key:"unix_socket_dir" default:"/tmp" reload:"restart"`
	// Permissions of the Unix socket, in octal. Not used in the abstract namespace.
	UnixSocketMode fs.FileMode `key:"unix_socket_mode" default:"0777" max:"0777" reload:"restart"`
	// Let several processes listen on the same port, so that a new one can take over while the old one drains. Covers
	// admin_http too.
	SoReuseport bool `key:"so_reuseport" default:"false" reload:"restart"`
	// File to write the process id to. "" is none.
	Pidfile string `key:"pidfile" default:"" reload:"restart"`
	// User to run as, if the program is started as root. "" keeps the user that starts it.
	User string `key:"user" default:"" reload:"restart"`
	// Number of this process in its fleet, written into the cancel keys it issues so that other members can pass a cancel
	// on. 0 is none.
	PeerID int `key:"peer_id" default:"0" min:"0" max:"16383" reload:"restart"`
	// Event loops, one thread each. "auto" is one for each core that the process may use, at most 8. The loops share each
	// pool's connections. Raise it when the process keeps one core busy.
	EventLoops int `key:"event_loops" default:"1" min:"1" max:"256" reload:"restart"`
	// How the event loops read and write sockets. "auto" uses io_uring where the system allows it, epoll on other Linux
	// systems, and "portable" elsewhere. "io_uring" needs the least CPU under load; if the kernel or a seccomp profile
	// forbids it, Fencepost warns and uses epoll. Choose "epoll" if your security policy rules out io_uring. "portable" is
	// slower and runs on every system. SHOW LOOPS shows which one is in use.
	EventLoop EventLoopKind `key:"event_loop" default:"auto" reload:"restart"`

	// When a server connection goes back to its pool: session (when the client leaves), transaction (at the end of each
	// transaction) or statement (after each statement; transaction blocks are refused).
	PoolMode PoolMode `group:"Pools" key:"pool_mode" default:"transaction" reload:"yes"`
	// Most server connections of a pool. A pool is one database and one server user.
	DefaultPoolSize int `key:"default_pool_size" default:"20" min:"1" max:"100000" unit:"connections" reload:"yes"`
	// Server connections to keep open in each pool that has been used, even while idle.
	MinPoolSize int `key:"min_pool_size" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Most clients connected at the same time; more are refused. Each takes a file descriptor, as does each server
	// connection: where the limit of open files (ulimit -n) is too low for both, the log says so at the start and how many
	// clients are served.
	MaxClientConn int `key:"max_client_conn" default:"1000" min:"1" max:"1000000" unit:"connections" reload:"yes"`
	// Most server connections of all pools of one database together. 0 is no limit.
	MaxDBConnections int `key:"max_db_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Most clients of one database at the same time; more are refused. 0 is no limit.
	MaxDBClientConnections int `key:"max_db_client_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes"`
	// Most clients that are logged in as one user at the same time; more are refused. 0 is no limit.
	MaxUserClientConnections int `key:"max_user_client_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes"`
	// Take the idle server connection that has waited longest, which spreads the load, instead of the one used last, which
	// lets unneeded ones time out.
	ServerRoundRobin bool `key:"server_round_robin" default:"false" reload:"yes"`

	// Hide the loss of a server connection where that is provably right: a proved read runs once more on another one, and a session
	// outlives a failed write or transaction. With false every client that loses its server connection loses its session.
	FailoverEnabled bool `group:"Lost server connections" key:"failover_enabled" default:"true" reload:"yes"`
	// Longest wait of a replay for another server connection. query_wait_timeout and query_timeout hold as well.
	FailoverMaxReconnect time.Duration `key:"failover_max_reconnect" default:"10s" min:"1ms" max:"8760h" reload:"yes"`
	// Longest request, or transaction, that is kept for a replay. Each server connection keeps one.
	FailoverMaxRequest int `key:"failover_max_request" default:"16384" min:"0" max:"1048576" unit:"bytes" reload:"yes"`
	// Functions that a replayed read may call although nothing proves them free of effects, as schema.name. They may run twice.
	FailoverReplayFunctions []string `key:"failover_replay_functions" example:"pg_catalog.random,public.price_of" reload:"yes"`
	// Follow settings and prepared statements in session mode as in transaction mode, so that a session can move to another server
	// connection. It holds for clients that log in afterwards.
	FailoverReplaySessionState bool `key:"failover_replay_session_state" default:"false" reload:"yes"`
	// Repeat a READ COMMITTED transaction of proved reads on another server connection. It goes on if all results are the same, and
	// fails with 40001 otherwise. Fencepost then computes a hash of every answer.
	FailoverReplayTransactions bool `key:"failover_replay_transactions" default:"false" reload:"yes"`
	// When a server connection is lost during a commit, find out whether the transaction has committed. The client then gets its success
	// or an error that is safe to repeat, instead of 08007. This costs one small query for each writing transaction, and one more round
	// trip for a write outside a transaction. The wait for the new primary is failover_max_reconnect.
	ResolveCommits bool `key:"resolve_commits" default:"false" reload:"yes"`

	// Longest wait of a client for a server connection; then its query is refused. "0s" is no limit.
	QueryWaitTimeout time.Duration `group:"Time limits and server connections" key:"query_wait_timeout" default:"2m" min:"0s" max:"8760h" reload:"yes"`
	// Tell a client that has waited this long for a server connection, by a notice. "0s" is never.
	QueryWaitNotify time.Duration `key:"query_wait_notify" default:"0s" min:"0s" max:"8760h" reload:"yes"`
	// Longest time to connect and log in to a server.
	ServerConnectTimeout time.Duration `key:"server_connect_timeout" default:"15s" min:"1ms" max:"8760h" reload:"yes"`
	// Upper bound of the pause between attempts to connect to a server that failed. The pause starts at 100 ms and grows
	// while the attempts fail; an attempt that succeeds ends it.
	ServerLoginRetry time.Duration `key:"server_login_retry" default:"15s" min:"100ms" max:"8760h" reload:"yes"`
	// Close a server connection that was idle for this long, down to min_pool_size. "0s" is never.
	ServerIdleTimeout time.Duration `key:"server_idle_timeout" default:"10m" min:"0s" max:"8760h" reload:"yes"`
	// Close a server connection this long after it was opened, as soon as no client holds it. "0s" closes it after its
	// first use.
	ServerLifetime time.Duration `key:"server_lifetime" default:"1h" min:"0s" max:"8760h" reload:"yes"`
	// Sent to a server connection when a client in session mode leaves, before the next one gets it. "" sends nothing.
	ServerResetQuery string `key:"server_reset_query" default:"DISCARD ALL" reload:"yes"`
	// Prepared statements that a server connection keeps for clients in transaction and statement mode, by text: the one used
	// longest ago goes first. 0 keeps none: a client's named statement lasts until its transaction ends.
	MaxPreparedStatements int `key:"max_prepared_statements" default:"200" min:"0" max:"100000" unit:"statements" reload:"yes"`
	// Memory for the prepared statements of all clients together: names, and each text once. A Parse beyond it gets 54000. 0 is no limit.
	MaxPreparedBytes int64 `key:"max_prepared_bytes" default:"268435456" min:"0" max:"1000000000000" unit:"bytes" reload:"yes"`
	// Run a SELECT that comes again and again as the unnamed statement, outside a block, as a prepared statement that clients share. It is
	// parsed anew every second and after DDL. The server saves most of the parsing, and the planning of a statement without parameters.
	PrepareUnnamed bool `key:"prepare_unnamed" default:"false" reload:"yes"`
	// In transaction mode, answer a BEGIN without modes at once and send it with the block's first statement. That saves a round trip, and
	// holds the server connection for less time. now() is the time of that statement.
	DeferBegin bool `key:"defer_begin" default:"false" reload:"yes"`
	// How state that triggers, functions and other code in the database leave in a session is kept from the next client, in transaction and
	// statement mode. auto: the session is checked and reset unless the database's catalog shows that the statements can leave nothing.
	// always: after every transaction. text: only where the client's own text changes the session. The catalog is then never read, and what
	// triggers and functions leave reaches the next client, as with PgBouncer.
	SessionIsolation SessionIsolation `key:"session_isolation" default:"auto" reload:"yes"`
	// How long DDL that has not passed this process may stay unnoticed. It is stretched where reading a database's catalog would take
	// more than 1 % of a server's core; SHOW CATALOG has the value in force.
	CatalogInterval time.Duration `key:"catalog_interval" default:"10s" min:"100ms" max:"1h" reload:"yes"`
	// Memory for the catalogs of all databases together. A database whose catalog does not fit is served without it, and its sessions are
	// checked and reset after every transaction. 0 is no limit.
	MaxCatalogBytes int64 `key:"max_catalog_bytes" default:"67108864" min:"0" max:"1000000000000" unit:"bytes" reload:"yes"`
	// How long a client in transaction or statement mode keeps its server connection after it has drawn from a sequence, in case its next
	// statement calls lastval or currval. That stops for tables where nobody does. "0s": never.
	LastvalWait time.Duration `key:"lastval_wait" default:"200ms" min:"0s" max:"10s" reload:"yes"`
	// Where the reads of clients with the target read-write run, in transaction and statement mode. primary: there, like everything else. fresh: on a
	// standby that has every commit which was acknowledged before the read arrived. lagging: on any standby within max_lag_time and
	// max_lag_bytes, which may lack commits. A client chooses for itself by the startup option -c fencepost.reads=….
	Reads Reads `key:"reads" default:"primary" reload:"yes"`
	// How long a fresh read waits for a standby to catch up. Then the primary serves it.
	ReadsWait time.Duration `key:"reads_wait" default:"20ms" min:"1ms" max:"1m" reload:"yes"`
	// Longest time for a client to log in. "0s" is no limit.
	ClientLoginTimeout time.Duration `key:"client_login_timeout" default:"1m" min:"0s" max:"8760h" reload:"yes"`
	// Longest time from a client's request to its answer, the wait for a server connection included. Then what runs is cancelled, and
	// the client gets the server's error (57014); a server that does not take the cancel for 5 seconds costs the client its session, and so
	// does a request that may have committed (08007). This and the following three are kept to within a quarter of a second. "0s" is no limit.
	QueryTimeout time.Duration `key:"query_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`
	// Longest time a client may send nothing inside a transaction. Then its session ends and the transaction is rolled back. "0s" is no limit.
	IdleTransactionTimeout time.Duration `key:"idle_transaction_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`
	// Longest time of a transaction. Then the client's session ends. "0s" is no limit.
	TransactionTimeout time.Duration `key:"transaction_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`
	// Longest time a client may ask for nothing. Then its session ends. A client that holds a server connection, as in session mode, may
	// be idle for longer. "0s" is no limit.
	ClientIdleTimeout time.Duration `key:"client_idle_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`
	// Cancel what a client is running when it disconnects, instead of letting it run to its end. What it sent before a Terminate is carried
	// out. On a server with synchronous standbys, a request that may commit a write is not cancelled.
	CancelOnDisconnect bool `key:"cancel_on_disconnect" default:"true" reload:"yes"`
	// Longest wait for PostgreSQL to take a cancel request; then the server connection it was meant for is closed
	// instead of reused.
	CancelAckTimeout time.Duration `key:"cancel_ack_timeout" default:"5s" min:"1ms" max:"8760h" reload:"yes"`

	// Startup parameters of clients to drop. All others go along from one server connection to the next, or are refused with the server's
	// error. "options" drops what is inside of options, but for parameters that are tracked.
	IgnoreStartupParameters []string `group:"Startup parameters" key:"ignore_startup_parameters" default:"" reload:"yes"`
	// Parameters whose changes clients are told (ParameterStatus) besides client_encoding, DateStyle, TimeZone,
	// standard_conforming_strings and application_name, as far as the server reports them.
	TrackExtraParameters []string `key:"track_extra_parameters" default:"IntervalStyle" reload:"restart"`

	// How clients prove who they are: scram-sha-256, md5 (which does SCRAM for users whose secret is a SCRAM verifier),
	// password or plain (in clear text), trust (not at all; users need not be listed), any (as trust, and the name does not
	// matter: each database needs a user of its own), cert (by a certificate of client_tls_ca_file whose common name is the user's, who must be listed), ldap (by
	// the password that a directory knows; auth_ldap_options), pam (by the PAM service pgbouncer, in a program built
	// with PAM) or hba (as auth_hba_file says).
	AuthType AuthType `group:"Access, console and metrics" key:"auth_type" default:"scram-sha-256" reload:"yes"`
	// File of users beside [users], one a line as in PgBouncer's userlist.txt: "name" "secret", and behind
	// it the old secret while it is being changed. This file and the following two
	// are read again when they change; a file with a mistake is not taken over. Relative paths begin at the settings file.
	AuthFile string `key:"auth_file" default:"" reload:"yes"`
	// Rules in the form of PostgreSQL's pg_hba.conf: who may log in from where, and how. For auth_type "hba".
	AuthHBAFile string `key:"auth_hba_file" default:"" reload:"yes"`
	// Maps of names in the form of PostgreSQL's pg_ident.conf, for rules with map=.
	AuthIdentFile string `key:"auth_ident_file" default:"" reload:"yes"`
	// Where the directory is that knows the passwords, and how users are found in it, for auth_type "ldap": options as in pg_hba.conf.
	AuthLDAPOptions string `key:"auth_ldap_options" default:"" reload:"yes"`
	// Server user who looks up the users that are not listed here, by auth_query. Its password is that in [users]. "" looks no user
	// up.
	AuthUser string `key:"auth_user" default:"" reload:"yes"`
	// Query for the secret of the user $1: one row of name and secret, as in pg_authid, or none.
	AuthQuery string `key:"auth_query" default:"SELECT rolname, CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ELSE rolpassword END FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1 AND rolcanlogin" reload:"yes"`
	// Database (a [databases.NAME] section) in which auth_query runs. "" is the one that the client asks for.
	AuthDBName string `key:"auth_dbname" default:"" reload:"yes"`
	// Rounds of hashing that SCRAM asks of clients whose password is listed in plain text; a verifier has its own count. With auth_query set
	// it as on the server: unknown users are shown this count until the first user was found.
	SCRAMIterations int `key:"scram_iterations" default:"4096" min:"1" max:"10000000" unit:"iterations" reload:"yes"`
	// Users who may use every command of the console (databases fencepost and pgbouncer).
	AdminUsers []string `key:"admin_users" default:"" reload:"yes"`
	// Users who may use the console's SHOW commands.
	StatsUsers []string `key:"stats_users" default:"" reload:"yes"`
	// Address of the HTTP server for the status page, metrics and health, host:port. Where clients have TLS, it speaks HTTPS as well,
	// with the same certificate. "" is none.
	AdminHTTP string `key:"admin_http" default:"127.0.0.1:6433" reload:"restart"`
	// Interval the averages of SHOW STATS are taken over.
	StatsPeriod time.Duration `key:"stats_period" default:"1m" min:"1s" max:"8760h" reload:"yes"`

	// Password that admin_http asks for, with any user name, on all paths but /healthz, /readyz and the webhook. Without it and admin_http_cert every
	// request is served.
	AdminHTTPPassword Secret `group:"Monitoring" key:"admin_http_password" example:"file:/etc/fencepost/http" reload:"yes"`
	// Let admin_http ask for a client certificate of client_tls_ca_file whose common name is in admin_users or stats_users. With
	// admin_http_password as well, either is enough.
	AdminHTTPCert bool `key:"admin_http_cert" default:"false" reload:"yes"`
	// Most pools with metrics and charts of their own; /metrics sums up the others. 0 is no limit.
	MetricsMaxPools int `key:"metrics_max_pools" default:"200" min:"0" max:"1000000" unit:"pools" reload:"yes"`
	// Count statements by shape, for SHOW QUERIES, the status page and the metrics. SHOW HOLDERS works without it.
	TrackQueries bool `key:"track_queries" default:"true" reload:"yes"`
	// URL that takes traces by OTLP over HTTP, such as "http://localhost:4318/v1/traces". "" is no tracing.
	TraceEndpoint string `key:"trace_endpoint" default:"" reload:"restart"`
	// A request that waits this long for a server connection gets a span.
	TraceWait time.Duration `key:"trace_wait" default:"100ms" min:"1ms" max:"1h" reload:"restart"`

	// What SIGTERM does; a second one stops at once. drain ends each session at its next transaction boundary
	// (SQLSTATE 57P01), wait_for_clients waits until the clients leave. Both refuse new clients once drain_grace is over.
	Sigterm SigtermAction `group:"Ending" key:"sigterm" default:"drain" reload:"yes"`
	// Time between the order to drain and the closing of the listeners. Meanwhile clients are served as before, but
	// /readyz already answers 503, so that load balancers turn away. A second order ends it.
	DrainGrace time.Duration `key:"drain_grace" default:"0s" min:"0s" max:"1h" reload:"yes"`
	// Longest time SIGTERM waits, after drain_grace, before the remaining sessions are ended. "0s" is no limit: then a
	// session that never finishes is ended by a second signal or by the service manager.
	DrainTimeout time.Duration `key:"drain_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`

	// Least level that is logged: debug, info, warn or error. debug follows each session, with three lines for a transaction.
	LogLevel LogLevel `group:"Logging" key:"log_level" default:"info" reload:"yes"`
	// File to append the log to; it is opened anew on SIGHUP. "" is standard error.
	Logfile string `key:"logfile" default:"" reload:"restart"`
	// json (one object per line), console (for people), pgbouncer (for tools that read PgBouncer's log) or auto: console on a terminal, else json.
	LogFormat LogFormat `key:"log_format" default:"auto" reload:"restart"`
	// Log each client's successful login.
	LogConnections bool `key:"log_connections" default:"true" reload:"yes"`
	// Log when a client disconnects, with the reason.
	LogDisconnections bool `key:"log_disconnections" default:"true" reload:"yes"`
	// Log the errors Fencepost itself sends to clients.
	LogPoolerErrors bool `key:"log_pooler_errors" default:"true" reload:"yes"`

	// Have the kernel probe idle TCP connections, to clients and to servers. This and the following four apply to new
	// connections.
	TCPKeepalive bool `group:"TCP" key:"tcp_keepalive" default:"true" reload:"yes"`
	// Idle time before the first probe, in whole seconds. "0s" is the system's.
	TCPKeepIdle time.Duration `key:"tcp_keepidle" default:"0s" min:"0s" max:"9h" reload:"yes"`
	// Time between probes, in whole seconds. "0s" is the system's.
	TCPKeepIntvl time.Duration `key:"tcp_keepintvl" default:"0s" min:"0s" max:"9h" reload:"yes"`
	// Unanswered probes after which a connection is dead. 0 is the system's.
	TCPKeepCnt int `key:"tcp_keepcnt" default:"0" min:"0" max:"127" unit:"probes" reload:"yes"`
	// Longest time data we sent may stay unacknowledged before the connection is dead, in whole milliseconds (Linux).
	// "0s" is the system's.
	TCPUserTimeout time.Duration `key:"tcp_user_timeout" default:"0s" min:"0s" max:"24h" reload:"yes"`

	// Whether clients speak TLS: disable (never), allow or prefer (if they ask for it), require (always), verify-ca or verify-full
	// (always, and each shows a certificate of an authority in client_tls_ca_file). The Unix socket is always plain.
	ClientTLSMode SSLMode `group:"TLS with clients" key:"client_tls_sslmode" default:"disable" reload:"yes"`
	// File with the private key of client_tls_cert_file, PEM. This and the other files are read again when they change; relative paths
	// begin at the settings file.
	ClientTLSKeyFile string `key:"client_tls_key_file" default:"" reload:"yes"`
	// File with the certificate that clients see, and those of authorities between it and the root, PEM.
	ClientTLSCertFile string `key:"client_tls_cert_file" default:"" reload:"yes"`
	// More certificates, PEM: a client that asks for a host by name (SNI) sees the first one that is for it, others see client_tls_cert_file. The
	// key is in the same file, or beside it in one that ends in .key instead.
	ClientTLSMoreCerts []string `key:"client_tls_more_certs" default:"" reload:"yes"`
	// File with the authorities whose certificates clients may show, PEM. Below verify-ca a client need not show one.
	ClientTLSCAFile string `key:"client_tls_ca_file" default:"" reload:"yes"`
	// File with the lists of certificates that these authorities have revoked (CRL), PEM, one for each authority. A certificate of an authority
	// without a list, or with one that has run out, is refused.
	ClientTLSCRLFile string `key:"client_tls_crl_file" default:"" reload:"yes"`
	// Versions of TLS that clients may speak: secure (tlsv1.2,tlsv1.3), all, or a list.
	ClientTLSProtocols string `key:"client_tls_protocols" default:"secure" reload:"yes"`
	// Ciphers for TLS 1.2 and below, OpenSSL's names with colons between them. default leaves the choice to Go's TLS, which in TLS 1.3
	// has it always.
	ClientTLSCiphers string `key:"client_tls_ciphers" default:"default" reload:"yes"`
	// Curve for the exchange of keys: auto, X25519, prime256v1, secp384r1 or secp521r1.
	ClientTLSCurve string `key:"client_tls_ecdhcurve" default:"auto" reload:"yes"`

	// Whether server connections speak TLS: disable (never), allow (if the server refuses plain text), prefer (if the server can), require,
	// verify-ca (its certificate is of an authority in server_tls_ca_file) or verify-full (and for the host's name in the settings).
	// Monitors and cancels do the same. When it changes connections are made anew.
	ServerTLSMode SSLMode `group:"TLS with servers" key:"server_tls_sslmode" default:"prefer" reload:"yes"`
	// File with the authorities whose certificates servers show, PEM.
	ServerTLSCAFile string `key:"server_tls_ca_file" default:"" reload:"yes"`
	// client_tls_crl_file for the certificates of servers. For verify-ca and verify-full.
	ServerTLSCRLFile string `key:"server_tls_crl_file" default:"" reload:"yes"`
	// File with the private key of server_tls_cert_file, PEM.
	ServerTLSKeyFile string `key:"server_tls_key_file" default:"" reload:"yes"`
	// File with the certificate shown to servers that ask for one, PEM.
	ServerTLSCertFile string `key:"server_tls_cert_file" default:"" reload:"yes"`
	// Whether SCRAM logins to servers over TLS are bound to their certificate: prefer (where the server can), require (any other
	// login is refused) or disable, which a proxy needs that
	// ends TLS before the server.
	ServerChannelBinding ChannelBinding `key:"server_channel_binding" default:"prefer" reload:"yes"`
	// client_tls_protocols for servers.
	ServerTLSProtocols string `key:"server_tls_protocols" default:"secure" reload:"yes"`
	// client_tls_ciphers for servers.
	ServerTLSCiphers string `key:"server_tls_ciphers" default:"default" reload:"yes"`

	// Server connections that a pool may open beyond its size when a client has waited for reserve_pool_timeout.
	ReservePoolSize int `group:"Reserves and further limits" key:"reserve_pool_size" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Wait of a client after which its pool uses the reserve. "0s" turns the reserve off.
	ReservePoolTimeout time.Duration `key:"reserve_pool_timeout" default:"5s" min:"0s" max:"8760h" reload:"yes"`
	// Most connections of one server user to one server, over all databases. 0 is no limit.
	MaxUserConnections int `key:"max_user_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Most connections of all pools to one server. 0 is no limit.
	MaxServerConnections int `key:"max_server_connections" default:"0" min:"0" max:"100000" unit:"connections" reload:"yes"`
	// Longest message of a client; a longer one ends the session. 0 is no limit.
	MaxPacketSize int `key:"max_packet_size" default:"2147483647" min:"0" max:"2147483647" unit:"bytes" reload:"yes"`
	// Forget a pool of [databases."*"], with its statistics, that has had no client for this long and has no server connection. "0s" is never.
	AutodbIdleTimeout time.Duration `key:"autodb_idle_timeout" default:"1h" min:"0s" max:"8760h" reload:"yes"`
	// autodb_idle_timeout for every pool without a min_pool_size. "0s" is never.
	PoolIdleTimeout time.Duration `key:"pool_idle_timeout" default:"0s" min:"0s" max:"8760h" reload:"yes"`

	// Query that a server connection must answer before a client gets it, if it was idle for server_check_delay. "<empty>" is the
	// empty query, "" no check.
	ServerCheckQuery string `group:"Care of server connections" key:"server_check_query" default:"" reload:"yes"`
	// Idle time after which server_check_query runs. "0s" is before every use.
	ServerCheckDelay time.Duration `key:"server_check_delay" default:"30s" min:"0s" max:"8760h" reload:"yes"`
	// Run server_reset_query after each transaction in transaction and statement mode, too. Clients keep their settings all the same.
	ServerResetQueryAlways bool `key:"server_reset_query_always" default:"false" reload:"yes"`
	// In session mode, end a session at its next transaction boundary when RECONNECT, a reload or a new address has made its
	// server connection obsolete.
	ServerFastClose bool `key:"server_fast_close" default:"false" reload:"yes"`
	// Interval at which the names of hosts with the role any are looked up, a second at least. Connections to an address that a
	// name has lost are replaced. Each new connection looks its name up anyway.
	DNSMaxTTL time.Duration `key:"dns_max_ttl" default:"15s" min:"0s" max:"8760h" reload:"yes"`

	// Give clients and scripts PgBouncer's answers where Fencepost has its own: see docs/compatibility.md. A pgbouncer.ini sets it.
	LikePgBouncer bool `group:"In the place of PgBouncer" key:"like_pgbouncer" default:"false" reload:"yes"`
	// The method trust admits only users that the settings or auth_query know. A pgbouncer.ini sets it.
	TrustListedOnly bool `key:"trust_listed_only" default:"false" reload:"yes"`
	// Append the client's address and port to the application_name that it logs in with.
	ApplicationNameAddHost bool `key:"application_name_add_host" default:"false" reload:"yes"`
	// End a session that uses the simple query protocol, which allows several statements in one text.
	DisablePQExec bool `key:"disable_pqexec" default:"false" reload:"yes"`
	// Notice that each client gets at the end of its login. "" is none.
	LoginNotifyMessage string `key:"login_notify_message" default:"" reload:"yes"`
	// Let an event loop wait until its line is in the log, 50 ms at most and for 1 % of the time, so that a script finds the line when its
	// client has the error. A pgbouncer.ini sets it.
	LogWait bool `key:"log_wait" default:"false" reload:"restart"`
	// Log the averages of SHOW TOTALS every stats_period.
	LogStats bool `key:"log_stats" default:"false" reload:"yes"`
	// Send the log to the local syslog as well.
	Syslog bool `key:"syslog" default:"false" reload:"restart"`
	// Name of the program in syslog.
	SyslogIdent string `key:"syslog_ident" default:"fencepost" reload:"restart"`
	// Facility in syslog: auth, authpriv, daemon, user or local0 to local7.
	SyslogFacility Facility `key:"syslog_facility" default:"daemon" reload:"restart"`
	// Group of the Unix socket, a name or a number. "" is the group of the process.
	UnixSocketGroup string `key:"unix_socket_group" default:"" reload:"restart"`
	// Accept a TCP connection only when its first bytes have come (Linux).
	TCPDeferAccept bool `key:"tcp_defer_accept" default:"false" reload:"restart"`
	// Size of the kernel's buffers of each TCP connection, to send and to receive (Linux). 0 lets the kernel choose.
	TCPSocketBuffer int `key:"tcp_socket_buffer" default:"0" min:"0" max:"1073741824" unit:"bytes" reload:"restart"`
}
