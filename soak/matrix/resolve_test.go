package matrix

import (
	"strings"
	"testing"

	"fencepost/soak/matrix/arm"
)

func TestProblemsOfResolvedCommits(t *testing.T) {
	for want, change := range map[string]func(product, control *Cell){
		"called not committed":     func(c, _ *Cell) { c.Result.WronglyDenied = 1 },
		"the old primary was gone": func(c, _ *Cell) { c.Result.LostLate = 1 },
		"doubled":                  func(c, _ *Cell) { c.Result.Doubled = 1 },
		"outcome unknown":          func(c, _ *Cell) { c.Result.Unknown = 1 },
		"errors in autocommit":     func(c, _ *Cell) { c.Result.AutocommitErrors = 1 },
		"needs both outcomes":      func(c, _ *Cell) { c.Commits.Found = 0 },
		"was not caught":           func(_, c *Cell) { c.Result.LostLate = 0 },
	} {
		o := small()
		o.Arms = []string{arm.Resolve, arm.StatusControl}
		o.InFlight = true
		r := played()
		r.Settings.Synchronous = false
		product, control := r.Cells[0], r.Cells[1]
		product.Arm = arm.Resolve
		product.Commits = arm.Commits{Found: 1, NotFound: 1}
		control.Arm = arm.StatusControl
		control.Result.LostLate = 1
		change(product, control)
		got := r.Problems(&o)
		if len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("problems %q, want one with %q", got, want)
		}
	}
}
