package source

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/config"
)

// stolon follows the proxy's part of Stolon's cluster data, and registers as a proxy: after it has withdrawn a primary, the sentinel
// names the next one only when each proxy has confirmed that generation.
type stolon struct {
	config.Source
	registers  bool
	uid, lease string
	generation uint64    // confirmed last …
	confirmed  time.Time // … at that time
}

// Stolon's own defaults for proxies.
const (
	proxyEvery   = 5 * time.Second
	proxyTimeout = 15 * time.Second
)

func newStolon(c config.Source, hint bool) *stolon {
	return &stolon{Source: c, registers: !hint, uid: "fencepost-" + rand.Text()[:8]}
}

func (p *stolon) watch(ctx context.Context, attempt int, report Report) error {
	s, err := openStore(ctx, p.Source, attempt)
	if err != nil {
		return err
	}
	defer s.close()
	base := folder(p.Source, "stolon/cluster")
	key := base + "proxies/info/" + p.uid
	err = s.follow(ctx, base+"clusterdata", func(read snapshot) error {
		a, err := stolonAnswer(read)
		if err != nil {
			return fmt.Errorf("%sclusterdata: %w", base, err)
		}
		r, err := report(a)
		// Leases for writes end at once. Connections that stay longer only read, and must not hold up the failover.
		for began := time.Now(); err == nil && r.Open > 0 && a.Generation != p.generation && time.Since(began) < time.Second; {
			_ = pause(ctx, leastGap)
			r, err = report(a)
		}
		if err != nil {
			return err
		}
		return p.confirm(ctx, s, key, a.Generation)
	})
	if ctx.Err() != nil && p.registers {
		_ = s.remove(context.WithoutCancel(ctx), key) // else it expires
	}
	return err
}

// confirm also confirms a report that Fencepost has overruled. The sentinel orders the promotion before it waits for the proxies, so
// to withhold the confirmation would save no write, and would only keep the other proxies from the new primary.
func (p *stolon) confirm(ctx context.Context, s store, key string, generation uint64) error {
	if !p.registers || generation == p.generation && time.Since(p.confirmed) < proxyEvery {
		return nil
	}
	value, err := json.Marshal(object{"infoUID": rand.Text(), "UID": p.uid, "Generation": generation, "ProxyTimeout": proxyTimeout})
	if err == nil {
		err = s.put(ctx, key, value, 2*proxyTimeout, &p.lease)
	}
	if err != nil {
		return fmt.Errorf("register as a proxy: %w", err)
	}
	p.generation, p.confirmed = generation, time.Now()
	return nil
}

func stolonAnswer(s snapshot) (a Answer, err error) {
	var data struct {
		FormatVersion int
		Cluster       struct {
			Spec   struct{ Role string }
			Status struct{ Phase, Master string }
		}
		DBs map[string]struct {
			Status struct {
				ListenAddress, Port string
				SystemID            string `json:"systemdID"` // Stolon's spelling
			}
		}
		Proxy *struct {
			Generation uint64
			Spec       struct{ MasterDBUID string }
		}
	}
	if err := json.Unmarshal(s.keys[""], &data); err != nil || data.FormatVersion != 1 || data.Proxy == nil {
		return a, errors.New("no cluster data in Stolon's format 1 was found")
	}
	a.Generation, a.Asked = data.Proxy.Generation, s.asked
	a.SystemID, _ = strconv.ParseUint(data.DBs[data.Cluster.Status.Master].Status.SystemID, 10, 64)
	addr := func(uid string) string {
		return net.JoinHostPort(data.DBs[uid].Status.ListenAddress, data.DBs[uid].Status.Port)
	}
	for _, uid := range slices.Sorted(maps.Keys(data.DBs)) {
		a.Members = append(a.Members, member(addr(uid), ""))
	}
	uid := data.Proxy.Spec.MasterDBUID
	switch _, listed := data.DBs[uid]; {
	case data.Cluster.Spec.Role == "standby":
		a.Why = "it is a standby cluster"
	case data.Cluster.Status.Phase != "normal":
		a.Why, a.Members = "it is initializing", nil
	case !listed: // as for Stolon's own proxy
		a.Stance = election.Vacant
	default:
		a.Stance, a.Leader.Name = election.Names, addr(uid)
	}
	return a, nil
}
