package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/actors/shard/source"
	"fencepost/actors/shard/store"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/safetext"
	"fencepost/internal/side"
	"fencepost/internal/tlsconf"
	"fencepost/supervisor/authquery"
)

// visit is one login of a Checkup, and what came of it.
type visit struct {
	what, host string
	shard      *config.Shard
	target     backend.Target
	query      string        // auth_query, to be run; "": none
	monitors   *config.Shard // whose monitor's login this is; nil: another one
	otherwise  []string      // databases to try if the target's is refused
	unchecked  bool          // the host has the role any, and need not say what it is
	isGuess    bool          // nothing needs this login: the shard has no monitors, and only a console user has a usable password
	identity   role.Identity
	settings   serverSettings
	said       string
	err        error
}

// Checkup logs in to every host of the settings as the monitors do, asks what it is, and tries the users that databases log in with. It writes
// a line for each, and returns an error if any failed. isSound is false then, and after a warning about a shard's hosts or state file,
// a name in join, or a server that has no room for the pools. Nothing is changed anywhere.
func Checkup(ctx context.Context, cfg *config.Config, out io.Writer) (isSound bool, err error) {
	cfg, unfit := askSources(ctx, cfg, out)
	visits := visitsOf(cfg)
	var all guard.Group
	for _, v := range visits {
		all.Go(func() { v.knock(ctx) })
	}
	all.Wait()
	failed := 0
	for _, v := range visits {
		if v.err != nil {
			failed++
			v.said = "FAILED: " + v.err.Error()
		}
		say(out, "%s, %s as %q: %s", v.what, v.host, v.target.User, v.said)
	}
	isSound = true
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		if replication := describeReplication(cfg.Shards[name], visits); replication != "" {
			say(out, "shard %s: %s", name, replication)
		}
		if warning := aboutHosts(cfg.Shards[name], visits); warning != "" {
			say(out, "shard %s: warning: %s", name, warning)
			isSound = false
		}
		if err := store.Check(ctx, cfg.Shards[name].StateFile); err != nil {
			say(out, "shard %s: warning: state_file cannot be used (%v). Without it, a restart forgets failovers. "+
				"Check the path and its disk, and that Fencepost's user can read the file and write to its directory", name, err)
			isSound = false
		}
		if why := unserved(cfg, cfg.Shards[name], visits); why != "" {
			say(out, "shard %s: FAILED: %s", name, why)
			unfit = fmt.Errorf("shard %s would get no primary", name)
		} else if note := aboutFresh(cfg, cfg.Shards[name], visits); note != "" {
			say(out, "shard %s: note: %s", name, note)
		}
		for _, warning := range aboutConflicts(cfg, cfg.Shards[name], visits) {
			say(out, "shard %s: warning: %s", name, warning)
		}
	}
	if cfg.Fleet != nil {
		_, failures := resolveJoin(ctx, cfg.Fleet.Join)
		for _, err := range failures {
			say(out, "fleet: warning: a name in join has no address (%v). Correct it, unless it lists only running members and none runs yet", err)
			isSound = false
		}
	}
	rooms := roomOfServers(visits)
	tooSmall := aboutCapacity(cfg, rooms)
	for _, warning := range tooSmall {
		say(out, "%s", warning)
	}
	if proposal := proposeFleetLimit(cfg.Fleet, rooms); proposal != "" {
		say(out, "fleet: %s", proposal)
	}
	if failed > 0 {
		unfit = fmt.Errorf("%d of %d logins failed", failed, len(visits))
	}
	return isSound && len(tooSmall) == 0 && unfit == nil, unfit
}

