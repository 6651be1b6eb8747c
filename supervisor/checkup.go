package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/role"
	"fencepost/internal/tlsconf"
	"fencepost/supervisor/authquery"
)

// checkupLimit bounds each login of a Checkup.
const checkupLimit = 5 * time.Second

// visit is one login of a Checkup, and what came of it.
type visit struct {
	what, host string
	target     backend.Target
	query      string // auth_query, to be run; "": none
	said       string
	err        error
}

// Checkup logs in to every host of the settings as the monitors do, asks what it is, and tries the users that databases log in with. It writes
// a line for each, and returns an error if any failed. Nothing is changed anywhere.
func Checkup(ctx context.Context, cfg *config.Config, out io.Writer) error {
	cfg, silent := askSources(ctx, cfg, out)
	visits := visitsOf(cfg)
	var all sync.WaitGroup
	for _, v := range visits {
		all.Go(func() { v.knock(ctx) })
	}
	all.Wait()
	failed := 0
	for _, v := range visits {
		if v.err != nil {
			failed++
			v.said = "FAILED: " + strings.ReplaceAll(v.err.Error(), "\n", " ")
		}
		fmt.Fprintf(out, "%s, %s as %q: %s\n", v.what, v.host, v.target.User, v.said)
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d logins failed", failed, len(visits))
	}
	return silent
}

// askSources writes a line for each source. In the settings that it returns, a shard without hosts has the members as its hosts.
func askSources(ctx context.Context, cfg *config.Config, out io.Writer) (_ *config.Config, silent error) {
	found := *cfg
	found.Shards = map[string]*config.Shard{}
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := *cfg.Shards[name]
		found.Shards[name] = &s
		for _, c := range s.Sources {
			if c.Manager == config.Webhook {
				continue
			}
			answer, err := source.Ask(ctx, c)
			said := answer.String()
			if err != nil {
				said, silent = "FAILED: "+err.Error(), errors.New("a source gave no usable answer")
			}
			fmt.Fprintf(out, "shard %s, source %s: %s\n", name, c.URL, said)
			if len(s.Hosts) == 0 {
				for _, m := range answer.Members {
					s.Hosts = append(s.Hosts, config.Host{Addr: m.Name})
				}
			}
		}
	}
	return &found, silent
}

func visitsOf(cfg *config.Config) (all []*visit) {
	add := func(what, query, database, user string, password config.Secret, on *config.Shard) {
		secured := &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		wrong := applyShardTLS(secured, cfg, on)
		for _, h := range on.Hosts {
			name, _ := h.HostPort()
			all = append(all, &visit{what: what, query: query, host: h.Addr, err: wrong, target: backend.Target{Host: h.Addr, Database: database, User: user,
				Source: sourceOf(user, password, zerolog.Nop()), Timeout: min(checkupLimit, cfg.Fencepost.ServerConnectTimeout), Identify: true, Tune: tune(&cfg.Fencepost),
				TLS: secured, Name: name}})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := cfg.Shards[name]
		if user, password, dbname, ok := cfg.MonitorLogin(s); ok {
			add("shard "+name, "", dbname, user, password, s)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		db := cfg.Databases[name]
		if user, password := cfg.ServerLogin(db, ""); user != "" && password.IsSet() && db.DBName != "" {
			add("database "+name, "", db.DBName, user, password, cfg.Shards[db.Shard])
		}
		if l, ok := cfg.Lookup(name); ok && l.Database.DBName != "" && l.Database.DBName != "*" {
			add("auth_query for "+name, l.Query, l.Database.DBName, l.User, l.Password, cfg.Shards[l.Database.Shard])
		}
	}
	return all
}

func (v *visit) knock(ctx context.Context) {
	if v.err != nil { // a TLS file has changed since the settings were read
		return
	}
	ctx, cancel := context.WithTimeout(ctx, v.target.Timeout)
	defer cancel()
	login, err := backend.ServerDialer{}.Dial(ctx, v.target)
	if err != nil {
		if v.err = err; errors.Is(err, context.DeadlineExceeded) {
			v.err = fmt.Errorf("no answer within %s", v.target.Timeout)
		}
		return
	}
	defer login.Conn.Close()
	if v.query != "" {
		v.err = authquery.Try(ctx, v.target, login, v.query)
	}
	v.said = describe(&login.Proof.Identity)
}

// describe is what a server is, in words.
func describe(id *role.Identity) string {
	what := "primary"
	switch {
	case id.InRecovery:
		what = "standby"
	case id.ReadOnly:
		what = "read-only by its " + id.ReadOnlySource
	}
	if id.Timeline != 0 {
		what += fmt.Sprintf(", timeline %d", id.Timeline)
	}
	if id.SystemID != 0 {
		what += fmt.Sprintf(", system identifier %d", id.SystemID)
	}
	return what
}
