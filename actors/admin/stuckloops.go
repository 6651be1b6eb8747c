package admin

import (
	"fmt"
	"strings"
	"time"
)

// maxLoopHeartbeatAge is how old an event loop's heartbeat may be before the loop counts as stuck.
const maxLoopHeartbeatAge = 5 * time.Second

// DescribeStuckLoops returns one line for each event loop whose heartbeat is older than maxLoopHeartbeatAge. It returns "" if no loop is
// stuck.
func DescribeStuckLoops(ops ProcessControl, now time.Time) string {
	var reasons []string
	for _, l := range ops.Loops() {
		if age := now.Sub(l.Stats().Heartbeat); age > maxLoopHeartbeatAge {
			reasons = append(reasons, fmt.Sprintf("event loop %d was last seen %s ago", l.Index(), age.Round(time.Second)))
		}
	}
	return strings.Join(reasons, "\n")
}
