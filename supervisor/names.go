package supervisor

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
)

// watchNames looks the names of hosts without a monitor up every dns_max_ttl, until the process ends.
func watchNames(s *Fencepost) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	guard.GoRestartOnPanic(ctx.Done(), func() {
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	})
	for tick := time.Tick(time.Second); ; {
		dns.DefaultCache.SetMaxAgeAfterNotFound(s.Config().Fencepost.DNSMaxTTL)
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		names, changes := resolveNames(ctx, s.Config(), s.WatchedHostNames(), dns.DefaultCache.LookupUncached)
		s.names.Store(names)
		for _, m := range changes {
			for _, p := range s.tree.lanes {
				s.system.Root.Send(p, m)
			}
		}
	}
}

// resolveNames repeats the lookups that are due, all at once. A failed one changes nothing: open connections outlive a resolver's outage.
func resolveNames(ctx context.Context, cfg *config.Config, old map[string]introspect.DNSAnswer,
	lookup func(ctx context.Context, name string) ([]netip.Addr, error)) (names map[string]introspect.DNSAnswer, changes []*lane.Resolved) {
	names = map[string]introspect.DNSAnswer{}
	for _, s := range cfg.Shards {
		for _, h := range s.Hosts {
			name, _ := h.HostPort()
			if _, err := netip.ParseAddr(name); err != nil && !s.IsMonitored() && !strings.HasPrefix(name, "/") {
				names[name] = old[name]
			}
		}
	}
	type answer struct {
		name  string
		addrs []netip.Addr
		err   error
	}
	var answers []*answer
	var lookups guard.Group
	for name, n := range names {
		if !time.Now().Before(n.NextLookup) {
			a := &answer{name: name}
			answers = append(answers, a)
			lookups.Go(func() { a.addrs, a.err = lookup(ctx, name) })
		}
	}
	lookups.Wait()
	for _, a := range answers {
		for i := range a.addrs {
			a.addrs[i] = a.addrs[i].Unmap()
		}
		slices.SortFunc(a.addrs, netip.Addr.Compare)
		n := names[a.name]
		if a.err == nil && !slices.Equal(a.addrs, n.Addrs) {
			n.Addrs = a.addrs
			changes = append(changes, &lane.Resolved{Name: a.name, Addrs: a.addrs})
		}
		n.NextLookup = time.Now().Add(cfg.Fencepost.DNSMaxTTL)
		names[a.name] = n
	}
	return names, changes
}

// WatchedHostNames implements admin.ProcessControl.
func (s *Fencepost) WatchedHostNames() map[string]introspect.DNSAnswer {
	names, _ := s.names.Load().(map[string]introspect.DNSAnswer)
	return names
}
