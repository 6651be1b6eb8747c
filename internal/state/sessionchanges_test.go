package state

import (
	"testing"

	"fencepost/internal/sqltext"
)

// If the server shows neither locks nor temporary objects, only a DISCARD ALL that has succeeded ends the pins for them.
func TestOnlyDiscardAllEndsPinsThatCannotBeInspected(t *testing.T) {
	const both = PinAdvisoryLocks | PinTempObjects
	analyze := func(sql string) sqltext.Facts { return sqltext.Analyze([]byte(sql), nil) }
	untracked := func(string) bool { return false }
	denied := InspectionRestrictions{Catalogs: CannotReadCatalogs, CannotListLocks: true}
	for _, c := range []struct {
		name         string
		facts        sqltext.Facts
		hasDiscarded bool
		want         Pins
	}{
		{"DEALLOCATE ALL", analyze("DEALLOCATE ALL"), false, both},
		{"RESET ALL with DEALLOCATE ALL", analyze("RESET ALL; DEALLOCATE ALL"), false, both},
		{"a text that was not analysed", sqltext.UnanalyzedFacts(), false, both},
		{"a DISCARD ALL that has failed", analyze("DISCARD ALL"), false, both},
		{"a DISCARD ALL that has succeeded", analyze("DISCARD ALL"), true, 0},
	} {
		var changes PossibleChanges
		changes.AddStatement(c.facts.Session, untracked)
		if c.hasDiscarded {
			changes.NoteDiscardAllDone()
		}
		changes.NoteAnswers(false, true)
		kept := SessionState{Pins: both}
		query := changes.BuildInspection(kept, InspectionConditions{InspectionRestrictions: denied})
		if got := changes.StateAfterInspection(kept, query, &InspectionResult{HasTempSchema: true}, untracked).Pins; got != c.want {
			t.Errorf("after %s: the pins are %q, want %q", c.name, got, c.want)
		}
	}
}
