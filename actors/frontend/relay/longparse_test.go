package relay

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/actors/backend/prepared"
)

func TestPanicOfAnAnalysisGoesToItsSession(t *testing.T) {
	result := runJob(&prepared.Job{Run: func() { panic("a bug") }})
	defer func() {
		if reason := fmt.Sprint(recover()); !strings.HasPrefix(reason, "a bug") {
			t.Errorf("the session fails with %q", reason)
		}
	}()
	result.Job.Apply()
}
