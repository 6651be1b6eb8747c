package config

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// PoolSettings is what holds for one pool: [fencepost] overridden by the database, overridden by the user.
type PoolSettings struct {
	Mode               PoolMode
	Size               int           // server connections the pool may open, at least 1
	MinSize            int           // server connections to keep open, never more than Size
	MaxDBConnections   int           // of all pools of the database; 0 = no limit
	QueryWaitTimeout   time.Duration // 0 = no limit
	ServerLifetime     time.Duration // 0 = one use
	Fence              Fence         // never empty
	Reserve            int           // server connections beyond Size for clients that wait long
	Quick              int           // server connections beyond Size for quick transactions; 0 in session mode
	MaxUserConnections int           // of all pools of the user; 0 = no limit
}

// PoolSettings resolves the settings of the pool of db and user, which is the pool's user: the database's own if it has
// one, else the client's. A user that is not listed takes the database's.
func (c *Config) PoolSettings(db *Database, user string) PoolSettings {
	f := &c.Fencepost
	s := PoolSettings{
		Mode:               f.PoolMode,
		Size:               db.PoolSize.Or(f.DefaultPoolSize),
		MinSize:            db.MinPoolSize.Or(f.MinPoolSize),
		MaxDBConnections:   c.MemberDBConnectionLimit(db.MaxDBConnections.Or(f.MaxDBConnections)),
		QueryWaitTimeout:   db.QueryWaitTimeout.Or(f.QueryWaitTimeout),
		ServerLifetime:     db.ServerLifetime.Or(f.ServerLifetime),
		Reserve:            db.ReservePoolSize.Or(f.ReservePoolSize),
		Quick:              db.QuickPoolSize.Or(f.QuickPoolSize),
		MaxUserConnections: f.MaxUserConnections,
	}
	if db.PoolMode != "" {
		s.Mode = db.PoolMode
	}
	if u := c.Users[user]; u != nil {
		if u.PoolMode != "" {
			s.Mode = u.PoolMode
		}
		s.Size = u.PoolSize.Or(s.Size)
		s.Reserve, s.MaxUserConnections = u.ReservePoolSize.Or(s.Reserve), u.MaxUserConnections.Or(s.MaxUserConnections)
		s.QueryWaitTimeout = u.QueryWaitTimeout.Or(s.QueryWaitTimeout)
		s.Quick = u.QuickPoolSize.Or(s.Quick)
	}
	if s.Mode == PoolSession {
		s.Quick = 0
	}
	s.MinSize = min(s.MinSize, s.Size)
	s.Fence = db.Fence
	if s.Fence == "" {
		s.Fence = FenceAuto
		if s.Mode == PoolSession { // a check per session costs nothing, and a session may last
			s.Fence = FenceAlways
		}
	}
	return s
}

// LongestQueryWait returns the longest query_wait_timeout that a pool of the shard can have, or 0 if a pool can have no limit.
func (c *Config) LongestQueryWait(shard *Shard) time.Duration {
	var waits []time.Duration
	admitsAnyUser := false
	for _, db := range c.Databases {
		if db.Shard == shard.Name {
			waits = append(waits, c.PoolSettings(db, db.User).QueryWaitTimeout)
			admitsAnyUser = admitsAnyUser || db.User == ""
		}
	}
	if len(waits) == 0 {
		return c.Fencepost.QueryWaitTimeout
	}
	if admitsAnyUser {
		for _, u := range c.Users {
			// A user without a value of its own has that of a database, which is in the list already.
			waits = append(waits, u.QueryWaitTimeout.Or(waits[0]))
		}
	}
	if slices.Contains(waits, 0) {
		return 0
	}
	return slices.Max(waits)
}

// ClientLimits returns how many clients a database may have at a time, and how many may be logged in as a user; 0 is no limit.
func (c *Config) ClientLimits(db *Database, user string) (ofDatabase, ofUser int) {
	f := &c.Fencepost
	ofDatabase, ofUser = db.MaxDBClientConnections.Or(f.MaxDBClientConnections), f.MaxUserClientConnections
	if u := c.Users[user]; u != nil {
		ofUser = u.MaxUserClientConnections.Or(ofUser)
	}
	return ofDatabase, ofUser
}

