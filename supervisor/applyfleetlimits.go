package supervisor

import (
	"fencepost/actors/lane"
	"fencepost/cluster/connquota"
)

// fleetPoolLimiter lets the fleet's actor limit the pools of this process.
type fleetPoolLimiter struct{ budgets *lane.Budgets }

// LoadByServer implements cluster.LocalPools.
func (p fleetPoolLimiter) LoadByServer() map[string]connquota.ServerLoad {
	loads := map[string]connquota.ServerLoad{}
	for server, load := range p.budgets.LoadByHost() {
		loads[server] = connquota.ServerLoad{Demand: load.Demand, Held: load.Held, ListenDemand: load.Listeners,
			LongHeld: load.LongHeld, ShortestLongHold: load.NewestLongHeldFor}
	}
	return loads
}

// SetLimits implements cluster.LocalPools.
func (p fleetPoolLimiter) SetLimits(limits connquota.ServerLimits) {
	p.budgets.SetFleetLimits(limits.ByServer, limits.Default)
}

// ClearLimits implements cluster.LocalPools.
func (p fleetPoolLimiter) ClearLimits() { p.budgets.SetFleetLimits(nil, lane.NoLimit) }
