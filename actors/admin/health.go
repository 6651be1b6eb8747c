package admin

import (
	"fmt"
	"strings"
	"time"
)

// heartbeatLimit is how long a loop may go without a sign of life.
const heartbeatLimit = 5 * time.Second

// StuckLoops names the event loops without a sign of life, one on each line. It returns "" if there are none.
func StuckLoops(ops Operations, now time.Time) string {
	var reasons []string
	for _, l := range ops.Loops() {
		if age := now.Sub(l.Stats().Heartbeat); age > heartbeatLimit {
			reasons = append(reasons, fmt.Sprintf("event loop %d was last seen %s ago", l.Index(), age.Round(time.Second)))
		}
	}
	return strings.Join(reasons, "\n")
}
