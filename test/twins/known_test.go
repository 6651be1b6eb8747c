package twins

import (
	"flag"
	"slices"
	"strings"
)

var avoidsKnown = flag.Bool("avoid", false, "take the inputs of TestReducedScripts out of the scripts, to look for other differences while it fails")

// withoutKnownInputs removes from a script what the cases of TestReducedScripts need.
func withoutKnownInputs(s Script) Script {
	s.WithoutCatalog = s.WithoutCatalog && !s.readsNumbers()
	for _, step := range s.Steps {
		beginsCopy := false
		for i := range step.Messages {
			m := &step.Messages[i]
			if m.Kind == parse {
				m.SQL = strings.Replace(m.SQL, "COPY common.manifest", "COPY common.missing", 1)
				beginsCopy = beginsCopy || strings.Contains(m.SQL, fromStdin)
			}
			if beginsCopy && m.Kind == syncs {
				m.Cuts = nil
			}
			dropsAll := m.SQL == "DEALLOCATE ALL" || m.SQL == "DISCARD ALL"
			if dropsAll && slices.ContainsFunc(step.Messages[i+1:], func(later Message) bool { return later.Kind == parse }) {
				s.CutsAnswers = false
			}
			sharesBatch := len(step.Messages) > 1 && m.Kind != bind && step.Leave == stays
			if sharesBatch && hasSET(step) && len(m.text()) > analysedBytes-kiB {
				m.Padding = 0
				m.SQL = fillers.ReplaceAllString(m.SQL, filler(kiB))
			}
		}
	}
	return s
}

// hasSET reports whether a step has a text that changes a setting.
func hasSET(step Step) bool {
	return slices.ContainsFunc(step.Messages, func(m Message) bool { return m.Effect&sets != 0 })
}
