package supervisor

import (
	"strings"
	"testing"

	"fencepost/internal/config"
)

func TestDatabaseLeavingShard(t *testing.T) {
	// The text has a pair database=shard for each database. The shard "static" has no monitors.
	settings := func(text string) *config.Config {
		cfg := &config.Config{Databases: map[string]*config.Database{}, Shards: map[string]*config.Shard{}}
		for pair := range strings.FieldsSeq(text) {
			database, shard, _ := strings.Cut(pair, "=")
			host := config.Host{Addr: shard + ":5432", Role: config.RoleAuto}
			if shard == "static" {
				host.Role = config.RoleAny
			}
			cfg.Databases[database] = &config.Database{Shard: shard}
			cfg.Shards[shard] = &config.Shard{Hosts: []config.Host{host}}
		}
		return cfg
	}
	for _, c := range []struct{ old, next, want string }{
		{"a=main b=main", "a=main b=main c=new", ""},
		{"a=main b=main", "a=main", ""},
		{"a=main b=main", "a=new b=new", ""},
		{"a=main b=other", "a=main b=main", ""},
		{"a=main b=other", "a=main b=new", ""},
		{"a=main b=main", "a=main b=new", "b"},
		{"a=main b=main", "a=new b=newer", "b"},
		{"a=main b=other", "a=other b=other", "a"},
		{"a=main", "a=static", "a"},
		{"*=main", "*=main b=new", "b"},
		{"a=main b=main *=other", "a=main *=other", "b"},
	} {
		if got := databaseLeavingShard(settings(c.old), settings(c.next), "main"); got != c.want {
			t.Errorf("from %q to %q: got %q, want %q", c.old, c.next, got, c.want)
		}
	}
}
