package supervisor

import (
	"fencepost/actors/lane"
	"fencepost/cluster/quota"
)

// fleetPools lets the fleet's actor limit the pools of this process.
type fleetPools struct{ budgets *lane.Budgets }

// Loads implements cluster.Pools.
func (p fleetPools) Loads() map[string]quota.Load {
	loads := map[string]quota.Load{}
	for server, load := range p.budgets.Loads() {
		loads[server] = quota.Load{Demand: load.Demand, Held: load.Held, Listeners: load.Listeners,
			LongHeld: load.LongHeld, LongHeldFor: load.LongHeldFor}
	}
	return loads
}

// Limit implements cluster.Pools.
func (p fleetPools) Limit(limits quota.Limits) {
	p.budgets.SetFleetLimits(limits.ByServer, limits.Default)
}

// Unlimit implements cluster.Pools.
func (p fleetPools) Unlimit() { p.budgets.SetFleetLimits(nil, lane.NoLimit) }
