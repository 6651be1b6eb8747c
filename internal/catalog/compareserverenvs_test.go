package catalog

import (
	"testing"
	"time"
)

func TestSpellingsOfAnExtensionsDefault(t *testing.T) {
	changed := func(threshold, scan string) string {
		return changedExtensionDefaults([][]byte{[]byte(threshold), nil, nil, nil, []byte(scan), nil, nil})
	}
	if got := changed(".30", "OFF") + changed("", ""); got != "" {
		t.Errorf("the library's own values count as changed: %s", got)
	}
	if changed("4e-1", "") != changed("0.4", "off") || changed("0.123456789", "") != changed("0.123457", "") {
		t.Error("loading the library changes a value")
	}
	if changed("0.4", "") == changed("0.5", "") || changed("", "strict_order") == "" {
		t.Error("different values count as equal")
	}
}

func TestASlowLoginIsNoClockSkew(t *testing.T) {
	start := time.Now()
	login := func(sent, shown, answered time.Duration) *ServerEnv {
		return &ServerEnv{clock: clockReading{RoundTrip{start.Add(sent), start.Add(answered)}, start.Add(shown)}}
	}
	primary := login(0, 0, time.Millisecond)
	const sent, answered = time.Hour, time.Hour + 20*time.Second
	for shown, want := range map[time.Duration]bool{
		sent - 2*time.Second: true, sent - 900*time.Millisecond: false, answered + 900*time.Millisecond: false, answered + 2*time.Second: true,
	} {
		standby := login(sent, shown, answered)
		if standby.ClocksDiffer(primary) != want || primary.ClocksDiffer(standby) != want {
			t.Errorf("a clock that shows %v: want skew to be %t", shown, want)
		}
	}
}
