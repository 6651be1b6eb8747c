package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/auth"
)

// A reload that spells the hosts in another way keeps the primary. Hosts that the new name lacks go with its first look.
func TestShardHostsAreRespelt(t *testing.T) {
	for name, addrs := range map[string][]string{"the name has the primary": {"10.0.0.1"}, "it does not resolve": nil} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, settings(hostA, hostB), func(p *place) {
				p.healthy()
				epoch := p.shard.View().Epoch
				p.zone.set("one.test", addrs...)
				p.send(&shard.Configure{Settings: settings("one.test:5432")})
				p.pass(10 * time.Millisecond)
				if v := p.shard.View(); len(p.row().Hosts) != 1 || (v.Epoch == epoch && v.Elected == hostA) != (addrs != nil) {
					t.Errorf("epoch %d after %d, elected %q, hosts %+v", v.Epoch, epoch, v.Elected, p.row().Hosts)
				}
			})
		})
	}
}

// Another member can ask this one to try a login. The password may go only to a server that the shard has under that name and port.
func TestShardHasOnlyItsOwnServers(t *testing.T) {
	inPlace(t, settings(hostA), func(p *place) {
		p.zone.set("one.test", "10.0.0.1")
		p.send(&shard.Configure{Settings: settings("one.test:5432")})
		p.pass(10 * time.Millisecond)
		for server, want := range map[auth.Server]bool{
			{Host: "one.test", Port: "5432"}:   true,
			{Host: "one.test", Port: "5433"}:   false,
			{Host: "other.test", Port: "5432"}: false,
		} {
			if got := p.shard.Has(server); got != want {
				t.Errorf("%v: %t", server, got)
			}
		}
	})
}
