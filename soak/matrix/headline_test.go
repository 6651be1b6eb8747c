package matrix

import (
	"strings"
	"testing"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/verdict"
	"fencepost/soak/matrix/world"
)

func TestHeadline(t *testing.T) {
	r, o := played(), small()
	r.Cells[0].Result.Unavailable, r.Cells[0].Result.NoWriter = []float64{3, 1, 8}, 900
	r.put(&Cell{Arm: arm.Fixed, Event: world.KindCrash, Repeat: 1, Result: &verdict.Result{Writes: 5, WrongBinds: 4, Lost: 3, Doubled: 2,
		Errors: map[string]int{"25006": 4, "lost": 3}, Answers: verdict.Answers{Unknown: 3}, HasNew: true, Unavailable: []float64{1}, Never: 2, NoWriter: 800}})
	got := r.headline(&o)
	const want = "| `crash` | Fencepost | 1 | 10 | 0 | 0 | 0 | 0 | 0 | 900 | 3 | 8 |\n|  | PgBouncer | 1 | 5 | 4 | 3 | 2 | 4 | 3 | 800 | never | never |\n| all | Fencepost |"
	if !strings.Contains(got, want) || strings.Contains(got, arm.Control) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
