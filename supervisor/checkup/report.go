package checkup

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"fencepost/internal/safetext"
)

// report writes the lines of a checkup, and remembers whether one was a warning.
type report struct {
	out       io.Writer
	hasWarned bool
	isOfURL   bool // The settings were made of a URL.
}

func (r *report) warn(subject, format string, a ...any) {
	r.hasWarned = true
	r.say("%s: warning: %s", subject, fmt.Sprintf(format, a...))
}

// note is for what was not tested, and for what may well be intended.
func (r *report) note(subject, format string, a ...any) {
	r.say("%s: note: %s", subject, fmt.Sprintf(format, a...))
}

// say writes one line. What a server has sent stays text: it neither steers the terminal nor begins a line of its own.
func (r *report) say(format string, a ...any) {
	var line strings.Builder
	for _, c := range fmt.Sprintf(format, a...) {
		switch {
		case unicode.IsSpace(c):
			line.WriteByte(' ')
		case !safetext.IsUnsafe(c):
			line.WriteRune(c)
		default:
			line.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		}
	}
	fmt.Fprintln(r.out, line.String())
}

// some lists the first few of the distinct names, and counts the others.
func some(names []string) string {
	const most = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
