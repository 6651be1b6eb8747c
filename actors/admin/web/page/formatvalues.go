package page

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard/story"
)

func formatFailoverDuration(s story.Story, now time.Time) string {
	return humanize.Duration(cmp.Or(s.Elected, now).Sub(s.Lost))
}

func formatOffsetInFailover(s story.Story, at time.Time) string {
	return fmt.Sprintf("%+.3f s", at.Sub(s.Began).Seconds())
}

// describeEvent returns an event's text, prefixed with its host unless the text already names the host.
func describeEvent(e story.Event) string {
	switch {
	case e.Text == "":
		return e.Host
	case strings.Contains(e.Text, e.Host):
		return e.Text
	}
	return e.Host + ": " + e.Text
}

func describeLastProbe(s story.Story, h story.Host) string {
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

// durationHTML formats a duration from a console column for people to read. figure is a number in the given unit, "ms" or "us". The markup
// keeps the exact figure.
func durationHTML(figure, unit string) template.HTML {
	d, err := time.ParseDuration(figure + unit)
	if err != nil { // The column is NULL.
		return ""
	}
	return template.HTML(`<data value="` + escapeSVGText(figure) + `">` + humanize.Duration(d) + `</data>`)
}

// highlightCommands escapes one step of a finding's advice, and wraps the commands in it in <code> elements.
func highlightCommands(step string) template.HTML {
	var marked strings.Builder
	done := 0
	for _, span := range humanize.FindCommandSpans(step) {
		marked.WriteString(escapeSVGText(step[done:span[0]]))
		marked.WriteString("<code>" + escapeSVGText(step[span[0]:span[1]]) + "</code>")
		done = span[1]
	}
	return template.HTML(marked.String() + escapeSVGText(step[done:]))
}
