package shared

import (
	"strconv"
	"testing"

	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

func startRegistry(t *testing.T) (admits func(tenant int, risk ResetRisk, want bool), now *monotime.Time) {
	var registry LoginSettingsRegistry
	route := &Route{Spec: &lane.PoolSpec{Size: 8}}
	now = new(monotime.Time(1))
	return func(tenant int, risk ResetRisk, want bool) {
		t.Helper()
		settings := state.MakeSettings([]state.Setting{{Name: "search_path", Value: strconv.Itoa(tenant)}})
		if got := registry.Admit(new(LoginSettingsPlace), route, settings, risk, *now); got != want {
			t.Errorf("tenant %d with risk %d: admitted %v, want %v", tenant, risk, got, want)
		}
	}, now
}

func TestPlacesForLoginSettings(t *testing.T) {
	admits, now := startRegistry(t)
	admits(1, NoReset, false)
	admits(1, KnownReset, true)
	admits(2, PossibleReset, true)
	admits(3, PossibleReset, true)
	admits(2, NoReset, true)

	// One guess too many ends all guesses.
	admits(4, PossibleReset, false)
	admits(2, PossibleReset, false)
	admits(1, NoReset, true)

	for tenant := 2; tenant <= 4; tenant++ {
		admits(tenant, KnownReset, true)
	}
	admits(5, KnownReset, false)
	*now = now.Add(unusedSetAge)
	admits(1, NoReset, true)
	admits(5, KnownReset, true)
	admits(1, NoReset, true)

	admits(6, PossibleReset, false)
}

func TestUnknownResetsTakeOnlySparePlaces(t *testing.T) {
	admits, _ := startRegistry(t)
	for tenant := 1; tenant <= 4; tenant++ {
		admits(tenant, UnknownReset, tenant <= 3)
	}
	admits(1, NoReset, false)
	admits(4, UnknownReset, true)
	admits(5, PossibleReset, true)
	admits(5, UnknownReset, true)
	admits(5, NoReset, true)
}

func TestKnownResetsVacateTheirPlaces(t *testing.T) {
	var registry LoginSettingsRegistry
	route := &Route{Spec: &lane.PoolSpec{Size: 8}}
	visits := func(tenant int, now monotime.Time) bool {
		var place LoginSettingsPlace
		defer place.Leave()
		settings := state.MakeSettings([]state.Setting{{Name: "search_path", Value: strconv.Itoa(tenant)}})
		return registry.Admit(&place, route, settings, KnownReset, now)
	}
	start := monotime.Time(1)
	for tenant := range 100 {
		if got, want := visits(tenant, start), tenant < 2*minPlaces; got != want {
			t.Errorf("tenant %d: admitted %v, want %v", tenant, got, want)
		}
	}
	if !visits(100, start.Add(unusedSetAge)) {
		t.Error("sets that have been unused for long still take the places")
	}
}
