package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"fencepost/soak/rig/try"
)

const sample = `package sample

func admit(password, stored string, tries int) bool {
	log.Info().Bool("first", tries == 0).Msg("login")
	if password == stored {
		tries++
	}
	return true
}
`

func TestChangesOfAFunction(t *testing.T) {
	var got []string
	for _, c := range try.Get(findChanges("sample.go", sample)) {
		got = append(got, c.original+" -> "+c.changed)
	}
	want := []string{
		"password == stored -> !(password == stored)",
		"password == stored -> password != stored",
		"tries++ -> ",
		"true -> false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNoTwoMutantsShareALine(t *testing.T) {
	source := fstest.MapFS{"sample.go": {Data: []byte(sample)}}
	only := []area{{"sample", []string{"sample.go"}}}
	var lines []int
	for _, m := range try.Get(draw(source, only, 1, 3)) {
		lines = append(lines, m.line)
	}
	if slices.Sort(lines); !slices.Equal(lines, []int{5, 6, 8}) {
		t.Errorf("the lines are %v", lines)
	}
	if _, err := draw(source, only, 1, 4); err == nil || !strings.Contains(err.Error(), "too few lines") {
		t.Errorf("a fourth mutant: %v", err)
	}
}

// This also fails when a file of an area was moved, long before somebody runs make mutants.
func TestSeedChoosesTheMutants(t *testing.T) {
	drawn := func(seed uint64) []string {
		mutants, err := draw(os.DirFS("../.."), areas, seed, 50)
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, m := range mutants {
			all = append(all, m.String())
		}
		return all
	}
	first := drawn(1)
	if !slices.Equal(first, drawn(1)) {
		t.Error("the same seed draws other mutants")
	}
	if slices.Equal(first, drawn(2)) {
		t.Error("another seed draws the same mutants")
	}
}
