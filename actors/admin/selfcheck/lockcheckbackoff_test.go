package selfcheck

import (
	"slices"
	"testing"
)

func TestSlowStatementsAreCheckedLessAndLessOften(t *testing.T) {
	var p lockCheckBackoff
	var checked []int
	reports := slices.Repeat([]int{1, 0}, 20)
	for round, slow := range slices.Concat(reports, []int{2}, make([]int, 69), []int{1, 1, 1}) {
		if p.isCheckDue(round, slow) {
			p.recordCheck(round)
			checked = append(checked, round)
		}
	}
	if want := []int{0, 2, 6, 14, 24, 34, 40, 110, 112}; !slices.Equal(checked, want) {
		t.Errorf("checks in the rounds %v, want %v", checked, want)
	}
}
