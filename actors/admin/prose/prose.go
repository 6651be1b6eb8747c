// Package prose writes figures and failovers for people: for the console, the status page and the terminal alike. It is pure.
package prose

import (
	"fmt"
	"strings"
	"time"

	"fencepost/internal/safetext"
)

// Topic is a part of an explanation.
type Topic struct {
	Name      string
	Sentences []string
}

// TopicOfChange is the topic of SHOW EXPLANATIONS that says when the primary changes.
const TopicOfChange = "What would change it"

// Heading is a topic's name for people. Below a problem, TopicOfChange would read as its remedy.
func Heading(topic string) string {
	if topic == TopicOfChange {
		return "When Fencepost changes the primary"
	}
	return topic
}

// Duration writes d for people, with three digits.
func Duration(d time.Duration) string {
	switch {
	case d <= 0:
		return "0"
	case d < 999*time.Microsecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < 999*time.Millisecond:
		return fmt.Sprintf("%.3g ms", d.Seconds()*1000)
	case d < 2*time.Minute:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.3g min", d.Minutes())
	}
	return fmt.Sprintf("%.1f h", d.Hours())
}

// Bytes writes a size for people, in PostgreSQL's units. It rounds down, so that "at least" stays true.
func Bytes(n uint64) string {
	units := []string{"bytes", "kB", "MB", "GB", "TB"}
	for n >= 10*1024 && len(units) > 1 {
		n /= 1024
		units = units[1:]
	}
	return fmt.Sprintf("%d %s", n, units[0])
}

// UTC writes a time so that it means the same to every reader.
func UTC(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// Count writes a number with its noun.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Wrap breaks text into lines of at most width characters, except for longer words.
func Wrap(text string, width int) []string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if n := len(lines) - 1; n >= 0 && len(lines[n])+len(word) < width {
			lines[n] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

// Printable keeps what clients and servers say from controlling a terminal: all that is no character becomes a space.
func Printable(s string) string { return safetext.Line(s) }

// LogPosition is an LSN as PostgreSQL writes it.
func LogPosition(lsn uint64) string { return fmt.Sprintf("%X/%X", lsn>>32, uint32(lsn)) }

// YesNo writes a truth value as the console does.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
