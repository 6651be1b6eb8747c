// Package share divides a limit of connections among those who want them: the pools of a member, or the members of a fleet. It is pure.
package share

import "sort"

// Divide returns a share for each demand. Each place goes to the smallest share that wants more, and among equals to the one that comes
// first. No share exceeds its demand, so places that nobody wants are left over. A negative limit or demand counts as 0.
func Divide(limit int, demands []int) []int {
	// Everybody gets their demand up to a common level, which is the highest that the limit allows.
	level := sort.Search(max(limit, 0), func(level int) bool { return sumUpTo(level+1, demands) > limit })
	left := limit - sumUpTo(level, demands)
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

// sumUpTo adds the demands up, and counts each for at most level.
func sumUpTo(level int, demands []int) int {
	sum := 0
	for _, demand := range demands {
		sum += min(max(demand, 0), level)
	}
	return sum
}
