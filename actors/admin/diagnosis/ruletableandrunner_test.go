package diagnosis

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"fencepost/actors/admin/introspect"
	"fencepost/internal/senterrors"
)

// Findings that are equally urgent are shown in the order of their rules, so the test sorts them.
func TestShuffledRulesGiveTheSameFindings(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("../../../test/incidents/*.json")
	if len(files) == 0 {
		t.Fatal("there are no incidents")
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, file := range files {
		var incident struct{ Survey *introspect.Snapshot }
		text, err := os.ReadFile(file)
		if err := errors.Join(err, json.Unmarshal(text, &incident)); err != nil {
			t.Fatal(err)
		}
		tell := func(rules []rule) (all []string) {
			for _, f := range runRules(incident.Survey, readOtherMemberReports(incident.Survey), rules) {
				all = append(all, fmt.Sprintln(f.Urgency, f.affectedClients, f.Headline, f.Facts, f.Statements, f.Steps))
			}
			slices.Sort(all)
			return all
		}
		want := tell(rules)
		shuffled := slices.Clone(rules)
		for range 10 {
			random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			if got := tell(shuffled); !slices.Equal(got, want) {
				t.Fatalf("%s:\n got %s\nwant %s", file, got, want)
			}
		}
	}
}

func TestExplainsNamesRulesAndHasNoCycle(t *testing.T) {
	t.Parallel()
	ruleCount := map[ruleName]int{}
	for _, r := range rules {
		ruleCount[r.name]++
	}
	var follow func(path ruleNames)
	follow = func(path ruleNames) {
		last := path[len(path)-1]
		if ruleCount[last] != 1 || slices.Index(path, last) < len(path)-1 {
			t.Fatalf("%q does not end at a new kind that has one rule", path)
		}
		for _, l := range causeSymptomLinks {
			if !slices.Contains(l.causes, last) {
				continue
			}
			for _, symptom := range l.symptoms {
				follow(append(slices.Clip(path), symptom))
			}
		}
	}
	for _, r := range rules {
		follow(ruleNames{r.name})
	}
	for _, l := range causeSymptomLinks {
		for _, cause := range l.causes {
			follow(ruleNames{cause})
		}
	}
}

func TestHiddenFindingHidesNothing(t *testing.T) {
	t.Parallel()
	all := findings{{ruleName: "switchover"}, {ruleName: "no writes"}, {ruleName: "failure", exampleError: &senterrors.Entry{}}}
	if shown := withoutSymptoms(all); len(shown) != 2 || shown[1].ruleName != "failure" {
		t.Errorf("%d findings are shown", len(shown))
	}
}
