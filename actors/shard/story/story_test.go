package story

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/test/kit/script"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// Each line of a script begins with its time.
func TestScripts(t *testing.T) {
	t.Parallel()
	script.Run(t, func() func(*script.Words, string) string {
		return func(_ *script.Words, lines string) (out string) {
			var b Book
			for line := range strings.Lines(lines) {
				w := script.Parse(t, "at "+line)
				switch now := epoch.Add(w.NextDuration()); w.Next() {
				case "view":
					var hosts []Host
					for _, said := range w.List("b") {
						hosts = append(hosts, Host{Addr: "b", Said: State{Tone: Reads, Label: said}, Asked: now})
					}
					if b.Decided(now, Primary{Host: w.Text("primary", "")}, "", w.Has("doubted"), hosts) != nil {
						out += fmt.Sprintln("complete at", now.Sub(epoch))
					}
				case "note":
					b.Note(Event{At: now, Kind: w.Next()})
				case "report":
					b.Reported(now, w.Next(), w.Next(), State{Label: w.Next()}, w.Has("primary"))
				case "grant":
					b.Granted(now, epoch.Add(w.Duration("asked", 0)), w.Next())
				case "refuse":
					b.Refused(now, epoch.Add(w.Duration("asked", 0)))
				case "loss":
					b.Loss(now, w.Next())
				}
			}
			for _, s := range b.Stories() {
				c := s.Clients
				out += fmt.Sprintf("%s to %s, began %v: %d served, %d refused, longest %v, losses %v\n", s.From.Host, s.To.Host, s.Began.Sub(epoch), c.Served, c.Refused, c.Longest, c.Losses)
				for _, e := range s.Events {
					out += "  " + strings.Join(strings.Fields(fmt.Sprintln(e.At.Sub(epoch), e.Member, e.Kind, e.Host)), " ") + "\n"
				}
				for _, band := range s.Bands {
					out += fmt.Sprintf("  band %q %q\n", band.Name, band.Steps)
				}
			}
			return out
		}
	})
}

// A failover that begins during the epilogue of another gets its own counts of commits.
func TestCommitsOfTwoFailovers(t *testing.T) {
	var b Book
	b.Decided(epoch, Primary{Host: "a"}, "", false, nil)
	b.Decided(epoch.Add(time.Second), Primary{Host: "b"}, "", false, nil)
	b.Commit(epoch.Add(time.Second), "committed")
	b.Commit(epoch.Add(time.Second), "not_committed")
	b.Decided(epoch.Add(1500*time.Millisecond), Primary{Host: "b"}, "", false, nil)
	b.Decided(epoch.Add(2*time.Second), Primary{Host: "b"}, "", true, nil)
	b.Commit(epoch.Add(2*time.Second), "unknown")
	b.Decided(epoch.Add(2100*time.Millisecond), Primary{}, "", true, nil)
	all := b.Stories()
	if len(all) != 2 {
		t.Fatalf("%d stories", len(all))
	}
	first, second := all[0].Clients.Commits, all[1].Clients.Commits
	if first != (Commits{Found: 1, NotFound: 1}) || second != (Commits{Unknown: 1}) {
		t.Errorf("%+v, then %+v", first, second)
	}
}

func TestBounds(t *testing.T) {
	t.Parallel()
	var b Book
	for i := range 1000 {
		now := epoch.Add(time.Duration(i) * time.Millisecond)
		b.Decided(now, Primary{Host: fmt.Sprint(min(i, 100))}, "", i%2 == 0, nil)
		b.Reported(now, fmt.Sprint(i%50), fmt.Sprint(i), State{}, true)
	}
	all := b.Stories()
	if s := all[len(all)-1]; len(all) != kept || len(s.Events) != maxEvents || s.Omitted == 0 || len(s.Bands) != maxBands || len(s.Bands[0].Steps) != maxSteps || s.ID == all[0].ID {
		t.Errorf("%d stories, the last: %+v", len(all), s)
	}
}
