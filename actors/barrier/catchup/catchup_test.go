package catchup

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
	"fencepost/test/kit/script"
)

// TestScripts plays testdata. The events:
//
//	view [epoch=1] [primary=p] [timeline=1] standbys=a,b [aurora]
//	read NAME [wait=20ms] [beside=0] [host=HOST]
//	position END [flushed=END] [xmax=END] [ended=XMAX] [timeline=1] [system=7] [serializable]
//	replay HOST POSITION [timeline=1] [received=POSITION] [xmin=0] [xmax=XMIN, or else POSITION] [system=7] [promoted]
//	failed HOST
//	tick    lets the time pass that is Due
func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		var m Machine
		clock := script.Clock{Now: script.Start}
		return func(command *script.Words, lines string) string {
			return clock.Lines(command, lines, 0, func(w *script.Words) (said []string) {
				if w.Verb == "tick" {
					if m.Due().IsZero() {
						return []string{"none is due"}
					}
					if m.Due().After(clock.Now) {
						clock.Now = m.Due()
					}
					said = append(said, fmt.Sprint("at ", clock.Now.Sub(script.Start)))
				}
				for _, e := range m.Step(clock.Now, event(&m, w)) {
					said = append(said, tell(e))
				}
				return said
			})
		}
	})
}

func event(m *Machine, w *script.Words) *Event {
	server := func() *role.Proof {
		return &role.Proof{Identity: role.Identity{SystemID: script.Number(w, "system", uint64(7))}}
	}
	switch w.Verb {
	case "view":
		v := View{Epoch: script.Number(w, "epoch", uint64(1)), Primary: w.Text("primary", "p"), Timeline: script.Number(w, "timeline", uint32(1)), SystemID: 7,
			Standbys: w.List("standbys")}
		if w.Has("aurora") {
			v.Against = reads.NoPosition
		}
		return &Event{Kind: Viewed, View: v}
	case "read":
		return &Event{Kind: Arrived, Waiter: &Waiter{Owner: w.Next(), Wait: w.Duration("wait", 20*time.Millisecond), Beside: script.Number(w, "beside", 0),
			Host: w.Text("host", "")}}
	case "position":
		end, s := script.NextNumber[uint64](w), server()
		s.Timeline = script.Number(w, "timeline", uint32(1))
		xmax := script.Number(w, "xmax", end)
		return &Event{Kind: Positioned, Host: m.view.Primary, Server: s, Position: role.Position{End: end, Flushed: script.Number(w, "flushed", end),
			Xmax: xmax, Ended: script.Number(w, "ended", xmax), Serializable: w.Has("serializable")}}
	case "replay":
		host, at := w.Next(), script.NextNumber[uint64](w)
		xmin := script.Number(w, "xmin", uint64(0))
		return &Event{Kind: Replayed, Host: host, Server: server(), Replay: role.Replay{InRecovery: !w.Has("promoted"), Replayed: at,
			Received: script.Number(w, "received", at), Xmin: xmin, Xmax: script.Number(w, "xmax", cmp.Or(xmin, at)), Timeline: script.Number(w, "timeline", uint32(1))}}
	case "failed":
		return &Event{Kind: Failed, Host: w.Next()}
	case "tick":
		return &Event{}
	}
	w.T.Fatalf("no such event: %s", w.Verb)
	return nil
}

func tell(e Effect) string {
	switch {
	case e.Kind != Release:
		return [...]string{AskPrimary: "ask the primary", AskStandby: "ask", Drop: "drop", Forked: "report the fork of", Bug: "bug"}[e.Kind] + " " + e.Host
	case e.Why != 0:
		return fmt.Sprintf("%s goes to the primary: %v", e.Waiter.Owner, e.Why)
	}
	var hosts []string
	for _, s := range e.Waiter.Clearance.Standbys {
		hosts = append(hosts, s.Host)
	}
	return fmt.Sprintf("%s passes %d at %s", e.Waiter.Owner, e.Waiter.Clearance.End, strings.Join(hosts, ","))
}

