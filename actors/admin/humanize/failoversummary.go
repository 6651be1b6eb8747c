package humanize

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"fencepost/actors/shard/story"
)

// FailoverTitle says how a failover ended, or that there is still no primary.
func FailoverTitle(s story.Story) string {
	switch s.To.Host {
	case "":
		return "No primary since writes left " + s.From.Host
	case s.From.Host:
		return "Writes paused, then resumed on " + s.To.Host
	}
	return fmt.Sprintf("Writes moved from %s to %s", s.From.Host, s.To.Host)
}

// FailoverClientImpact says what a failover meant for clients.
func FailoverClientImpact(s story.Story) string {
	c := &s.Clients
	text := fmt.Sprintf("%s waited and then ran on the primary; %d refused.", CountWithNoun(c.Served, "request"), c.Refused)
	if s.Elected.IsZero() {
		text = fmt.Sprintf("%s waiting now; %d refused so far.", CountWithNoun(c.Waiting, "request"), c.Refused)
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
	if c.Commits != (story.Commits{}) {
		text += fmt.Sprintf(" Unanswered commits: %d found, %d not found, %d left unknown.", c.Commits.Found, c.Commits.NotFound, c.Commits.Unknown)
	}
	if s.Tail != "" {
		text += " In this failover " + s.Tail + "."
	}
	return text
}
