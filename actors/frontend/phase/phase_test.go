package phase

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/test/kit/script"
)

// Each line of "run" is a phase to enter; "table" lists all transitions.
func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		return func(command *script.Words, lines string) string {
			var out strings.Builder
			if command.Verb == "table" {
				for p := range Ended + 1 {
					fmt.Fprintf(&out, "%s (%s):", p, p.ShowClientsState())
					for to := range Ended + 1 {
						if p.CanTransitionTo(to) {
							fmt.Fprint(&out, " ", to)
						}
					}
					out.WriteString("\n")
				}
				return out.String()
			}
			now := Login
			for name := range strings.SplitSeq(lines, "\n") {
				if to := Phase(slices.Index(names[:], name)); now.CanTransitionTo(to) {
					now = to
					fmt.Fprintln(&out, now)
				} else {
					fmt.Fprintf(&out, "%s: REFUSED in %s\n", to, now)
				}
			}
			return out.String()
		}
	})
}
