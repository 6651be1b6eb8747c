package supervisor

import (
	"cmp"
	"net"
	"slices"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
)

// This file gives the packages selfcheck and introspect the facts about the process that the diagnosis needs.

// Events implements selfcheck.Process. It counts the errors sent to clients, the reloads, and the console commands that may change
// something.
func (s *Fencepost) Events() uint64 { return s.sentErrors.AddedCount() + s.changes.Load() }

// RecentLoggedFaults implements introspect.Process.
func (s *Fencepost) RecentLoggedFaults() []logfaults.Fault { return s.parts.Faults.Recent() }

// FleetLoginTester implements introspect.Process.
func (s *Fencepost) FleetLoginTester() *introspect.FleetLoginTester { return s.loginTrials }

// Pauses implements introspect.Process.
func (s *Fencepost) Pauses() (all []introspect.ActivePause) {
	for _, row := range s.tree.orders.Pauses() {
		all = append(all, introspect.ActivePause(row))
	}
	return all
}

// hostForTestLogin returns the host to log in to, and reports whether this member's settings or sources list it. An empty host means the
// first host in the settings.
func hostForTestLogin(host string, section *config.Shard, handle *shard.Shard) (string, bool) {
	if len(section.Hosts) == 0 {
		name, port, err := net.SplitHostPort(host)
		return host, err == nil && handle.Has(auth.Server{Host: name, Port: port})
	}
	host = cmp.Or(host, section.Hosts[0].Addr)
	return host, slices.ContainsFunc(section.Hosts, func(h config.Host) bool { return h.Addr == host })
}

// targetForTestLogin returns the target for a test login that the fleet has requested, or false if this member's settings do not have that
// login. It uses only this member's own hosts and passwords, so another member cannot have a password sent elsewhere.
func (s *Fencepost) targetForTestLogin(login introspect.ServerLogin) (backend.Target, bool) {
	r := s.routes.Load() // The host, its TLS and the password must come from the same settings, even during a reload.
	section, handle := r.cfg.Shards[login.Shard], r.shards[login.Shard]
	if section == nil {
		return backend.Target{}, false
	}
	host, isListed := hostForTestLogin(login.Host, section, handle)
	if !isListed {
		return backend.Target{}, false
	}
	target := backend.Target{Host: host, Name: handle.NameOf(host), TLS: r.tlsKeepers[login.Shard], Tune: tune(&r.cfg.Fencepost),
		Refusals: &handle.Refusals, Need: auth.OptionalLogin}
	if login.Database == "" {
		if !section.IsMonitored() { // A shard whose hosts have the role any has no monitor.
			return backend.Target{}, false
		}
		monitor := r.monitorLogin(section)
		target.User = monitor.User
		target.Database = monitor.Database
		target.Source = monitor.Source
		return target, true
	}
	db, ok := r.cfg.Database(login.Database)
	if !ok || db.Shard != login.Shard {
		return backend.Target{}, false
	}
	user, password := r.cfg.ServerLogin(db, login.User)
	target.User = user
	target.Database = db.DBName
	target.Source = r.source(db, user, password)
	return target, true
}
