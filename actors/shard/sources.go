package shard

import (
	"reflect"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/source"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
	"fencepost/internal/config"
)

// notices is what the sources have said. It outlives a restart of the actor.
type notices struct {
	rules    election.Sources
	members  map[string][]source.Member // by source
	warnings map[string]warnings        // by source
	discover bool                       // the settings list no hosts: the members are the hosts
	hold     string                     // as published
}

// warnings are those that apply to a source, each with the time at which it is to be logged. That is zero once it has been.
type warnings map[string]time.Time

// warnAfter is how long a warning must apply before it is logged. A node seems to be missing until the names are resolved.
const warnAfter = 10 * time.Second

// sources runs the actors of a shard's sources and passes their notices to the election.
type sources struct {
	a       *decider
	running map[string]runningSource
}

type runningSource struct {
	pid  *actor.PID
	from config.Source
	hint bool
}

// configure applies the settings. Sources that stay keep their last notice.
func (s *sources) configure(now time.Time) {
	set, n := &s.a.mem.settings, &s.a.mem.notices
	cfg, members := election.SourceConfig{TTL: set.SourceTTL, Hint: set.SourceHint}, map[string][]source.Member{}
	for _, c := range set.Sources {
		cfg.List, members[c.URL] = append(cfg.List, source.Spec(c)), n.members[c.URL]
	}
	n.members = members
	n.warnings = map[string]warnings{}
	if len(cfg.List) > 0 || len(n.rules.Rows(now)) > 0 {
		s.a.elect(now, now, election.Consult{Sources: &n.rules, Config: cfg})
	}
	s.reconcile()
}

// adopt prepares new settings: without hosts the present ones stay until a source lists its members.
func (n *notices) adopt(s Settings, present []HostSetting) Settings {
	if n.discover = len(s.Hosts) == 0 && len(s.Sources) > 0; n.discover {
		s.Hosts = present
	}
	return s
}

// reconcile gives each source of the settings an actor, and stops the others.
func (s *sources) reconcile() {
	a, set := s.a, &s.a.mem.settings
	for url, r := range s.running {
		if r.hint != set.SourceHint || !slices.ContainsFunc(set.Sources, func(c config.Source) bool { return reflect.DeepEqual(c, r.from) }) {
			a.ctx.Stop(r.pid)
			delete(s.running, url)
		}
	}
	for _, c := range set.Sources {
		if _, runs := s.running[c.URL]; !runs && c.Manager != config.Webhook {
			props := a.cfg.Source(source.Config{Name: c.URL, Watcher: source.NewWatcher(c, set.SourceHint), Resolver: a.cfg.Resolver, Log: a.log})
			s.running[c.URL] = runningSource{a.ctx.SpawnPrefix(props, "source-"), c, set.SourceHint}
		}
	}
}

// terminated: a source that has ended gets another actor at the next tick.
func (s *sources) terminated(who *actor.PID) {
	for url, r := range s.running {
		if r.pid.Equal(who) {
			delete(s.running, url)
		}
	}
}

// named records a notice. The receipt follows the view: its reader may tell a manager that writes have stopped.
func (s *sources) named(now time.Time, m *source.Named) {
	a, n := s.a, &s.a.mem.notices
	a.elect(now, now, election.Tick{})
	receipt := source.Receipt{Rejected: n.rules.Rejects(a.election, m.Source, m.Notice)}
	if receipt.Rejected == "" && len(m.Members) > 0 {
		n.members[m.Source] = m.Members
		s.discover(now)
		s.warn(now, m)
	}
	a.elect(now, now, election.Told{Source: m.Source, Notice: m.Notice})
	a.stale = true
	a.finish(now)
	if a.cfg.Shard.View().Outranked {
		receipt.Open = len(a.conns[a.mem.lastPrimary(a.health)])
	}
	for _, r := range n.rules.Rows(now) {
		if r.Name == m.Source {
			receipt.State, receipt.Ignored = r.State, r.Ignored
		}
	}
	if m.Reply != nil {
		if a.mem.settings.StateFile != "" {
			receipt.Keeping = a.mem.keeper.nextSave()
		}
		m.Reply <- receipt
	}
}

// warn logs each warning about a source once, and again after a reload.
func (s *sources) warn(now time.Time, m *source.Named) {
	n, current := &s.a.mem.notices, warnings{}
	answer := source.Answer{Members: m.Members, NeverPromoted: m.NeverPromoted, Advice: m.Advice}
	for _, text := range answer.Warnings(s.a.list) {
		due, isKnown := n.warnings[m.Source][text]
		switch {
		case !isKnown:
			due = now.Add(warnAfter)
		case !due.IsZero() && !now.Before(due):
			due = time.Time{}
			s.a.logTransition(now, zerolog.WarnLevel, "source", "", "source "+m.Source+": "+text)
		}
		current[text] = due
	}
	n.warnings[m.Source] = current
}

// discover makes the members the hosts. The last primary stays: a manager drops a member whose agent has died, although its server runs.
func (s *sources) discover(now time.Time) {
	a, set := s.a, &s.a.mem.settings
	if !a.mem.notices.discover {
		return
	}
	var names []string
	for _, h := range a.list {
		if h.Host == a.mem.lastPrimary(a.health) {
			names = append(names, h.Name)
		}
	}
	for _, members := range a.mem.notices.members {
		for _, m := range members {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	var hosts []HostSetting
	for _, name := range slices.Compact(names) {
		hosts = append(hosts, HostSetting{Addr: name})
	}
	if !slices.Equal(hosts, set.Hosts) {
		set.Hosts = hosts
		a.watchNames()
		a.replaceHosts(now, "a cluster manager's list of servers has changed")
	}
}

// effect executes the election's effects that concern sources.
func (s *sources) effect(now time.Time, e election.Effect) {
	switch a := s.a; e := e.(type) {
	case election.SourceChanged:
		level := zerolog.InfoLevel
		if e.Warn {
			level = zerolog.WarnLevel
		}
		a.logTransition(now, level, "source", "", e.Why)
	case election.Deposed:
		a.assess(now, health.SourceSaysFailover{Host: e.Host, Why: e.Why})
	case election.Noticed:
		if a.cfg.Fleet != nil {
			a.ctx.Send(a.cfg.Fleet, &cluster.PublishNotice{Shard: a.cfg.Shard.Name, Host: e.Host, Notice: evidence.Notice{Deposed: e.Deposed, Generation: e.Generation}})
		}
	}
}

// finish runs before the view is composed.
func (s *sources) finish() {
	a, n := s.a, &s.a.mem.notices
	if hold := n.rules.WhyPaused(a.election); hold != n.hold {
		n.hold, a.stale = hold, true
	}
}

// noReads says why a manager keeps reads from a host; "" if none does.
func (s *sources) noReads(row election.HostRow) string {
	n := &s.a.mem.notices
	for _, c := range s.a.mem.settings.Sources {
		for _, m := range n.members[c.URL] {
			if m.NoReads != "" && m.Is(row.Host, row.Name) && n.rules.Obeyed(s.a.election, c.URL) {
				return "source " + c.URL + " marks it " + m.NoReads
			}
		}
	}
	return ""
}

// warm puts the standby that is being promoted first, where lanes open their warm connections.
func (n *notices) warm(standbys []string, rows []election.HostRow) {
	for _, r := range rows {
		if i := slices.Index(standbys, string(r.Host)); i > 0 && n.rules.Successor().Is(r.Host, r.Name) {
			standbys[0], standbys[i] = standbys[i], standbys[0]
		}
	}
}
