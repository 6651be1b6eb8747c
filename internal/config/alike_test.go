package config

import (
	"slices"
	"testing"
)

func TestFleetSizeIsComparedOnlyIfItDividesALimit(t *testing.T) {
	for limit, want := range map[int]string{0: "", 90: "3"} {
		c := &Config{Fleet: &Fleet{Size: 3, MaxDBConnections: limit}}
		if got := c.Alike()["fleet.fleet_size"]; got != want {
			t.Errorf("fleet_max_db_connections = %d: fleet_size is compared as %q", limit, got)
		}
	}
}

func TestOverrideMustAgreeIfItsSettingMust(t *testing.T) {
	for section, settings := range comparedSections {
		for _, s := range settings {
			if ComparisonOf("fencepost", s.key) == CompareBehaviour && s.compare != CompareBehaviour {
				t.Errorf("%s in %s needs the tag compare:%q", s.key, section, CompareBehaviour)
			}
			if !slices.Contains([]Comparison{"", CompareData, CompareBehaviour, CompareLocal}, s.compare) {
				t.Errorf("%s in %s has the unknown tag compare:%q", s.key, section, s.compare)
			}
		}
	}
}
