package lostcommits

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestOrderAndRepetitionDoNotMatter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		reports := make(List, 8)
		for i := range reports {
			reports[i] = Failover{ForkLSN: random.Uint64N(4), LostBytes: random.Uint64N(9), Since: time.Unix(random.Int64N(9), 0),
				MayIncludeEarlier: random.IntN(4) == 0, Acknowledged: random.IntN(4) == 0}
		}
		want := List{}.Merge(reports...)
		slices.Reverse(reports)
		got := List{}.Merge(reports[:5]...).Merge(List{}.Merge(reports[3:]...)...)
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestAcknowledgedFailoversMakeRoomFirst(t *testing.T) {
	var l List
	for i := range uint64(2 * MaxFailovers) {
		l = l.Merge(Failover{ForkLSN: i, Acknowledged: i > 0})
	}
	if len(l) != MaxFailovers || len(l.Unacknowledged()) != 1 {
		t.Errorf("%v", l)
	}
}
