package config

import (
	"testing"
	"time"
)

func TestLongestQueryWait(t *testing.T) {
	const common = `
[fencepost]
query_wait_timeout = "100s"
[shards.main]
hosts = ["h"]
[shards.other]
hosts = ["i"]
[users.plain]
password = "p"
[databases.elsewhere]
shard = "other"
query_wait_timeout = "0s"
`
	const (
		app     = "[databases.app]\nshard = 'main'\n"
		reports = "[databases.reports]\nshard = 'main'\n"
		batch   = "[users.batch]\npassword = 'p'\n"
	)
	wait := func(value string) string { return "query_wait_timeout = '" + value + "'\n" }
	for _, test := range []struct {
		name, sections string
		want           time.Duration
	}{
		{"no database", "", 100 * time.Second},
		{"the general value", app, 100 * time.Second},
		{"every database has a shorter one", app + wait("5s") + reports + wait("7s"), 7 * time.Second},
		{"one database has a shorter one", app + wait("5s") + reports, 100 * time.Second},
		{"one database has no limit", app + reports + wait("0s"), 0},
		{"a user has a longer one", app + batch + wait("1h"), time.Hour},
		{"a user has no limit", app + batch + wait("0s"), 0},
		{"that user has no pool on the shard", app + "user = 'plain'\n" + batch + wait("0s"), 100 * time.Second},
		{"the database's user has a shorter one", app + "user = 'batch'\n" + batch + wait("5s"), 5 * time.Second},
	} {
		c := load(t, common+test.sections)
		if got := c.LongestQueryWait(c.Shards["main"]); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
