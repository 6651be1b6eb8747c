package listen

import (
	"sync/atomic"
	"testing"

	"fencepost/actors/channels"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
)

func TestLimitForAllListeners(t *testing.T) {
	deps := &shared.Deps{Clients: new(atomic.Int64)}
	deps.Clients.Store(100)
	memory := make([]byte, 60<<20)
	sized := func(mebibytes int) *channels.Notification {
		return &channels.Notification{Channel: "a", Message: memory[:mebibytes<<20]}
	}
	var all []*Channels
	notify := func(what string, n *channels.Notification, wantEnd bool) {
		t.Helper()
		l := &Channels{Client: &client.Client{Place: &client.Place{Deps: deps}}, channels: map[string]bool{"a": true}}
		all = append(all, l)
		l.notified([]*channels.Notification{n})
		if e := l.Overflow(); (e != nil) != wantEnd {
			t.Errorf("%s: %v", what, e)
		}
	}

	common := sized(60)
	for range 10 {
		notify("a shared notification counts once", common, false)
	}
	for range 3 {
		notify("below the limit", sized(60), false)
	}
	notify("above the limit", sized(60), true)
	notify("the ended client has made room", sized(15), false)
	notify("above the limit, within its share", sized(2), false)
	notify("above the limit and its share", sized(3), true)

	for _, l := range all {
		l.setDoubtful(memory[:10])
		l.closeInbox()
		l.closeInbox()
	}
	if left := deps.NotificationBytes.Load(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}
