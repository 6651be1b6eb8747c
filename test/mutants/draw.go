package main

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
)

// mutant is a change that was drawn. Its number switches it on.
type mutant struct {
	change
	number   int
	area     string
	caughtBy string // It names the package and the test, and is empty while the mutant survives.
}

func (m *mutant) String() string {
	what := "without " + m.original
	if m.changed != "" {
		what = m.original + " becomes " + m.changed
	}
	return fmt.Sprintf("%3d %s:%d: %s", m.number, m.file, m.line, what)
}

// survivors returns the mutants that no test has caught so far.
func survivors(mutants []*mutant) []*mutant {
	return slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return m.caughtBy != "" })
}

// draw takes mutants from the areas in turn, so that a small area counts as much as a large one. No two are in the same line.
// The same seed and source give the same mutants.
func draw(source fs.FS, areas []area, seed uint64, count int) ([]*mutant, error) {
	random := rand.New(rand.NewPCG(seed, 0))
	remaining := make([][]change, len(areas))
	for i, a := range areas {
		changes, err := a.changes(source)
		if err != nil {
			return nil, err
		}
		remaining[i] = changes
	}

	var mutants []*mutant
	for len(mutants) < count {
		i := len(mutants) % len(areas)
		if len(remaining[i]) == 0 {
			return nil, fmt.Errorf("the area %q has too few lines for %d mutants", areas[i].name, count)
		}
		drawn := remaining[i][random.IntN(len(remaining[i]))]
		remaining[i] = slices.DeleteFunc(remaining[i], func(c change) bool { return c.file == drawn.file && c.line == drawn.line })
		mutants = append(mutants, &mutant{change: drawn, number: len(mutants) + 1, area: areas[i].name})
	}
	return mutants, nil
}

// changes returns every change that can be made in the area.
func (a area) changes(source fs.FS) ([]change, error) {
	var all []change
	for _, pattern := range a.files {
		files, err := fs.Glob(source, pattern)
		if err != nil {
			return nil, err
		}
		if len(files) == 0 {
			return nil, fmt.Errorf("no file matches %s: correct the area %q in test/mutants/areas.go", pattern, a.name)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := fs.ReadFile(source, file)
			if err != nil {
				return nil, err
			}
			changes, err := findChanges(file, string(text))
			if err != nil {
				return nil, err
			}
			all = append(all, changes...)
		}
	}
	return all, nil
}
