package page

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/shard/story"
)

// Title says how a failover ended.
func Title(s story.Story) string {
	switch s.To.Host {
	case "":
		return "No primary since writes left " + s.From.Host
	case s.From.Host:
		return "Writes paused, then resumed on " + s.To.Host
	}
	return fmt.Sprintf("Writes moved from %s to %s", s.From.Host, s.To.Host)
}

func pause(s story.Story, now time.Time) string { return Duration(cmp.Or(s.Elected, now).Sub(s.Lost)) }

func since(s story.Story, at time.Time) string {
	return fmt.Sprintf("%+.3f s", at.Sub(s.Began).Seconds())
}

// Summary says what a failover meant for clients.
func Summary(s story.Story) string {
	c := &s.Clients
	text := fmt.Sprintf("%s waited and got the primary; %d refused.", Count(c.Served, "request"), c.Refused)
	if s.Elected.IsZero() {
		text = fmt.Sprintf("%s waiting now; %d refused so far.", Count(c.Waiting, "request"), c.Refused)
	}
	var losses []string
	for _, code := range slices.Sorted(maps.Keys(c.Losses)) {
		if code == "" {
			losses = append(losses, fmt.Sprintf("%d noticed nothing", c.Losses[code]))
		} else {
			losses = append(losses, fmt.Sprintf("%d got error %s", c.Losses[code], code))
		}
	}
	if losses != nil {
		text += " Clients that lost a server connection: " + strings.Join(losses, ", ") + "."
	}
	if s.Tail != "" {
		text += " In this failover " + s.Tail + "."
	}
	return text
}

// sentence is an event's text with its host in front, unless the text names it.
func sentence(e story.Event) string {
	switch {
	case e.Text == "":
		return e.Host
	case strings.Contains(e.Text, e.Host):
		return e.Text
	}
	return e.Host + ": " + e.Text
}

func lastWord(s story.Story, h story.Host) string {
	text := "never answered"
	if !h.Asked.IsZero() {
		text = fmt.Sprintf("%s (asked at %+.3f s)", h.Said, h.Asked.Sub(s.Began).Seconds())
	}
	if h.LSN != 0 {
		text += fmt.Sprintf(", WAL at %X/%X", h.LSN>>32, uint32(h.LSN))
	}
	if h.Failure != "" {
		text += "; then " + h.Failure
	}
	return text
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
