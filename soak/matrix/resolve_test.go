package matrix

import (
	"os"
	"strings"
	"testing"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/verdict"
)

func TestProblemsOfResolvedCommits(t *testing.T) {
	for want, change := range map[string]func(product, control *Cell){
		"called not committed":     func(c, _ *Cell) { c.Result.WronglyDenied = 1 },
		"the old primary was gone": func(c, _ *Cell) { c.Result.LostLate = 1 },
		"doubled":                  func(c, _ *Cell) { c.Result.Doubled = 1 },
		"outcome unknown":          func(c, _ *Cell) { c.Result.Unknown = 1 },
		"errors in autocommit":     func(c, _ *Cell) { c.Result.AutocommitErrors = 1 },
		"health checks":            func(c, _ *Cell) { c.Result.UnknownChecks = 1 },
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

func TestProblemsOfPartlyResolvableEvents(t *testing.T) {
	for _, event := range partlyResolvable {
		reasons := map[string]int{"it has committed on the primary, but no synchronous standby has confirmed that": 1, "timeout without a reason": 2}
		c := Cell{Arm: arm.Resolve, Event: event, Result: &verdict.Result{Lost: 1, Reasons: reasons}}
		got := c.offences(settings{Mode: Transaction})
		if len(got) != 2 || !strings.Contains(got[0], "not listed: timeout") || !strings.Contains(got[1], "writes lost") {
			t.Errorf("%s: problems %q", event, got)
		}
	}
}

func TestReasonsAreInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/resolve-commits.md")
	if err != nil {
		t.Fatal(err)
	}
	for reason, words := range listedReasons {
		if !strings.Contains(string(page), words) {
			t.Errorf("docs/resolve-commits.md does not say %q, so it no longer lists the reason %q", words, reason)
		}
	}
}
