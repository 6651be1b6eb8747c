package top

import (
	"errors"
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/test/kit/script"
)

// "answer" has a line for each row: the number of its table, then column=value. "press" has keys. Both show the screen; > is reversed.
func TestScripts(t *testing.T) {
	t.Parallel()
	script.Run(t, func() func(*script.Words, string) string {
		m, now := &model{address: "m1"}, time.Time{}
		return func(command *script.Words, lines string) (out string) {
			switch command.Verb {
			case "answer":
				tables := make([][]row, 4)
				for line := range strings.Lines(strings.ReplaceAll(lines, "ESC", "\x1b")) {
					r := row{}
					for field := range strings.FieldsSeq(line[1:]) {
						name, value, _ := strings.Cut(field, "=")
						r[name] = value
					}
					tables[line[0]-'0'] = append(tables[line[0]-'0'], r)
				}
				now = now.Add(2 * time.Second)
				m.applyResults(now, tables)
			case "press":
				for key := range strings.FieldsSeq(lines) {
					if key == "lost" {
						m.clearAfterError(errors.New("EOF"))
					} else if m.handleKey(key); m.confirmedCommand != "" {
						out, m.confirmedCommand = out+"sent: "+m.confirmedCommand+"\n", ""
					}
				}
			}
			for _, l := range m.renderScreen(80, 8)[4:] {
				if text := strings.TrimRight(humanize.ReplaceUnprintableWithSpaces(l.text), " "); text != "" && text != defaultKeyHelp && text != fleetTabKeyHelp {
					out += map[bool]string{true: ">", false: "|"}[l.style.HasReverse()] + text + "\n"
				}
			}
			return out
		}
	})
}
