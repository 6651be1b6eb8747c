package mono

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConversions(t *testing.T) {
	check := func(t *testing.T) {
		t.Helper()
		now := time.Now()
		if got := Of(now); got <= 0 || !got.Time().Equal(now) || got > Now() {
			t.Errorf("%v has become %d, which is %v", now, got, got.Time())
		}
		if got := Of(now.Add(time.Minute)).Sub(Of(now)); got != time.Minute {
			t.Errorf("a minute has become %v", got)
		}
	}
	check(t)
	synctest.Test(t, check)
	if Of(time.Time{}) != 0 || !Time(0).Time().IsZero() {
		t.Error("the zero values do not stand for each other")
	}
}
