package config

import "testing"

func TestEmptyCheckQuerySwitchesTheIdleCheckOff(t *testing.T) {
	for lines, want := range map[string]bool{
		"":                        true,
		`server_check_query = ""`: false,
		"server_check_query = \"\"\nserver_check_idle = true": true,
	} {
		if got := load(t, "[fencepost]\n"+lines+minimal).Fencepost.ServerCheckIdle; got != want {
			t.Errorf("%q: server_check_idle is %t", lines, got)
		}
	}
	c, err := load(t, minimal).Set("server_check_query", "")
	if err != nil || c.Fencepost.ServerCheckIdle {
		t.Errorf("SET does not switch the check off: %v", err)
	}
}
