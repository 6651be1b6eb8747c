// Package incident reads and writes the files in test/incidents. Each has a survey, and what an operator must be told about it.
package incident

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
)

// Incident is the content of one file.
type Incident struct {
	// Staging says what was done to get this survey.
	Staging                       string
	Severity, Headline, FirstStep string
	// Says are words that must be in the explanation.
	Says []string `json:",omitempty"`
	// PageSays are words that must be in the HTML of the status page exactly once.
	PageSays []string `json:",omitempty"`
	// Never are words that must be nowhere in the explanation.
	Never  []string             `json:",omitempty"`
	Survey *introspect.Snapshot `json:",omitempty"`
}

// Problem is the headline, or "" if nothing is wrong.
func (i *Incident) Problem() string {
	if i.Severity == string(diagnosis.SeverityOK) {
		return ""
	}
	return i.Headline
}

// Read refuses unknown fields, so that renaming one cannot silently take a fact out of an incident.
func Read(t *testing.T, file string) *Incident {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	var i Incident
	must(t, decoder.Decode(&i))
	return &i
}

// Shrink rewrites a file so that it is short enough to read. If it has no headline yet, it gets today's diagnosis as its expectation.
func Shrink(t *testing.T, file string) {
	t.Helper()
	i := Read(t, file)
	if i.Headline == "" {
		worst := show.FindingsTable(diagnosis.Diagnose(i.Survey)).RowMaps()[0]
		i.Severity = worst["severity"]
		i.Headline = worst["headline"]
		i.FirstStep = worst["first_step"]
	}
	whole, err := json.Marshal(i.Survey)
	must(t, err)
	decoder := json.NewDecoder(bytes.NewReader(whole))
	decoder.UseNumber() // A system identifier does not fit a float.
	var tree any
	must(t, decoder.Decode(&tree))

	i.Survey = nil
	head, err := json.MarshalIndent(i, "", "  ")
	must(t, err)
	text := fmt.Sprintf("%s,\n  \"Survey\": %s\n}\n", bytes.TrimSuffix(head, []byte("\n}")), format(tree, "  "))
	must(t, os.WriteFile(file, []byte(text), 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
