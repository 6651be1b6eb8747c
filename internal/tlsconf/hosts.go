package tlsconf

import (
	"errors"
	"maps"
	"net"
	"strconv"
)

// Host is a server as the settings name it.
type Host struct {
	Name string
	Port uint16
}

// ApplyHosts gives each host of a shard settings of its own. With none, all hosts have the shard's again. A host whose settings cannot be
// used keeps its old ones, or cannot be logged in to.
func (k *Keeper) ApplyHosts(all map[Host]Settings) (err error) {
	before, now := k.Hosts(), map[Host]*Keeper{}
	for host, s := range all {
		if now[host] = before[host]; now[host] == nil {
			now[host] = &Keeper{Make: k.Make, FellBack: k.FellBack, shard: k}
		}
		err = errors.Join(err, now[host].Apply(s))
	}
	k.hosts.Store(&now)
	if !maps.Equal(before, now) {
		k.stamp.Add(1)
	}
	return err
}

// Hosts returns the Keepers that ApplyHosts made. The caller must not change the map. k may be nil.
func (k *Keeper) Hosts() map[Host]*Keeper {
	if k == nil || k.hosts.Load() == nil {
		return nil
	}
	return *k.hosts.Load()
}

// For returns the Keeper of the host with this name in the settings, reached at addr. Where hosts have settings of their own, an unknown one
// gets a Keeper that refuses: the shard's settings may be weaker than those of a host that was just removed. It does not block. k may be nil.
func (k *Keeper) For(name, addr string) *Keeper {
	hosts := k.Hosts()
	if len(hosts) == 0 {
		return k
	}
	_, digits, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(digits, 10, 16) // 0 is no host's
	if own := hosts[Host{name, uint16(port)}]; own != nil {
		return own
	}
	return &Keeper{}
}

// Stamp changes whenever the configuration does, or that of one of the hosts. k may be nil.
func (k *Keeper) Stamp() uint64 {
	if k == nil {
		return 0
	}
	return k.stamp.Load()
}
