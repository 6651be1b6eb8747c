package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/role"
	"fencepost/test/kit/script"
)

// scene is one machine, driven by text. 10 ms pass before every event; answers were asked for 5 ms before they come unless
// they say otherwise.
//
//	new unhealthy=10s ratio=0.6 min-time=30s     a machine, and the time is 0 again
//	resume HOST                                  one after a restart of the shard's actor
//	run                                          one event a line, answered by the effects it had, one a line:
//	  +100ms                                     time passes (no event)
//	  connect HOST [N times]    lost HOST [CODE] [N times] [opened=1s ago] [at=1s ago]    closed HOST [N times]
//	  connect-failed HOST [CODE]    heard HOST    monitor HOST KIND [asked=1s ago]    answered HOST [in-recovery] [asked=1s ago]
//	  proven HOST [asked=1s ago]    elected [HOST]    notice HOST CODE    source HOST    host-gone HOST
//	  configure key=value...    tick    nonsense
//	state
type scene struct {
	script.Clock
	m     *Machine
	cfg   Config
	check *oracle
}

func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		s := &scene{}
		return func(w *script.Words, lines string) string {
			switch w.Verb {
			case "new":
				s.Now, s.cfg = script.Start, configured(w, Defaults())
				s.m, s.check = New(s.Now, s.cfg), newOracle(s.Now, s.cfg, "")
			case "resume":
				h := role.Host(w.Next())
				s.Now, s.cfg = script.Start, Defaults()
				s.m, s.check = Resume(s.Now, s.cfg, h), newOracle(s.Now, s.cfg, h)
			case "run":
				return s.Lines(w, lines, 10*time.Millisecond, s.line)
			case "state":
				return s.state()
			default:
				w.T.Fatalf("unknown command %q", w.Verb)
			}
			return ""
		}
	})
}

func configured(w *script.Words, cfg Config) Config {
	cfg.UnhealthyAfter, cfg.MinTime = w.Duration("unhealthy", cfg.UnhealthyAfter), w.Duration("min-time", cfg.MinTime)
	if ratio := w.Text("ratio", ""); ratio != "" {
		fmt.Sscan(ratio, &cfg.DisconnectRatio)
	}
	return cfg
}

func (s *scene) line(w *script.Words) (out []string) {
	times := w.Times()
	ev := s.event(w)
	for range times {
		effects, err := s.check.feed(s.m, s.Now, ev)
		for _, e := range effects {
			out = append(out, e.String())
		}
		if err != nil {
			out = append(out, "INVARIANT: "+err.Error())
		}
	}
	return out
}

var monitors = []string{"up", "lost", "refused", "reset", "unreachable", "starting", "login", "invalid"}

func (s *scene) event(w *script.Words) Event {
	ago := func(key string) time.Time { // zero without the key
		if d := w.Duration(key, -1); d >= 0 {
			return s.Now.Add(-d)
		}
		return time.Time{}
	}
	asked := s.Now.Add(-w.Duration("asked", 5*time.Millisecond))
	switch w.Verb {
	case "tick":
		return Tick{}
	case "configure":
		s.cfg = configured(w, s.cfg)
		return Configure{s.cfg}
	case "nonsense":
		return nil
	}
	opened, at, h := ago("opened"), ago("at"), role.Host(w.Next())
	switch w.Verb {
	case "connect":
		return Connected{h}
	case "lost":
		return Disconnected{Host: h, Code: w.Next(), Opened: opened, At: at}
	case "closed":
		return Disconnected{Host: h, Expected: true, Opened: opened}
	case "connect-failed":
		return ConnectFailed{Host: h, Code: w.Next(), At: at}
	case "heard":
		return Heard{Host: h, At: at}
	case "monitor":
		return MonitorState{h, Monitor(slices.Index(monitors, w.Next())), asked}
	case "answered":
		return MonitorAnswered{h, asked, w.Has("in-recovery")}
	case "proven":
		return Proven{h, asked}
	case "elected":
		return Elected{h}
	case "notice":
		return ShutdownNotice{h, w.Next()}
	case "source":
		return SourceSaysFailover{h, "the manager says so"}
	case "host-gone":
		return HostGone{h}
	}
	w.T.Fatalf("unknown event %q", w.Verb)
	return nil
}

func (s *scene) state() string {
	var out strings.Builder
	open, total, lost := s.m.Connections()
	fmt.Fprintf(&out, "%v since %v: %s\n%q: %d open, %d lost of %d\n", s.m.State(), s.m.Since().Sub(script.Start), s.m.Reason(), s.m.Host(), open, lost, total)
	if next := s.m.Next(); !next.IsZero() {
		fmt.Fprintf(&out, "next in %v\n", next.Sub(s.Now))
	}
	return out.String()
}
