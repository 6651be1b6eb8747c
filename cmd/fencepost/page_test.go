package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// docs/command-line.md has a heading for each command, and names its flags there. Those that many commands share stand once.
func TestCommandLinePage(t *testing.T) {
	page, err := os.ReadFile("../../docs/command-line.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range root().Commands() {
		_, section, found := strings.Cut(string(page), "\n## "+c.Name()+"\n")
		if !found {
			t.Errorf("docs/command-line.md lacks the command %s", c.Name())
		}
		section, _, _ = strings.Cut(section, "\n## ")
		for _, m := range regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[a-z-]+)`).FindAllStringSubmatch(c.Flags().FlagUsages(), -1) {
			where := section
			isOfConsole := c.Flags().Lookup("dsn") != nil && m[1] == "--port"
			if m[1] == "--config" || m[1] == "--dsn" || isOfConsole {
				where = string(page)
			}
			if !strings.Contains(where, "`"+m[1]) {
				t.Errorf("docs/command-line.md lacks %s %s", c.Name(), m[1])
			}
		}
	}
}
