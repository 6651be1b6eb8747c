package web

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/web/page"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/incident"
)

// privateField matches the start of a text in a snapshot's JSON that holds an error or a statement.
var privateField = regexp.MustCompile(`("(?:\w*Err|Error|Message|FullText|Detail|Failure|Why|WhyUnchecked|Doubt|Hint|Query|Mistakes|StartObstacles)":\[?")([^"])`)

// The recorded incidents reach more rules than any one process does. None of them may carry an error to a viewer without a login.
func TestIncidentsWithoutALogin(t *testing.T) {
	t.Parallel()
	const planted = "planted-secret"
	shownWithLogin := 0
	for _, file := range try.Get(filepath.Glob("../../../test/incidents/*.json")) {
		recorded := try.Get(json.Marshal(incident.Read(t, file).Survey))
		var snapshot introspect.Snapshot
		try.Must(t, json.Unmarshal(privateField.ReplaceAll(recorded, []byte("${1}"+planted+" ${2}")), &snapshot))
		if strings.Contains(diagnose(&snapshot, true).Headline(), planted) {
			shownWithLogin++
		}
		redacted := diagnose(&snapshot, false)
		var status page.Status
		status.FillFromDiagnosis(&snapshot, redacted)
		status.Redact()
		for line := range strings.Lines(PlainTextStatus(redacted, "1") + string(try.Get(page.Render("status", &status)))) {
			if strings.Contains(line, planted) {
				t.Errorf("%s: %s", filepath.Base(file), line)
			}
		}
	}
	if shownWithLogin < 5 {
		t.Errorf("only %d headlines quote the planted text", shownWithLogin)
	}
}
