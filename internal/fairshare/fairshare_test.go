package fairshare

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// oneByOne is the rule as it is stated.
func oneByOne(limit int, demands []int) []int {
	shares := make([]int, len(demands))
	for range limit {
		next := -1
		for i, demand := range demands {
			if shares[i] < demand && (next < 0 || shares[i] < shares[next]) {
				next = i
			}
		}
		if next >= 0 {
			shares[next]++
		}
	}
	return shares
}

func TestEachPlaceGoesToTheSmallestShare(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		limit, demands := r.IntN(60)-2, make([]int, r.IntN(9))
		for i := range demands {
			demands[i] = r.IntN(20) - 3
		}
		if got, want := Divide(limit, demands), oneByOne(limit, demands); !slices.Equal(got, want) {
			t.Fatalf("%d among %v: %v, want %v", limit, demands, got, want)
		}
	}
}

func BenchmarkDivideAmong5000(b *testing.B) {
	demands := make([]int, 5000)
	for i := range demands {
		demands[i] = i % 21
	}
	for b.Loop() {
		Divide(10000, demands)
	}
}
