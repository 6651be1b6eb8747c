package page

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard/story"
)

func pause(s story.Story, now time.Time) string {
	return prose.Duration(cmp.Or(s.Elected, now).Sub(s.Lost))
}

func since(s story.Story, at time.Time) string {
	return fmt.Sprintf("%+.3f s", at.Sub(s.Began).Seconds())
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

// withUnit writes a duration of the console, which is a number of "ms" or "us", for people. The markup keeps the exact figure.
func withUnit(figure, unit string) template.HTML {
	d, err := time.ParseDuration(figure + unit)
	if err != nil { // It is NULL.
		return ""
	}
	return template.HTML(`<data value="` + escape(figure) + `">` + prose.Duration(d) + `</data>`)
}

// commands marks the commands in a step.
func commands(step string) template.HTML {
	var marked strings.Builder
	done := 0
	for _, span := range prose.Commands(step) {
		marked.WriteString(escape(step[done:span[0]]))
		marked.WriteString("<code>" + escape(step[span[0]:span[1]]) + "</code>")
		done = span[1]
	}
	return template.HTML(marked.String() + escape(step[done:]))
}
