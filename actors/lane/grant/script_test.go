package grant

import (
	"fmt"
	"testing"
	"time"

	"fencepost/internal/role"
	"fencepost/test/kit/script"
)

// scene weighs connections by text. Times are milliseconds of one clock. What is set stays until it is set again.
//
//	run                                one line each:
//	  view [floor=N] [system=N] [no-timelines] [static] [read-only]
//	  mode auto|always|off
//	  doubt none | doubt since=N       doubt rose at N
//	  republished yes|no               the shard has another view by now
//	  stood-still yes|no               this process did not run, and the hosts have not been asked since
//	  weigh CONNECTION...              answered by the worth and the rule that decided
//	  after [elected] [waiting] [retiring] [paused] CONNECTION...   the answer to a fence: what comes next
//	  unanswered for=N [deadline=N] [waiting]                       a fence without an answer, N after it was begun
//
// A CONNECTION is elected unless it says other-host; "unknown" for one whose server was never asked, else what the server said:
// timeline=N (1), system=N (7), recovery, read-only, no-timelines, asked=N (0). void: it was made void since. pooled: another
// pooler is in between. for-this, under-other-view: what the answer was given for, earlier unless it says so.
type scene struct {
	view  View
	mode  Mode
	doubt Doubt
}

func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		s, clock := &scene{}, &script.Clock{Now: script.Start}
		return func(w *script.Words, lines string) string { return clock.Lines(w, lines, 0, s.line) }
	})
}

func (s *scene) line(w *script.Words) []string {
	switch w.Verb {
	case "view":
		s.view = View{Static: w.Has("static"), Floor: script.Number(w, "floor", uint32(0)), SystemID: script.Number(w, "system", uint64(0)), NoTimelines: w.Has("no-timelines"),
			ReadOnly: w.Has("read-only")}
	case "mode":
		s.mode = map[string]Mode{"auto": Auto, "always": Always, "off": Off}[w.Next()]
	case "doubt":
		s.doubt.Raised, s.doubt.Since = !w.Has("none"), at(w, "since", 0)
	case "republished":
		s.doubt.Republished = w.Next() == "yes"
	case "stood-still":
		s.doubt.StoodStill = w.Next() == "yes"
	case "weigh":
		worth, why := Weigh(s.view, s.mode, s.doubt, connection(w))
		return []string{fmt.Sprintf("%s: %s", worth, why)}
	case "after":
		f := Fenced{Elected: w.Has("elected"), Waiting: w.Has("waiting"), Retiring: w.Has("retiring"), Paused: w.Has("paused")}
		c := connection(w)
		c.Elected = f.Elected
		worth, why := Weigh(s.view, s.mode, s.doubt, c)
		f.Worth = worth
		return []string{fmt.Sprintf("%s (%s: %s)", After(f), worth, why)}
	case "unanswered":
		limit := int(Limit / time.Millisecond)
		return []string{Unanswered(at(w, "for", 0), script.Start, at(w, "deadline", limit), script.Start.Add(Limit), w.Has("waiting")).String()}
	default:
		w.T.Fatalf("unknown verb %q", w.Verb)
	}
	return nil
}

func connection(w *script.Words) Connection {
	c := Connection{Elected: !w.Has("other-host"), Shadowed: w.Has("pooled")}
	switch {
	case w.Has("for-this"):
		c.Answer = ForThis
	case w.Has("under-other-view"):
		c.Answer = UnderOtherView
	}
	if w.Has("unknown") {
		return c
	}
	c.Known = &role.Proof{Asked: at(w, "asked", 0), Identity: role.Identity{
		Timeline: script.Number(w, "timeline", uint32(1)), SystemID: script.Number(w, "system", uint64(7)),
		InRecovery: w.Has("recovery"), ReadOnly: w.Has("read-only"), NoTimelines: w.Has("no-timelines"),
	}}
	if !w.Has("void") {
		c.Proof = c.Known
	}
	return c
}

// at is a time of the script's clock, in milliseconds.
func at(w *script.Words, key string, without int) time.Time {
	return script.Start.Add(time.Duration(script.Number(w, key, without)) * time.Millisecond)
}
