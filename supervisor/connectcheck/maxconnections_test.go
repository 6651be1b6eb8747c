package connectcheck

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestManualHasTheNumberOfOwnConnections(t *testing.T) {
	for page, sentences := range map[string][]string{
		"sizing.md":     {"up to %d connections outside the limit", "Subtract %d for each", "the %d connections of each"},
		"containers.md": {"for %d more connections"},
	} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, sentence := range sentences {
			if want := fmt.Sprintf(sentence, nonPoolConnections); !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q", page, want)
			}
		}
	}
}