// askSources writes a line for each source. In the settings that it returns, a shard without hosts has the members as its hosts.
func askSources(ctx context.Context, cfg *config.Config, out io.Writer) (_ *config.Config, silent error) {
	found := *cfg
	found.Shards = map[string]*config.Shard{}
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := *cfg.Shards[name]
		found.Shards[name] = &s
		for _, c := range cfg.SourcesOf(&s) {
			if c.Manager == config.Webhook {
				continue
			}
			answer, err := source.Ask(ctx, c)
			said := answer.String()
			if err != nil {
				said, silent = "FAILED: "+err.Error(), errors.New("a source gave no usable answer")
			}
			say(out, "shard %s, source %s: %s", name, c.URL, said)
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
			all = append(all, &visit{what: what, query: query, host: h.Addr, shard: on, err: wrong, unchecked: h.Role == config.RoleAny,
				target: backend.Target{Host: h.Addr, Database: database, User: user,
					Source: sourceOf(user, password, zerolog.Nop()), Timeout: cfg.Fencepost.ServerConnectTimeout, Identify: true, Tune: tune(&cfg.Fencepost),
					TLS: secured, Name: name}})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := cfg.Shards[name]
		if user, password, dbname, ok := cfg.MonitorLogin(s); ok {
			add("shard "+name, "", dbname, user, password, s)
			isConsoleUser := slices.Contains(cfg.Fencepost.AdminUsers, user) || slices.Contains(cfg.Fencepost.StatsUsers, user)
			for _, v := range all[len(all)-len(s.Hosts):] {
				v.isGuess = isConsoleUser && s.MonitorUser == "" && !s.HasRoles()
				v.monitors, v.otherwise = s, cfg.MonitorDatabases(s, shard.MaxOtherwise)
			}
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
	login, err := v.logIn(ctx)
	if v.isGuess && refusesUser(err) {
		v.said = "the server answers, and refuses this console user; there is no other plaintext password to test"
		return
	}
	if err != nil {
		if v.err = err; errors.Is(err, context.DeadlineExceeded) {
			v.err = fmt.Errorf("no answer within %s", v.target.Timeout)
		}
		return
	}
	conn, err := login.Side()
	if err != nil {
		v.err = err
		return
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, v.target.Timeout)
	defer cancel()
	if v.query != "" {
		v.err = authquery.Try(ctx, conn, v.query, v.target.User)
	}
	if login.Proof == nil {
		v.said = "logged in; it does not report its role"
		return
	}
	mustElect := v.monitors != nil && !v.unchecked
	if function := role.NeededForElection(login.Query); mustElect && function != "" {
		v.err = fmt.Errorf("the monitor may not call %s(). %s", function, ownsql.GrantHint(function))
		return
	}
	v.identity = login.Proof.Identity
	v.said = describe(&v.identity)
	if v.query == "" {
		settings := side.Statement{SQL: serverSettingsQuery, Settings: []string{ownsql.LoginRole, ownsql.CatalogOnly}}
		_ = conn.Run(ctx, settings, v.settings.scan) // Without an answer, there are no warnings about settings.
	}
}

func refusesUser(err error) bool {
	refusal, isRefusal := errors.AsType[*pgconn.PgError](err)
	return isRefusal && (refusal.Code == pgerr.InvalidPassword || refusal.Code == pgerr.InvalidAuthorization)
}

// logIn falls back as the running process does: to other databases, and for the role any to a login without a question.
func (v *visit) logIn(ctx context.Context) (_ *backend.Login, first error) {
	t := v.target
	for _, t.Database = range append([]string{t.Database}, v.otherwise...) {
		login, err := dialInTime(ctx, t)
		var unanswered *backend.IdentityError
		var said *pgconn.PgError
		switch refused := errors.As(err, &said); {
		case err == nil:
			return login, nil
		case errors.As(err, &unanswered) && v.unchecked:
			t.Identify = false
			return dialInTime(ctx, t)
		case unanswered != nil && refused && pgerr.Unsupported(said.Code):
			return nil, fmt.Errorf("%w. %s", err, shard.NoRoleAdvice)
		case !refused, said.Code == pgerr.InvalidPassword:
			return nil, cmp.Or(first, err)
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// dialInTime gives one login its own server_connect_timeout, as the running process does.
func dialInTime(ctx context.Context, t backend.Target) (*backend.Login, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return backend.ServerDialer{}.Dial(ctx, t)
}

// unserved says why the answers of a shard's hosts leave its clients without a primary for good; "" if they do not.
func unserved(cfg *config.Config, s *config.Shard, visits []*visit) string {
	standbys := 0
	for _, v := range visits {
		switch id := v.identity; {
		case v.monitors != s || v.unchecked || v.err != nil:
		case id.InRecovery:
			standbys++
		case id.SystemID == 0 && !id.NoTimelines:
			return v.host + ": " + shard.NoControlAdvice
		case s.SystemIdentifier != 0 && id.SystemID != s.SystemIdentifier:
			return fmt.Sprintf("%s has system identifier %d, and system_identifier is %d", v.host, id.SystemID, s.SystemIdentifier)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		if db := cfg.Databases[name]; db.Shard == s.Name && db.Target == config.TargetReadWrite && standbys > 0 && standbys == len(s.Hosts) {
			return fmt.Sprintf("database %s wants a server that takes writes, and there is only a standby. %s", name, shard.StandbyAdvice)
		}
	}
	return ""
}

// say writes one line. What a server has sent stays text: it neither steers the terminal nor begins a line of its own.
func say(out io.Writer, format string, a ...any) {
	var line strings.Builder
	for _, r := range fmt.Sprintf(format, a...) {
		switch {
		case unicode.IsSpace(r):
			line.WriteByte(' ')
		case !safetext.IsUnsafe(r):
			line.WriteRune(r)
		default:
			line.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	fmt.Fprintln(out, line.String())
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
