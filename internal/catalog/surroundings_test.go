package catalog

import (
	"testing"
	"time"
)

func TestASlowLoginIsNoClockSkew(t *testing.T) {
	start := time.Now()
	login := func(sent, shown, answered time.Duration) *Surroundings {
		return &Surroundings{clock: clockReading{RoundTrip{start.Add(sent), start.Add(answered)}, start.Add(shown)}}
	}
	primary := login(0, 0, time.Millisecond)
	const sent, answered = time.Hour, time.Hour + 20*time.Second
	for shown, want := range map[time.Duration]bool{
		sent - 2*time.Second: true, sent - 900*time.Millisecond: false, answered + 900*time.Millisecond: false, answered + 2*time.Second: true,
	} {
		standby := login(sent, shown, answered)
		if standby.HasOtherClock(primary) != want || primary.HasOtherClock(standby) != want {
			t.Errorf("a clock that shows %v: want skew to be %t", shown, want)
		}
	}
}
