package kubernetes

import (
	"encoding/json"
	"testing"

	"fencepost/soak/rig/try"
)

func TestFailedContainersAreSeen(t *testing.T) {
	for status, want := range map[string]string{
		`{"restartCount": 0, "state": {"running": {}}}`:                                    "",
		`{"state": {"terminated": {"exitCode": 0, "reason": "Completed"}}}`:                "",
		`{"state": {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}}`: "",
		`{"state": {"terminated": {"exitCode": 137, "reason": "Error"}}}`:                  "the container of fencepost-0 exited with 137 (Error)",
		`{"restartCount": 1, "state": {"running": {}}}`:                                    "the container of fencepost-0 was restarted",
	} {
		var p pod
		text := `{"metadata": {"name": "fencepost-0"}, "status": {"containerStatuses": [` + status + `]}}`
		try.Must(t, json.Unmarshal([]byte(text), &p))
		if got := p.fault(); got != want {
			t.Errorf("%s: the fault is %q, want %q", status, got, want)
		}
	}
}
