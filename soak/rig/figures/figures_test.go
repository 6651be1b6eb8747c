package figures

import "testing"

func TestFigures(t *testing.T) {
	t.Parallel()
	values, counts := []int{4, 1, 3, 2}, map[string]int{"b": 1, "a": 1, "c": 2}
	var none, some Problems
	none.Unless(true, "x")
	some.If(true, "%d lost", 2)
	some.Unless(false, "late")
	for i, c := range [][2]any{
		{Quantile(values, 0), 1}, {Quantile(values, 0.5), 3}, {Quantile(values, 1), 4}, {Quantile([]int{}, 1), 0}, {values[0], 4},
		{Total(counts), 4}, {Ranking(counts, "%s %d"), "c 2, a 1, b 1"},
		{none.Err(), nil}, {none.Verdict(), "passed"}, {some.Err().Error(), "2 lost\nlate"}, {some.Verdict(), "PROBLEM 2 lost\nPROBLEM late"},
	} {
		if c[0] != c[1] {
			t.Errorf("%d: %v, want %v", i, c[0], c[1])
		}
	}
}
