package pool

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/monotime"
	"fencepost/test/kit/script"
)

// scene is one machine, driven by text. Backends are called s1, s2 ... in the order in which they were dialled, waiters by
// the name their checkout gave them.
//
//	new min=1 idle=10s lifetime=1h retry=15s concurrency=8 round-robin sessions size=4   a machine, and the time is 0 again
//	run                        one event a line, answered by the effects it had:
//	  +100ms                   time passes (no event)
//	  checkout NAME [LIMIT]    abandon NAME
//	  checkin SLOT clean|dirty|broken             opened SLOT    failed SLOT [busy|denied]    cleaned SLOT    lost SLOT
//	  permits N   tick   warm N   pause   resume   reconnect   drain   give-up   configure key=value...
//	  withdraw NAME...         rejoin NAME        kick   abort   setback              retire SLOT
//	  open-extra               grant-extra SLOT NAME
//	state                      waiters and backends
//
// After every event the invariants are checked.
type scene struct {
	script.Clock
	m       *Machine
	cfg     Config
	slots   map[string]*Slot
	names   map[*Slot]string
	waiters map[string]*Waiter
	turn    uint64
}

func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		s := &scene{}
		return func(w *script.Words, lines string) string {
			switch w.Verb {
			case "new":
				cfg := configured(w, Config{Concurrency: 8})
				*s = scene{Clock: script.Clock{Now: script.Start}, m: New(cfg), cfg: cfg, slots: map[string]*Slot{}, names: map[*Slot]string{}, waiters: map[string]*Waiter{}}
				return ""
			case "run":
				var out strings.Builder
				for line := range strings.SplitSeq(lines, "\n") {
					fmt.Fprintf(&out, "%-26s %s\n", line, s.line(w.T, line))
				}
				return out.String()
			case "state":
				return s.state()
			}
			w.T.Fatalf("unknown command %q", w.Verb)
			return ""
		}
	})
}

func configured(w *script.Words, cfg Config) Config {
	if no := w.Text("no-host", ""); no != "" {
		cfg.NoHost = no == "yes"
	}
	cfg.MinSize, cfg.Concurrency, cfg.PoolSize = script.Number(w, "min", cfg.MinSize), script.Number(w, "concurrency", cfg.Concurrency), script.Number(w, "size", cfg.PoolSize)
	cfg.IdleTimeout, cfg.Lifetime, cfg.RetryMax = w.Duration("idle", cfg.IdleTimeout), w.Duration("lifetime", cfg.Lifetime), w.Duration("retry", cfg.RetryMax)
	cfg.Sessions, cfg.RoundRobin = w.Has("sessions") || cfg.Sessions, w.Has("round-robin") || cfg.RoundRobin
	return cfg
}

func (s *scene) line(t *testing.T, line string) string {
	if s.Passes(t, line) {
		return fmt.Sprintf("t=%s", s.Now.Sub(script.Start))
	}
	w := script.Parse(t, line)
	defer w.Done()
	var effects []string
	for _, e := range s.step(w) {
		effects = append(effects, s.effect(e))
	}
	if effects == nil {
		effects = []string{"-"}
	}
	text := strings.Join(effects, ", ")
	if err := s.m.Check(monotime.FromTime(s.Now)); err != nil {
		text += "\nINVARIANT: " + err.Error()
	}
	return text
}

func (s *scene) step(w *script.Words) []Effect {
	slot := func() *Slot {
		name := w.Next()
		if s.slots[name] == nil {
			w.T.Fatalf("no backend %s", name)
		}
		return s.slots[name]
	}
	waiter := func() *Waiter { return s.waiters[w.Next()] }
	var ev Event
	switch w.Verb {
	case "checkout":
		name := w.Next()
		x := s.waiters[name]
		if x == nil {
			x = &Waiter{Owner: name}
			s.waiters[name] = x
		}
		s.turn++
		x.Enqueued, x.Turn = monotime.FromTime(s.Now), s.turn
		if limit := w.NextDuration(); limit > 0 {
			x.Deadline = monotime.FromTime(s.Now).Add(limit)
		}
		return s.m.Checkout(monotime.FromTime(s.Now), x)
	case "checkin":
		return s.m.Checkin(monotime.FromTime(s.Now), slot(), map[string]Condition{"clean": Clean, "dirty": Dirty, "broken": Broken}[w.Next()])
	case "withdraw":
		names := w.All()
		s.m.Withdraw(func(x *Waiter) bool { return slices.Contains(names, x.Owner.(string)) })
		return nil
	case "configure":
		s.cfg = configured(w, s.cfg)
		ev = Configure{s.cfg}
	case "abandon":
		ev = Abandon{waiter()}
	case "rejoin":
		ev = Rejoin{waiter()}
	case "opened":
		ev = Opened{slot()}
	case "failed":
		ev = DialFailed{Slot: slot(), Answer: map[string]Answer{"": NoAnswer, "busy": Busy, "denied": Denied}[w.Next()]}
	case "cleaned":
		ev = Cleaned{slot()}
	case "lost":
		ev = Lost{slot()}
	case "permits":
		ev = Permits{script.NextNumber[int](w)}
	case "open-extra":
		ev = OpenExtra{}
	case "grant-extra":
		ev = GrantExtra{slot(), waiter()}
	case "give-up":
		ev = GiveUp{}
	case "retire":
		ev = Retire{Slot: slot()}
	case "warm":
		ev = Warm{script.NextNumber[int](w)}
	default:
		ev = map[string]Event{"tick": Tick{}, "pause": Pause{}, "resume": Resume{}, "reconnect": Reconnect{}, "drain": Drain{}, "kick": Kick{}, "abort": Abort{}, "setback": Setback{}}[w.Verb]
	}
	return s.m.Step(monotime.FromTime(s.Now), ev)
}

func (s *scene) effect(e Effect) string {
	if e.Kind == Dial {
		name := fmt.Sprintf("s%d", len(s.slots)+1)
		s.slots[name], s.names[e.Slot] = e.Slot, name
	}
	text := e.Kind.String()
	if e.N > 0 {
		text += fmt.Sprintf(" %d", e.N)
	}
	if e.Slot != nil {
		text += " " + s.names[e.Slot]
	}
	if e.Waiter != nil {
		text += fmt.Sprintf(" %v", e.Waiter.Owner)
	}
	if e.Why != WhyNone {
		text += fmt.Sprintf(" (%s)", e.Why)
	}
	return text
}

func (s *scene) state() string {
	var out strings.Builder
	out.WriteString("waiting:")
	for w := s.m.waiters.first; w != nil; w = w.next {
		fmt.Fprintf(&out, " %v", w.Owner)
	}
	out.WriteString("\n")
	for st := Dialling; st <= Closing; st++ {
		if s.m.Count(st) == 0 {
			continue
		}
		fmt.Fprintf(&out, "%s:", st)
		slots := s.m.slots
		if st == Idle {
			slots = s.m.idle
		}
		for _, sl := range slots {
			if sl.State() == st {
				out.WriteString(" " + s.names[sl])
				if sl.Retiring() {
					out.WriteString("(retiring)")
				}
			}
		}
		out.WriteString("\n")
	}
	for _, f := range []struct {
		name string
		on   bool
	}{{"paused", s.m.Paused()}, {"failing", s.m.Failing()}, {"busy", s.m.Busy()}} {
		if f.on {
			out.WriteString(f.name + "\n")
		}
	}
	return out.String()
}
