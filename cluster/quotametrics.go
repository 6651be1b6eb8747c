package cluster

import (
	"time"

	"fencepost/internal/metrics"
)

// quotaFamilies returns the metrics of this member's connection demand and share. Other members are left out, so that summing the metrics
// of all members gives the fleet's total.
func (f *fleet) quotaFamilies() (demand, share metrics.Family) {
	demand = metrics.Family{Name: "fleet_connection_demand", Type: metrics.Gauge, Labels: []string{"host"},
		Help: "Connections to the server that this member's clients have lately used or waited for. Only with fleet_max_server_connections."}
	share = metrics.Family{Name: "fleet_connection_share", Type: metrics.Gauge, Labels: []string{"host"},
		Help: "This member's part of fleet_max_server_connections at the server."}
	for _, m := range f.memberRows(time.Now()) {
		if !m.Self {
			continue
		}
		for _, s := range m.Shares {
			demand.Samples = append(demand.Samples, metrics.Sample{Labels: []string{s.Server}, Value: float64(s.Demand)})
			share.Samples = append(share.Samples, metrics.Sample{Labels: []string{s.Server}, Value: float64(s.Share)})
		}
	}
	return demand, share
}
