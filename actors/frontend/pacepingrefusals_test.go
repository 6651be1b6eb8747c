package frontend

import (
	"testing"
	"time"

	"fencepost/internal/monotime"
	"fencepost/internal/sqltext"
)

func TestSelectOneIsRefusedLate(t *testing.T) {
	for linger, from := range map[time.Duration]time.Duration{
		3 * time.Second: 2 * time.Second, 12 * time.Second: 10 * time.Second, 150 * time.Second: 125 * time.Second, time.Hour: 125 * time.Second,
	} {
		refusals := NewPingRefusalPacer(0, linger, 10)
		passesAt := func(at time.Duration) bool {
			return refusals.shouldServePing(sqltext.SelectOnePing, applicationPoolKey{}, monotime.Time(at))
		}
		if !passesAt(0) || !passesAt(from-time.Millisecond) || passesAt(from) {
			t.Errorf("in a linger of %v, refusals do not begin after %v", linger, from)
		}
	}
}

func TestManyClientsLeaveBySelectOneInTime(t *testing.T) {
	clients := int64(2000)
	refusals := NewPingRefusalPacer(0, 150*time.Second, clients)
	for now := monotime.Time(0); now < monotime.Time(140*time.Second); now = now.Add(time.Millisecond) {
		if !refusals.shouldServePing(sqltext.SelectOnePing, applicationPoolKey{}, now) {
			refusals.noteRefusal(applicationPoolKey{}, now)
			clients--
		}
	}
	if clients > 0 {
		t.Errorf("%d clients are left", clients)
	}
}

// If three members stop at once, each can refuse one check of the same checkout. psycopg_pool sleeps for up to 1.1 s after the second,
// and twice as long after the third. Its fourth check may be at the first member again, and a refusal would cost four more seconds.
func TestPingPassesAfterThePoolHasSleptForTwoOtherMembers(t *testing.T) {
	const slept = 3300 * time.Millisecond
	refusals := NewPingRefusalPacer(0, 150*time.Second, 10)
	refusals.noteRefusal(applicationPoolKey{}, 0)
	if !refusals.shouldServePing(sqltext.EmptyPing, applicationPoolKey{}, monotime.Time(slept)) {
		t.Error("the fourth check is refused")
	}
}

func TestPingsAreNotRefusedTwiceInARow(t *testing.T) {
	web, jobs := applicationPoolKey{Application: Application{Name: "web"}}, applicationPoolKey{Application: Application{Name: "jobs"}}
	refusals := NewPingRefusalPacer(0, 150*time.Second, 500)
	for _, ping := range []struct {
		pool   applicationPoolKey
		at     time.Duration
		passes bool
	}{
		{web, 0, false},
		{jobs, 99 * time.Millisecond, true},
		{jobs, 100 * time.Millisecond, false},
		{web, time.Second, true},
		{web, time.Second, false},
		{jobs, time.Minute, false},
		{jobs, 149 * time.Second, false},
		{jobs, 149 * time.Second, false},
	} {
		now := monotime.Time(ping.at)
		if got := refusals.shouldServePing(sqltext.EmptyPing, ping.pool, now); got != ping.passes {
			t.Errorf("the ping of %s at %v passes: %v", ping.pool.Name, ping.at, got)
		}
		if !ping.passes {
			refusals.noteRefusal(ping.pool, now)
		}
	}
}
