package web

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/lane"
	"fencepost/internal/metrics"
)

// somePools has a pool for each letter, with n transactions.
func somePools(names string, n int) (all []*introspect.PoolStatus) {
	for _, name := range names {
		all = append(all, &introspect.PoolStatus{Key: lane.PoolKey{Database: string(name)}, Stats: lane.Stats{Transactions: uint64(n)}})
	}
	return all
}

func TestPoolBound(t *testing.T) {
	t.Parallel()
	var b poolBound
	for _, c := range []struct {
		pools string
		whole bool
		want  string
	}{
		{"cd", true, "c1 d1 "}, {"abcd", true, "c1 d1 (other)2 "}, {"ac", false, "c1 "},
		{"bc", true, "c1 (other)2 "}, {"bcef", true, "c1 e1 (other)3 "}, // a has ended, and b stays in the sum
	} {
		got := ""
		for _, p := range b.fold(somePools(c.pools, 1), 2, c.whole) {
			got += fmt.Sprint(p.Key.Database, p.Stats.Transactions, " ")
		}
		if got != c.want {
			t.Errorf("%v: %s", c, got)
		}
	}
}

func TestChartsKeepAnHour(t *testing.T) {
	t.Parallel()
	var c charts
	began := time.Now()
	for s := 0; s <= 7200; s += 5 {
		all := somePools("ab", s*7)
		all[0].Oldest = map[int]time.Duration{100: time.Minute, 5000: 3 * time.Second}[s]
		c.add(began.Add(time.Duration(s)*time.Second), all, 1)
	}
	all := c.ofAll()
	got := fmt.Sprintln(len(c.pools[lane.PoolKey{Database: "a"}].points), len(c.pools[lane.PoolKey{Database: "b"}].points), all[page.Transactions].Last, all[page.Wait].Peak, all[0].Span)
	if got != "360 0 14 ≤ 3 s 60 min\n" {
		t.Error(got)
	}
}

func TestOtherPoolHasEveryGauge(t *testing.T) {
	t.Parallel()
	pools := somePools("abc", 1)
	for _, p := range pools {
		p.Spec = &introspect.PoolSettings{Size: 1}
		fields := reflect.ValueOf(p).Elem()
		for i := range fields.NumField() {
			if field := fields.Field(i); field.CanInt() {
				field.SetInt(1)
			} else if field.Kind() == reflect.Bool {
				field.SetBool(true)
			}
		}
	}
	var b poolBound
	other := b.fold(pools, 1, true)[1]
	for _, c := range poolMetrics {
		if c.typ == metrics.Gauge && c.value(other) == 0 {
			t.Errorf("pool_%s is 0 for %s", c.name, other.Key.Database)
		}
	}
}
