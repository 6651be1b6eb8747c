package supervisor

import (
	"cmp"
	"net"
	"slices"

	"fencepost/actors/admin/survey"
	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/logfaults"
)

// This file gives package patrol what it needs of the process.

// Events implements patrol.Process.
func (s *Fencepost) Events() uint64 { return s.sentErrors.Added() + s.changes.Load() }

// Faults implements survey.Process.
func (s *Fencepost) Faults() []logfaults.Fault { return s.parts.Faults.Recent() }

// LoginTrials implements survey.Process.
func (s *Fencepost) LoginTrials() *survey.LoginTrials { return s.loginTrials }

// Pauses implements survey.Process.
func (s *Fencepost) Pauses() (all []survey.Pause) {
	for _, row := range s.tree.orders.Pauses() {
		all = append(all, survey.Pause(row))
	}
	return all
}

// trialHost reports whether this member's settings or sources list the host. An empty one stands for the first in the settings.
func trialHost(host string, section *config.Shard, handle *shard.Shard) (string, bool) {
	if len(section.Hosts) == 0 {
		name, port, err := net.SplitHostPort(host)
		return host, err == nil && handle.Has(auth.Server{Host: name, Port: port})
	}
	host = cmp.Or(host, section.Hosts[0].Addr)
	return host, slices.ContainsFunc(section.Hosts, func(h config.Host) bool { return h.Addr == host })
}

// trialTarget uses only this member's own hosts and passwords, so another member cannot have a password sent elsewhere.
func (s *Fencepost) trialTarget(login survey.Login) (backend.Target, bool) {
	r := &routes{s: s, cfg: s.Config()}
	section := r.cfg.Shards[login.Shard]
	var handle *shard.Shard
	guard.Locked(&s.tree.mu, func() { handle = s.tree.shards[login.Shard].handle })
	if section == nil || handle == nil {
		return backend.Target{}, false
	}
	host, isListed := trialHost(login.Host, section, handle)
	if !isListed {
		return backend.Target{}, false
	}
	target := backend.Target{Host: host, Name: handle.NameOf(host), TLS: s.serverTLS.of(login.Shard), Tune: tune(&r.cfg.Fencepost),
		Refusals: &handle.Refusals, Need: auth.Optional}
	if login.Database == "" {
		monitor, ok := s.monitorLoginOf(login.Shard)
		target.User, target.Database, target.Source = monitor.User, monitor.Database, monitor.Source
		return target, ok
	}
	db, ok := r.cfg.Database(login.Database)
	if !ok || db.Shard != login.Shard {
		return backend.Target{}, false
	}
	user, password := r.cfg.ServerLogin(db, login.User)
	target.User, target.Database, target.Source = user, db.DBName, r.source(db, user, password)
	return target, true
}