// TimeLimits are how long a client may take over what it does; 0 is no limit.
type TimeLimits struct{ Query, IdleTransaction, Transaction, Idle, Notify time.Duration }

// TimeLimits resolves those of a client: its own user's, else those of the user its pool logs in to the server as, else the general ones.
func (c *Config) TimeLimits(client, serverUser string) TimeLimits {
	f := &c.Fencepost
	l := TimeLimits{f.QueryTimeout, f.IdleTransactionTimeout, f.TransactionTimeout, f.ClientIdleTimeout, f.QueryWaitNotify}
	for _, name := range []string{serverUser, client} {
		if u := c.Users[name]; u != nil {
			l = TimeLimits{u.QueryTimeout.Or(l.Query), u.IdleTransactionTimeout.Or(l.IdleTransaction), u.TransactionTimeout.Or(l.Transaction), u.ClientIdleTimeout.Or(l.Idle), l.Notify}
		}
	}
	return l
}

// HasTimeLimits reports whether there are any for anybody.
func (c *Config) HasTimeLimits() bool {
	for name := range c.Users {
		if c.TimeLimits(name, name) != (TimeLimits{}) {
			return true
		}
	}
	return c.TimeLimits("", "") != TimeLimits{}
}

// Database returns what holds for the database a client asks for: its own section, else a copy of the section "*" with
// the name asked for. DBName is always filled in. It reports false for an unknown name and for the console's names. The
// result must not be changed, and two results for one name are equal but need not be the same pointer.
func (c *Config) Database(name string) (*Database, bool) {
	if IsConsole(name) || name == "" {
		return nil, false
	}
	db, ok := c.Databases[name]
	if !ok || name == "*" {
		if db, ok = c.Databases["*"]; !ok || nameRule(name) != "" {
			return nil, false
		}
	}
	if db.Name == name && db.DBName != "" {
		return db, true
	}
	found := *db
	found.Name = name
	if found.DBName == "" {
		found.DBName = name
	}
	return &found, true
}

// IsConsole reports whether a database name is the console's.
func IsConsole(name string) bool { return name == ConsoleDatabases[0] || name == ConsoleDatabases[1] }

// ServerLogin returns who logs in to the server for a client of db: the database's user with its password, or with that
// user's password or md5 hash in [users]; else the client's own name with the same of its own. The password is not set where
// there is none or only a SCRAM verifier: then the login needs a client's proof, or a server that asks for nothing.
func (c *Config) ServerLogin(db *Database, clientUser string) (user string, password Secret) {
	user = clientUser
	if db.User != "" {
		user = db.User
	}
	if db.Password.IsSet() {
		return user, db.Password
	}
	if u := c.Users[user]; u != nil && u.serverLoginSecret().logsIn() {
		return user, u.serverLoginSecret()
	}
	return user, Secret{}
}

// MonitorLogin returns who logs in to the hosts of a shard, and to which database, to ask what they are: monitor_user
// with its password, or with its plaintext password in [users]; without monitor_user the first, by name, of the databases
// on the shard with a user and a plaintext password, else of [users]. With auth_type trust, any or cert and no password to be found it
// is the same without one, and likewise for a monitor_user that has none: that works if the servers ask for none. Those that admin_users or
// stats_users name come last: they are the console's, and hardly the server's. It reports false if there is nobody. For a shard with roles,
// a loaded Config allows that only with like_pgbouncer, and user is then the name to try without a password (monitorusespoollogin.go).
func (c *Config) MonitorLogin(shard *Shard) (user string, password Secret, dbname string, ok bool) {
	if kept, isKept := c.keptLogins[shard.Name]; isKept {
		return kept.user, kept.password, shard.MonitorDBName, true
	}
	if user, password, dbname, ok = c.monitorLogin(shard, false); ok {
		return user, password, dbname, true
	}
	if user, password, dbname, ok = c.monitorLogin(shard, true); ok {
		return user, password, dbname, true
	}
	user, password = c.poolLoginForMonitors(shard)
	return user, password, shard.MonitorDBName, password.IsSet()
}

