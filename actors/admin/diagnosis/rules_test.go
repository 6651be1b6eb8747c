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

	"fencepost/actors/admin/survey"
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
		var incident struct{ Survey *survey.Survey }
		text, err := os.ReadFile(file)
		if err := errors.Join(err, json.Unmarshal(text, &incident)); err != nil {
			t.Fatal(err)
		}
		tell := func(rules []rule) (all []string) {
			for _, f := range checkMember(incident.Survey, readOthers(incident.Survey), rules) {
				all = append(all, fmt.Sprintln(f.Urgency, f.clients, f.Headline, f.Facts, f.Statements, f.Steps))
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
	ruleCount := map[kind]int{}
	for _, r := range rules {
		ruleCount[r.kind]++
	}
	var follow func(path kinds)
	follow = func(path kinds) {
		last := path[len(path)-1]
		if ruleCount[last] != 1 || slices.Index(path, last) < len(path)-1 {
			t.Fatalf("%q does not end at a new kind that has one rule", path)
		}
		for _, l := range explains {
			if !slices.Contains(l.causes, last) {
				continue
			}
			for _, symptom := range l.symptoms {
				follow(append(slices.Clip(path), symptom))
			}
		}
	}
	for _, r := range rules {
		follow(kinds{r.kind})
	}
	for _, l := range explains {
		for _, cause := range l.causes {
			follow(kinds{cause})
		}
	}
}

func TestHiddenFindingHidesNothing(t *testing.T) {
	t.Parallel()
	all := findings{{kind: "switchover"}, {kind: "no writes"}, {kind: "failure", example: &senterrors.Entry{}}}
	if shown := withoutSymptoms(all); len(shown) != 2 || shown[1].kind != "failure" {
		t.Errorf("%d findings are shown", len(shown))
	}
}
