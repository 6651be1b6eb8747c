// Package humanize formats numbers and failovers as text for people. The console, the status page and the terminal all use it. It is pure.
package humanize

import (
	"fmt"
	"strings"
	"time"

	"fencepost/internal/safetext"
)

// ShardExplanationSection is one section of a shard's explanation in SHOW EXPLANATIONS.
type ShardExplanationSection struct {
	Name      string
	Sentences []string
}

// PrimaryChangeTopic is the topic of SHOW EXPLANATIONS that says when the primary changes.
const PrimaryChangeTopic = "What would change it"

// TopicHeading returns the heading to display for a topic. PrimaryChangeTopic is reworded, because below a problem its name would read as
// the remedy for that problem.
func TopicHeading(topic string) string {
	if topic == PrimaryChangeTopic {
		return "When Fencepost changes the primary"
	}
	return topic
}

// Duration formats d with a suitable unit and about three significant digits.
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

// Bytes formats a size in PostgreSQL's units. It rounds down, so that a text that says "at least" stays true.
func Bytes(n uint64) string {
	units := []string{"bytes", "kB", "MB", "GB", "TB"}
	for n >= 10*1024 && len(units) > 1 {
		n /= 1024
		units = units[1:]
	}
	return fmt.Sprintf("%d %s", n, units[0])
}

// TimeInUTC formats a time in UTC, so that it means the same to every reader.
func TimeInUTC(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// CountWithNoun formats a number followed by a noun, which gets an "s" unless the number is 1.
func CountWithNoun(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// WrapLines breaks text into lines of at most width bytes. A longer word gets a line of its own.
func WrapLines(text string, width int) []string {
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

// ReplaceUnprintableWithSpaces replaces each unprintable character by a space, so that text from clients and servers cannot control a terminal.
func ReplaceUnprintableWithSpaces(s string) string { return safetext.SanitizeLine(s) }

// LSN formats a WAL position as PostgreSQL does.
func LSN(lsn uint64) string { return fmt.Sprintf("%X/%X", lsn>>32, uint32(lsn)) }

// YesNo formats a boolean as the console shows it.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