// monitorLogin looks among the console's users of [users], or among the others.
func (c *Config) monitorLogin(shard *Shard, ofConsole bool) (user string, password Secret, dbname string, ok bool) {
	dbname = shard.MonitorDBName
	if shard.MonitorUser != "" {
		password = shard.MonitorPassword
		if u := c.Users[shard.MonitorUser]; !password.IsSet() && u != nil && u.serverLoginSecret().Plaintext() {
			password = u.serverLoginSecret()
		}
		return shard.MonitorUser, password, dbname, true
	}
	first := "" // with trust, who could log in without a password
	for _, name := range sortedKeys(c.Databases) {
		db := c.Databases[name]
		if db.Shard != shard.Name || db.User == "" {
			continue
		}
		if user, password := c.ServerLogin(db, ""); password.Plaintext() {
			return user, password, dbname, true
		}
		first = cmp.Or(first, db.User)
	}
	for _, name := range sortedKeys(c.Users) {
		if ofConsole != (slices.Contains(c.Fencepost.AdminUsers, name) || slices.Contains(c.Fencepost.StatsUsers, name)) {
			continue
		}
		if u := c.Users[name]; u.serverLoginSecret().Plaintext() {
			return name, u.serverLoginSecret(), dbname, true
		}
		first = cmp.Or(first, name)
	}
	if user, password, ok := c.authUserLogin(shard); ok {
		return user, password, dbname, true
	}
	if c.Fencepost.AuthType.proves() || first == "" {
		return "", Secret{}, "", false
	}
	return first, Secret{}, dbname, true
}

// ListenAddresses returns the entries of listen_addr as host:port: ":port" for all addresses of both families, none without TCP.
func (f *Fencepost) ListenAddresses() []string {
	if f.ListenAddr == "" {
		return nil
	}
	port := strconv.Itoa(f.ListenPort)
	var addrs []string
	var hasAllIPv4, hasAllIPv6 bool
	for word := range strings.SplitSeq(f.ListenAddr, ",") {
		host := strings.TrimSpace(word)
		ip, _ := netip.ParseAddr(host) // It is zero for a name.
		hasAllIPv4 = hasAllIPv4 || ip == netip.IPv4Unspecified()
		hasAllIPv6 = hasAllIPv6 || ip == netip.IPv6Unspecified()
		addrs = append(addrs, net.JoinHostPort(host, port))
	}
	// Our own settings files have always admitted IPv4 clients with "::" alone. PgBouncer does not.
	impliesIPv4 := len(addrs) == 1 && !f.LikePgBouncer
	if f.ListenAddr == "*" || hasAllIPv6 && (hasAllIPv4 || impliesIPv4) {
		return []string{":" + port}
	}
	return addrs
}

// UnixSocket returns the address of the Unix socket to listen on, for net.Listen ("@…" is the abstract namespace), or ""
// for none.
func (f *Fencepost) UnixSocket() string {
	if f.UnixSocketDir == "" {
		return ""
	}
	return f.UnixSocketDir + "/.s.PGSQL." + strconv.Itoa(f.ListenPort)
}

// MonitorDatabases are where the monitor logs in if a server refuses it the database postgres, as some providers do: the first few
// that the shard's databases name, those with the monitor's user first. There are none if monitor_dbname names another one.
func (c *Config) MonitorDatabases(shard *Shard, most int) (names []string) {
	if shard.MonitorDBName != "postgres" {
		return nil
	}
	user, _, _, _ := c.MonitorLogin(shard)
	for _, own := range []bool{true, false} {
		for _, name := range sortedKeys(c.Databases) {
			db := c.Databases[name]
			usable := db.Shard == shard.Name && !slices.Contains([]string{"", "*", shard.MonitorDBName}, db.DBName)
			if usable && (db.User == user) == own && len(names) < most && !slices.Contains(names, db.DBName) {
				names = append(names, db.DBName)
			}
		}
	}
	return names
}
