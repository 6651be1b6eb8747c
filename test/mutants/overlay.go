package main

import (
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"

	"fencepost/soak/rig/try"
)

// writeOverlay saves the mutated files below the folder, and returns the path of the list that go's flag -overlay takes.
func writeOverlay(folder string, mutants []*mutant) (_ string, err error) {
	defer try.Catch(&err)
	byFile := map[string][]*mutant{}
	for _, m := range mutants {
		byFile[m.file] = append(byFile[m.file], m)
	}

	replacements := map[string]string{}
	for file, inFile := range byFile {
		original := try.Get(os.ReadFile(file))
		mutated := try.Get(mutate(string(original), inFile))
		// Another extension keeps the file out of ./... and away from the linters.
		saved := filepath.Join(folder, "source", file+".txt")
		try.To(os.MkdirAll(filepath.Dir(saved), 0o755))
		try.To(os.WriteFile(saved, []byte(mutated), 0o644))
		replacements[try.Get(filepath.Abs(file))] = saved
	}

	list := filepath.Join(folder, "overlay.json")
	content := try.Get(json.Marshal(map[string]any{"Replace": replacements}))
	return list, os.WriteFile(list, content, 0o644)
}

// mutate puts each mutant behind its switch. It adds no line, so that stacks keep their line numbers.
func mutate(text string, mutants []*mutant) (string, error) {
	positions := token.NewFileSet()
	header, err := parser.ParseFile(positions, "", text, parser.PackageClauseOnly)
	if err != nil {
		return "", err
	}
	// An edit shifts the text behind it, so the last one comes first.
	lastFirst := slices.SortedFunc(slices.Values(mutants), func(a, b *mutant) int { return b.start - a.start })
	for _, m := range lastFirst {
		text = text[:m.start] + m.switched() + text[m.end:]
	}
	packageEnd := positions.Position(header.Name.End()).Offset
	return text[:packageEnd] + `; import activeMutant "fencepost/test/mutants/active"` + text[packageEnd:], nil
}

// switched is code that behaves as the change while the mutant is active, and as the original otherwise.
func (m *mutant) switched() string {
	// The result of a comparison has no type, so it also fits where a named boolean type is expected.
	isActive := fmt.Sprintf("(activeMutant.Is(%d) == true)", m.number)
	if m.changed == "" {
		return fmt.Sprintf("if !%s { %s }", isActive, m.original)
	}
	return fmt.Sprintf("(%s && (%s) || !%s && (%s))", isActive, m.changed, isActive, m.original)
}
