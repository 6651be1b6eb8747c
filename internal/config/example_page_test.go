package config

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

const settingsPageHead = "# Every setting\n\n" +
	"[Settings](settings.md) explains how the keys work together. `fencepost example` prints them as [a file](fencepost.toml). Durations are strings with a unit\n" +
	"(`ms`, `s`, `m`, `h`). A *reloadable* key takes effect at SIGHUP or `RELOAD`. This page is generated from the code: `go test ./internal/config -update`.\n"

var (
	exampleSectionLine = regexp.MustCompile(`^#?\[([a-z]+)(\.\w+)?\]$`)
	exampleKeyLine     = regexp.MustCompile(`^#?([a-z_]+) = `)
	pageName           = regexp.MustCompile(`docs/([a-z-]+\.md)`)
)

// settingsPage turns the example file, whose paragraphs each end in a section or a key, into a page with a heading for each key.
func settingsPage() (page string, keys int) {
	var b strings.Builder
	b.WriteString(settingsPageHead)
	prefix := ""
	for paragraph := range strings.SplitSeq(strings.TrimSpace(strings.TrimPrefix(Example(), exampleHead)), "\n\n") {
		lines := strings.Split(paragraph, "\n")
		last, text := lines[len(lines)-1], ""
		for _, line := range lines[:len(lines)-1] {
			text += strings.NewReplacer("<", "&lt;", "*", `\*`).Replace(strings.TrimPrefix(line, "# ")) + "\n"
		}
		text = pageName.ReplaceAllString(text, "[$1]($1)")
		if m := exampleSectionLine.FindStringSubmatch(last); m != nil {
			name := m[1]
			if m[2] != "" {
				name += map[bool]string{false: ".NAME", true: ".NUMBER"}[name == "peers"]
			}
			if m[1] != "fencepost" { // its groups have the headings
				prefix = m[1] + ": "
				fmt.Fprintf(&b, "\n## `[%s]`\n\n%s", name, text)
			}
		} else if m := exampleKeyLine.FindStringSubmatch(last); m != nil {
			keys++
			fmt.Fprintf(&b, "\n### %s%s\n\n%s", prefix, m[1], text)
			if !strings.Contains("\n"+text, "\nDefault ") {
				fmt.Fprintf(&b, "Example: `%s`\n", strings.TrimPrefix(last, "#"))
			}
		} else if prefix == "" {
			fmt.Fprintf(&b, "\n## `[fencepost]` %s\n", strings.Trim(last, "#- "))
		}
	}
	return b.String(), keys
}

// docs/all-settings.md has a heading, and so a link, for each setting.
func TestAllSettingsPage(t *testing.T) {
	const path = "../../docs/all-settings.md"
	want, keys := settingsPage()
	if all := len(fencepostSettings) + len(shardSettings) + len(databaseSettings) + len(userSettings) + len(fleetSettings) + len(peerSettings); keys != all {
		t.Errorf("the page has %d of %d settings", keys, all)
	}
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Fatalf("docs/all-settings.md is out of date (%v); run go test ./internal/config -update", err)
	}
}
