package config

import "testing"

func TestFleetSizeIsComparedOnlyIfItDividesALimit(t *testing.T) {
	for limit, want := range map[int]string{0: "", 90: "3"} {
		c := &Config{Fleet: &Fleet{Size: 3, MaxDBConnections: limit}}
		if got := c.Alike()["fleet.fleet_size"]; got != want {
			t.Errorf("fleet_max_db_connections = %d: fleet_size is compared as %q", limit, got)
		}
	}
}
