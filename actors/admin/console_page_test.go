package admin

import (
	"os"
	"strings"
	"testing"

	"fencepost/actors/admin/show"
)

// docs/console.md has a heading, and so a link, for each view and for each command of an admin.
func TestConsolePage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/console.md")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"show help", "set", "reset queries"}
	for name := range show.TableBuilders {
		names = append(names, "show "+name)
	}
	for name := range show.ScopedTableBuilders {
		names = append(names, "show "+name)
	}
	for name, c := range commands {
		if c.admin {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if heading := "### " + strings.ToUpper(name); !strings.Contains(string(page), "\n"+heading+"\n") {
			t.Errorf("docs/console.md lacks the heading %q", heading)
		}
	}
}
