package cluster

import (
	"testing"
	"time"
)

// A later version may send a kind of message that this one does not know. The operator is told, and the fleet stays together.
func TestUnknownMessageIsSkipped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(1), 2, nil)
		defer closeAll(proxies)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })

		const unknownKind = 0xee
		proxies[0].send(&received{at: time.Now(), bytes: []byte{unknownKind, 1, 2, 3}})
		eventually(t, time.Second, "the message is reported", func() bool {
			_, isReported := proxies[0].problem("unreadable messages were skipped")
			return isReported
		})
		if !whole(proxies) {
			t.Error("a member was lost")
		}
	})
}