func TestAdmits(t *testing.T) {
	at := func(s int) time.Time { return script.Start.Add(time.Duration(s) * time.Second) }
	login := func(started, when int, replayed uint64) *role.Proof {
		return &role.Proof{Identity: role.Identity{InRecovery: true, SystemID: 7, Started: at(started), Replayed: replayed}, Asked: at(when), Answered: at(when)}
	}
	clearance := Clearance{Primary: "p", Epoch: 3, Asked: at(19), End: 100, Standbys: []Standby{{"a", login(0, 10, 0), at(20)}}}
	promoted, foreign := login(0, 5, 100), login(0, 15, 100)
	promoted.InRecovery, foreign.SystemID = false, 8
	for name, c := range map[string]struct {
		clearance *Clearance
		host      string
		login     *role.Proof
		want      Admission
	}{
		"open when the position was asked for": {&clearance, "a", login(0, 19, 50), Admitted},
		"opened in that moment":                {&clearance, "a", login(0, 20, 50), Unknown},
		"opened later, after a crash":          {&clearance, "a", login(0, 21, 99), Unknown},
		"opened later, at the position":        {&clearance, "a", login(0, 21, 100), Admitted},
		"to the address's former server":       {&clearance, "a", login(-1, 5, 200), Outlived},
		"to its next server":                   {&clearance, "a", login(1, 15, 200), Moved},
		"to another cluster":                   {&clearance, "a", foreign, Moved},
		"to a promoted server":                 {&clearance, "a", promoted, Unknown},
		"to another host":                      {&clearance, "b", login(0, 5, 200), Unknown},
		"never asked":                          {&clearance, "a", nil, Unknown},
		"no clearance":                         {&Clearance{}, "a", login(0, 5, 200), Unknown},
		"lagging":                              {&Unproved, "b", login(0, 5, 0), Admitted},
		"lagging, to a promoted server":        {&Unproved, "b", promoted, Unknown},
	} {
		if got := c.clearance.Admits(c.host, c.login); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
	if !clearance.Holds("p", 3, time.Time{}) || !clearance.Holds("p", 3, at(18)) || !Unproved.Holds("", 4, at(30)) {
		t.Error("a clearance does not hold")
	}
	if clearance.Holds("q", 3, time.Time{}) || clearance.Holds("p", 4, time.Time{}) || clearance.Holds("p", 3, at(19)) || new(Clearance).Holds("", 0, time.Time{}) {
		t.Error("the clearance of a deposed or doubted primary holds")
	}
}

// In any order of commits, replay, arrivals, answers and losses each read is released once and in time, and passes only where all commits before
// it are. A server makes its answer at some moment between the question and the answer's arrival.
func TestRandomOrders(t *testing.T) {
	passed := 0
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var m Machine
		now, server := script.Start, &role.Proof{Identity: role.Identity{Timeline: 1}}
		inserted, committed, commits := uint64(100), uint64(100), uint64(3)
		replayed := map[string]uint64{"a": 50, "b": 50}
		xmaxAt := map[uint64]uint64{50: 2, 90: 2, 100: commits}
		type waiting struct {
			needs uint64
			until time.Time
		}
		waiters, asked, answers := map[*Waiter]waiting{}, map[string]bool{}, map[string]*Event{}
		step := func(ev *Event) {
			for _, e := range m.Step(now, ev) {
				switch r, found := waiters[e.Waiter]; {
				case e.Kind == AskPrimary || e.Kind == AskStandby:
					if asked[e.Host] || answers[e.Host] != nil {
						t.Fatalf("seed %d: two questions to %s", seed, e.Host)
					}
					asked[e.Host] = true
				case e.Kind != Release || !found || now.After(r.until):
					t.Fatalf("seed %d: %+v at %v, of a read %+v", seed, e, now, r)
				case e.Why == 0:
					if passed++; len(e.Waiter.Clearance.Standbys) == 0 || slices.ContainsFunc(e.Waiter.Clearance.Standbys, func(s Standby) bool { return replayed[s.Host] < r.needs }) {
						t.Fatalf("seed %d: a read that needs %d passes %+v, with %v", seed, r.needs, e.Waiter.Clearance, replayed)
					}
				}
				delete(waiters, e.Waiter)
			}
		}
		pass := func(d time.Duration) {
			until := now.Add(d)
			for due := m.Due(); !due.IsZero() && !due.After(until); due = m.Due() {
				if !due.After(now) {
					t.Fatalf("seed %d: a tick is due that changes nothing", seed)
				}
				now = due
				step(&Event{})
			}
			now = until
		}
		step(&Event{Kind: Viewed, View: View{Epoch: 1, Primary: "p", Timeline: 1, Standbys: []string{"a", "b"}}})
		for range 600 {
			switch host, n := []string{"p", "a", "b"}[random.IntN(3)], random.IntN(100); {
			case n < 6:
				inserted += 10
				xmaxAt[inserted] = commits
			case n < 12:
				inserted, committed, commits = inserted+10, inserted+10, commits+1
				xmaxAt[inserted] = commits
			case n < 26 && host != "p":
				replayed[host] = max(replayed[host], inserted-uint64(10*random.IntN(2)))
			case n < 40:
				w := &Waiter{Wait: time.Duration(5+15*random.IntN(2)) * time.Millisecond, Beside: random.IntN(30)}
				waiters[w] = waiting{committed, now.Add(w.Wait)}
				step(&Event{Kind: Arrived, Waiter: w})
			case n < 62 && asked[host]:
				asked[host], answers[host] = false, &Event{Kind: Replayed, Host: host, Server: server, Replay: role.Replay{InRecovery: true, Replayed: replayed[host],
					Received: replayed[host], Xmax: xmaxAt[replayed[host]], Timeline: 1}}
				if host == "p" {
					answers[host].Kind, answers[host].Position = Positioned, role.Position{End: inserted, Flushed: inserted, Xmax: commits, Ended: commits}
				}
			case n < 88 && answers[host] != nil:
				answer := answers[host]
				answers[host] = nil
				step(answer)
			case n == 99:
				asked[host], answers[host] = false, nil
				step(&Event{Kind: Failed, Host: host})
			default:
				pass(time.Duration(random.IntN(700)) * time.Microsecond)
			}
		}
		if pass(20 * time.Millisecond); len(waiters) > 0 {
			t.Fatalf("seed %d: %d reads are left", seed, len(waiters))
		}
	}
	if passed < 300 {
		t.Errorf("only %d reads have passed", passed)
	}
}

func TestAReadAllocatesNothing(t *testing.T) {
	var m Machine
	now, w, at := script.Start, &Waiter{Wait: time.Second}, uint64(100)
	server := &role.Proof{Identity: role.Identity{Timeline: 1}}
	m.Step(now, &Event{Kind: Viewed, View: View{Epoch: 1, Primary: "p", Timeline: 1, Standbys: []string{"a"}}})
	read := func() {
		at, now = at+10, now.Add(time.Millisecond)
		for e := m.Step(now, &Event{Kind: Arrived, Waiter: w}); len(e) == 0 || e[0].Kind != Release; {
			if m.asking {
				e = m.Step(now, &Event{Kind: Positioned, Host: "p", Server: server, Position: role.Position{End: at, Flushed: at, Ended: at}})
			} else {
				e = m.Step(now, &Event{Kind: Replayed, Host: "a", Server: server, Replay: role.Replay{InRecovery: true, Replayed: at, Received: at, Timeline: 1}})
			}
		}
	}
	read()
	if n := testing.AllocsPerRun(100, read); n != 0 || w.Clearance.End != at {
		t.Errorf("%v allocations, and a clearance for %d instead of %d", n, w.Clearance.End, at)
	}
}
