package demo

import (
	"strings"
	"testing"
)

func TestStatusDoesNotScrollATerminal(t *testing.T) {
	for isTerminal, wantLines := range map[bool]int{true: 3, false: 33} {
		var out strings.Builder
		s := &screen{out: &out, isTerminal: isTerminal}
		s.say("instructions")
		for range 30 {
			s.status("figures")
		}
		s.status("figures\nerrors")
		if got := out.String(); strings.Count(got, "\n") != wantLines || strings.Contains(got, "\x1b") != isTerminal {
			t.Errorf("terminal %t: %q", isTerminal, got)
		}
	}
}
