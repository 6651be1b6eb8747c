// Package fairshare divides a connection limit among competing demands: those of a member's pools, or those of a fleet's members. It is
// pure.
package fairshare

import "sort"

// Divide returns a share of the limit for each demand. Each unit of the limit goes to the smallest share that is still below its demand,
// and among equal shares to the first. No share exceeds its demand, so part of the limit may be left over. A negative limit or demand
// counts as 0.
func Divide(limit int, demands []int) []int {
	// Each demand is met up to a common level, which is the highest that the limit allows.
	level := sort.Search(max(limit, 0), func(level int) bool { return sumCappedAt(level+1, demands) > limit })
	left := limit - sumCappedAt(level, demands)
	shares := make([]int, len(demands))
	for i, demand := range demands {
		shares[i] = min(max(demand, 0), level)
		if demand > level && left > 0 {
			shares[i]++
			left--
		}
	}
	return shares
}

// sumCappedAt adds the demands up, and counts each for at most level.
func sumCappedAt(level int, demands []int) int {
	sum := 0
	for _, demand := range demands {
		sum += min(max(demand, 0), level)
	}
	return sum
}
