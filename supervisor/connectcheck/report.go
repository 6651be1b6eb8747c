package connectcheck

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"fencepost/internal/safetext"
)

// report writes the output of check --connect, and remembers whether any line was a warning.
type report struct {
	out             io.Writer
	hasWarned       bool
	isConfigFromURL bool // The settings were derived from a connection URL.
}

func (r *report) warn(subject, format string, a ...any) {
	r.hasWarned = true
	r.printLine("%s: warning: %s", subject, fmt.Sprintf(format, a...))
}

// printNote writes a line that does not count as a warning. Use it for things that were not tested, or that may well be intended.
func (r *report) printNote(subject, format string, a ...any) {
	r.printLine("%s: note: %s", subject, fmt.Sprintf(format, a...))
}

// printLine writes one line. It escapes unsafe characters and turns line breaks into spaces, so that text from a server can neither control
// the terminal nor begin a line of its own.
func (r *report) printLine(format string, a ...any) {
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

// joinFirstFew lists the first few of the distinct names, and counts the others.
func joinFirstFew(names []string) string {
	const most = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
