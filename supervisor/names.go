package supervisor

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/lane"
	"fencepost/internal/config"
)

// lookupLimit bounds one lookup of a name.
const lookupLimit = 5 * time.Second

// watchNames looks the names of hosts without a monitor up every dns_max_ttl, until the process ends.
func watchNames(s *Fencepost) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-s.stopped; cancel() }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		names, changes := resolveNames(ctx, s.Config(), s.Names(), net.DefaultResolver.LookupNetIP)
		s.names.Store(names)
		for _, m := range changes {
			for _, p := range s.tree.lanes {
				s.system.Root.Send(p, m)
			}
		}
	}
}

// resolveNames repeats the lookups that are due. A failed one changes nothing: open connections outlive a resolver's outage.
func resolveNames(ctx context.Context, cfg *config.Config, old map[string]admin.Name,
	lookup func(ctx context.Context, network, name string) ([]netip.Addr, error)) (names map[string]admin.Name, changes []*lane.Resolved) {
	names = map[string]admin.Name{}
	for _, s := range cfg.Shards {
		for _, h := range s.Hosts {
			name, _ := h.HostPort()
			if _, err := netip.ParseAddr(name); err != nil && !s.HasRoles() && !strings.HasPrefix(name, "/") {
				names[name] = old[name]
			}
		}
	}
	for name, n := range names {
		if time.Now().Before(n.Until) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, lookupLimit)
		addrs, err := lookup(limited, "ip", name)
		cancel()
		for i := range addrs {
			addrs[i] = addrs[i].Unmap()
		}
		if slices.SortFunc(addrs, netip.Addr.Compare); err == nil && !slices.Equal(addrs, n.Addrs) {
			n.Addrs, changes = addrs, append(changes, &lane.Resolved{Name: name, Addrs: addrs})
		}
		n.Until = time.Now().Add(cfg.Fencepost.DNSMaxTTL)
		names[name] = n
	}
	return names, changes
}

// Names implements admin.Operations.
func (s *Fencepost) Names() map[string]admin.Name {
	names, _ := s.names.Load().(map[string]admin.Name)
	return names
}
