package supervisor

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/fleetorders"
	"fencepost/internal/config"
)

// errSwitchoverInProgress marks the refusal of a reload whose settings are valid.
var errSwitchoverInProgress = errors.New("reload again when the switchover is over")

// checkKeepsSwitchovers fails if the settings next would let a database escape from a switchover that is in progress. Its writes would
// resume on the old primary. The caller holds s.reloading.
func (s *Fencepost) checkKeepsSwitchovers(next *config.Config) error {
	var switchovers []fleetorders.Order
	s.orders.WithLock(func(store *fleetorders.Store) { switchovers = store.ActiveOrders(time.Now(), fleetorders.Switchover) })
	for _, order := range switchovers {
		for name, sh := range s.shards {
			isItsShard := name == order.DatabaseOrShard || slices.Contains(sh.FormerNames, order.DatabaseOrShard)
			elected := sh.View().Elected
			hasSucceeded := elected != "" && elected != order.OldPrimary // The order lapses only some time after that.
			if !isItsShard || hasSucceeded {
				continue
			}
			if database := databaseLeavingShard(s.Config(), next, name); database != "" {
				return fmt.Errorf("database %s would leave shard %s, whose writes SWITCHOVER has paused: %w", database, name, errSwitchoverInProgress)
			}
		}
	}
	return nil
}

// databaseLeavingShard returns a database that a shard serves under the settings old, and that a pause of its writes would not cover under
// next. It returns "" if there is none. The pause does pass to a single new shard that replaces this one, as when a host is added to the
// lines of a pgbouncer.ini.
func databaseLeavingShard(old, next *config.Config, shard string) string {
	names := slices.Concat(slices.Collect(maps.Keys(old.Databases)), slices.Collect(maps.Keys(next.Databases)))
	slices.Sort(names)
	heir := shard
	for _, name := range names {
		after := shardOfDatabase(next, name)
		if shardOfDatabase(old, name) != shard || after == "" {
			continue
		}
		if next.Shards[heir] == nil && old.Shards[after] == nil {
			heir = after
		}
		if after != heir || !next.Shards[after].IsMonitored() {
			return name
		}
	}
	return ""
}

// shardOfDatabase returns the name of the shard that serves a database, perhaps through "*", or "" if none does.
func shardOfDatabase(cfg *config.Config, name string) string {
	if db := cmp.Or(cfg.Databases[name], cfg.Databases["*"]); db != nil {
		return db.Shard
	}
	return ""
}
