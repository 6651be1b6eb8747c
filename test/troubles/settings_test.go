//go:build linux

package troubles

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/product"
)

// settings are what a pgbouncer.ini and a TOML file can both say. Everything else keeps the pooler's default.
type settings struct {
	keys      product.Section // of [pgbouncer] and [fencepost]
	database  product.Section // of the database that clients know as "app"
	server    string          // host:port
	stateFile string          // only TOML has one
}

func usualSettings(r *run) settings {
	return settings{
		keys: product.Section{
			"listen_addr":     "127.0.0.1",
			"listen_port":     r.port,
			"unix_socket_dir": "",
			"pool_mode":       "transaction",
			"auth_type":       "scram-sha-256",
			"auth_file":       r.path("userlist.txt"),
		},
		database:  product.Section{"dbname": "app"},
		server:    r.server.Addr(),
		stateFile: r.path("disk/main.state"),
	}
}

// set gives a value to a key that has the same name in both formats.
func (r *run) set(key string, value any) { r.settings.keys[key] = value }

func (s settings) text(who pooler) string {
	if who == withTOML {
		return s.toml()
	}
	return s.ini()
}

func (s settings) ini() string {
	var b strings.Builder
	host, port, _ := net.SplitHostPort(s.server)
	fmt.Fprintf(&b, "[databases]\napp = host=%s port=%s", host, port)
	for _, key := range slices.Sorted(maps.Keys(s.database)) {
		fmt.Fprintf(&b, " %s=%v", key, s.database[key])
	}
	b.WriteString("\n[pgbouncer]\n")
	for _, key := range slices.Sorted(maps.Keys(s.keys)) {
		value := s.keys[key]
		switch v := value.(type) {
		case time.Duration:
			value = v.Seconds()
		case bool:
			value = map[bool]int{true: 1}[v]
		}
		fmt.Fprintf(&b, "%s = %v\n", key, value)
	}
	return b.String()
}

// toml has a shard whose host is monitored, as a file that was written for Fencepost would.
func (s settings) toml() string {
	keys := product.Section{"admin_http": ""}
	maps.Copy(keys, s.keys)
	database := product.Section{"shard": "main"}
	maps.Copy(database, s.database)
	shard := product.Section{"hosts": []string{s.server}, "monitor_user": "monitor", "state_file": s.stateFile}
	return product.Settings{"fencepost": keys, "shards": {"main": shard}, "databases": {"app": database}}.Text()
}
