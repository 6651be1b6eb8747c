package monotime

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConversions(t *testing.T) {
	check := func(t *testing.T) {
		t.Helper()
		now := time.Now()
		if got := FromTime(now); got <= 0 || !got.ToTime().Equal(now) || got > Now() {
			t.Errorf("%v has become %d, which is %v", now, got, got.ToTime())
		}
		if got := FromTime(now.Add(time.Minute)).Sub(FromTime(now)); got != time.Minute {
			t.Errorf("a minute has become %v", got)
		}
	}
	check(t)
	synctest.Test(t, check)
	if FromTime(time.Time{}) != 0 || !Time(0).ToTime().IsZero() {
		t.Error("the zero values do not stand for each other")
	}
}
