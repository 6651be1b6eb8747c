package catalog

import (
	"testing"

	"fencepost/internal/state"
)

func TestNoConnectionLogsInAsWritable(t *testing.T) {
	for value, want := range map[string]bool{"on": true, "off": false} {
		startup := state.MakeSettings([]state.Setting{{Name: "default_transaction_read_only", Value: value}})
		if got := LoginSettingsOf(startup) == startup; got != want {
			t.Errorf("%s: is a login setting: %t, want %t", value, got, want)
		}
	}
}
