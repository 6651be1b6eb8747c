package top

import (
	"fmt"
	"strings"
	"testing"
)

func TestNoticesAreNoProblems(t *testing.T) {
	t.Parallel()
	var m model
	m.findings = []row{{"severity": "critical", "first_step": "Wait."}, {"severity": "warning"}, {"severity": "notice"}}
	if got := fmt.Sprint(m.renderWorstFinding(80, 10)); !strings.Contains(got, "for 1 more problem.") {
		t.Error(got)
	}
}
