package listen

import (
	"testing"

	"fencepost/actors/channels"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
)

func TestLimitForAllListeners(t *testing.T) {
	deps := &shared.Deps{}
	memory := make([]byte, 60<<20)
	sized := func(mebibytes int) *channels.Notification {
		return &channels.Notification{Channel: "a", Message: memory[:mebibytes<<20]}
	}
	var all []*Subscriptions
	notify := func(what string, n *channels.Notification, wantEnd bool) {
		t.Helper()
		l := &Subscriptions{Client: &client.Client{LoopState: &client.LoopState{Deps: deps}}, channels: map[string]bool{"a": true}}
		all = append(all, l)
		l.enqueueNotifications([]*channels.Notification{n})
		if e := l.CheckInboxOverflow(); (e != nil) != wantEnd {
			t.Errorf("%s: %v", what, e)
		}
	}

	common, broadcast := sized(60), sized(4)
	for range 10 {
		notify("a shared notification counts once", common, false)
	}
	for range 3 {
		notify("below the limit", sized(60), false)
	}
	notify("above the limit", sized(60), true)
	notify("the ended client has made room", sized(15), false)
	notify("above the limit, within its share", sized(10), false)
	notify("above the limit and its share", sized(17), true)
	for range 100 {
		notify("above its share, but with little unread", broadcast, false)
	}

	for _, l := range all {
		l.setPossibleDuplicates(memory[:10])
		l.closeInbox()
		l.closeInbox()
	}
	if left := deps.NotificationBytes.Load(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
	if left := deps.NonEmptyInboxes.Load(); left != 0 {
		t.Errorf("%d inboxes are still counted", left)
	}
}

func TestShortNotificationsCountWithTheirMemory(t *testing.T) {
	for _, c := range []struct {
		others, count int
		wantEnd       bool
	}{
		{maxTotalBytes, 200_000, false},
		{maxTotalBytes, 300_000, true},
		{2 * maxTotalBytes, 100_000, false},
		{2 * maxTotalBytes, 200_000, true},
	} {
		deps := &shared.Deps{}
		deps.NotificationBytes.Store(int64(c.others))
		var l *Subscriptions
		short := []*channels.Notification{{Channel: "a", Message: make([]byte, 16)}}
		for range 16 {
			l = &Subscriptions{Client: &client.Client{LoopState: &client.LoopState{Deps: deps}}, channels: map[string]bool{"a": true}}
			l.enqueueNotifications(short)
		}
		for range c.count {
			l.enqueueNotifications(short)
		}
		if e := l.CheckInboxOverflow(); (e != nil) != c.wantEnd {
			t.Errorf("%d beside %d bytes: %v", c.count, c.others, e)
		}
	}
}
