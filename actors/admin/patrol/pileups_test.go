package patrol

import (
	"slices"
	"testing"
)

func TestSlowStatementsAreCheckedLessAndLessOften(t *testing.T) {
	var p pileUps
	var checked []int
	for round, slow := range slices.Concat(slices.Repeat([]int{1}, 10), slices.Repeat([]int{2}, 100), []int{3}) {
		if p.isDue(round, slow) {
			p.checked(round)
			checked = append(checked, round)
		}
	}
	if want := []int{10, 12, 16, 24, 40, 70, 100, 110}; !slices.Equal(checked, want) {
		t.Errorf("checks in the rounds %v, want %v", checked, want)
	}
}
