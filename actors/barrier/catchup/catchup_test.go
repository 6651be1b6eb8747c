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
//	tick    lets the time pass that is NextTick
func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		var m Machine
		clock := script.Clock{Now: script.Start}
		return func(command *script.Words, lines string) string {
			return clock.Lines(command, lines, 0, func(w *script.Words) (said []string) {
				if w.Verb == "tick" {
					if m.NextTick().IsZero() {
						return []string{"none is due"}
					}
					if m.NextTick().After(clock.Now) {
						clock.Now = m.NextTick()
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
			v.WhyNoStandby = reads.NoWALPosition
		}
		return &Event{Kind: ViewChanged, View: v}
	case "read":
		return &Event{Kind: ReadArrived, Waiter: &ReadWaiter{Owner: w.Next(), MaxWait: w.Duration("wait", 20*time.Millisecond), ActiveReads: script.Number(w, "beside", 0),
			RequiredHost: w.Text("host", "")}}
	case "position":
		end, s := script.NextNumber[uint64](w), server()
		s.Timeline = script.Number(w, "timeline", uint32(1))
		xmax := script.Number(w, "xmax", end)
		return &Event{Kind: PrimaryAnswered, Host: m.view.Primary, Proof: s, Position: role.PrimaryPosition{InsertLSN: end, FlushLSN: script.Number(w, "flushed", end),
			Xmax: xmax, EndedTransactions: script.Number(w, "ended", xmax), DefaultsToSerializable: w.Has("serializable")}}
	case "replay":
		host, at := w.Next(), script.NextNumber[uint64](w)
		xmin := script.Number(w, "xmin", uint64(0))
		return &Event{Kind: StandbyAnswered, Host: host, Proof: server(), Replay: role.StandbyPosition{InRecovery: !w.Has("promoted"), ReplayLSN: at,
			ReceiveLSN: script.Number(w, "received", at), Xmin: xmin, Xmax: script.Number(w, "xmax", cmp.Or(xmin, at)), Timeline: script.Number(w, "timeline", uint32(1))}}
	case "failed":
		return &Event{Kind: ConnFailed, Host: w.Next()}
	case "tick":
		return &Event{}
	}
	w.T.Fatalf("no such event: %s", w.Verb)
	return nil
}

func tell(e Effect) string {
	switch {
	case e.Kind != ReleaseRead:
		return [...]string{AskPrimary: "ask the primary", AskStandby: "ask", CloseConn: "drop", StandbyDiverged: "report the fork of", UnexpectedAnswer: "bug"}[e.Kind] + " " + e.Host
	case e.FallbackReason != 0:
		return fmt.Sprintf("%s goes to the primary: %v", e.Waiter.Owner, e.FallbackReason)
	}
	var hosts []string
	for _, s := range e.Waiter.Eligible.Standbys {
		hosts = append(hosts, s.Host)
	}
	return fmt.Sprintf("%s passes %d at %s", e.Waiter.Owner, e.Waiter.Eligible.TargetLSN, strings.Join(hosts, ","))
}

func TestAdmits(t *testing.T) {
	at := func(s int) time.Time { return script.Start.Add(time.Duration(s) * time.Second) }
	login := func(started, when int, replayed uint64) *role.Proof {
		return &role.Proof{Identity: role.Identity{InRecovery: true, SystemID: 7, Started: at(started), Replayed: replayed}, Asked: at(when), Answered: at(when)}
	}
	clearance := EligibleStandbys{Primary: "p", Epoch: 3, PrimaryAskedAt: at(19), TargetLSN: 100, Standbys: []CaughtUpStandby{{"a", login(0, 10, 0), at(20)}}}
	promoted, foreign := login(0, 5, 100), login(0, 15, 100)
	promoted.InRecovery, foreign.SystemID = false, 8
	for name, c := range map[string]struct {
		clearance *EligibleStandbys
		host      string
		login     *role.Proof
		want      ConnVerdict
	}{
		"open when the position was asked for": {&clearance, "a", login(0, 19, 50), HasAllCommits},
		"opened in that moment":                {&clearance, "a", login(0, 20, 50), MayLackCommits},
		"opened later, after a crash":          {&clearance, "a", login(0, 21, 99), MayLackCommits},
		"opened later, at the position":        {&clearance, "a", login(0, 21, 100), HasAllCommits},
		"to the address's former server":       {&clearance, "a", login(-1, 5, 200), LeadsToOlderServer},
		"to its next server":                   {&clearance, "a", login(1, 15, 200), LeadsToNewerServer},
		"to another cluster":                   {&clearance, "a", foreign, LeadsToNewerServer},
		"to a promoted server":                 {&clearance, "a", promoted, MayLackCommits},
		"to another host":                      {&clearance, "b", login(0, 5, 200), MayLackCommits},
		"never asked":                          {&clearance, "a", nil, MayLackCommits},
		"no clearance":                         {&EligibleStandbys{}, "a", login(0, 5, 200), MayLackCommits},
		"lagging":                              {&AnyStandby, "b", login(0, 5, 0), HasAllCommits},
		"lagging, to a promoted server":        {&AnyStandby, "b", promoted, MayLackCommits},
	} {
		if got := c.clearance.CheckConnection(c.host, c.login); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
	if !clearance.IsPrimaryUnchanged("p", 3, time.Time{}) || !clearance.IsPrimaryUnchanged("p", 3, at(18)) || !AnyStandby.IsPrimaryUnchanged("", 4, at(30)) {
		t.Error("a clearance does not hold")
	}
	if clearance.IsPrimaryUnchanged("q", 3, time.Time{}) || clearance.IsPrimaryUnchanged("p", 4, time.Time{}) || clearance.IsPrimaryUnchanged("p", 3, at(19)) || new(EligibleStandbys).IsPrimaryUnchanged("", 0, time.Time{}) {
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
		waiters, asked, answers := map[*ReadWaiter]waiting{}, map[string]bool{}, map[string]*Event{}
		step := func(ev *Event) {
			for _, e := range m.Step(now, ev) {
				switch r, found := waiters[e.Waiter]; {
				case e.Kind == AskPrimary || e.Kind == AskStandby:
					if asked[e.Host] || answers[e.Host] != nil {
						t.Fatalf("seed %d: two questions to %s", seed, e.Host)
					}
					asked[e.Host] = true
				case e.Kind != ReleaseRead || !found || now.After(r.until):
					t.Fatalf("seed %d: %+v at %v, of a read %+v", seed, e, now, r)
				case e.FallbackReason == 0:
					if passed++; len(e.Waiter.Eligible.Standbys) == 0 || slices.ContainsFunc(e.Waiter.Eligible.Standbys, func(s CaughtUpStandby) bool { return replayed[s.Host] < r.needs }) {
						t.Fatalf("seed %d: a read that needs %d passes %+v, with %v", seed, r.needs, e.Waiter.Eligible, replayed)
					}
				}
				delete(waiters, e.Waiter)
			}
		}
		pass := func(d time.Duration) {
			until := now.Add(d)
			for due := m.NextTick(); !due.IsZero() && !due.After(until); due = m.NextTick() {
				if !due.After(now) {
					t.Fatalf("seed %d: a tick is due that changes nothing", seed)
				}
				now = due
				step(&Event{})
			}
			now = until
		}
		step(&Event{Kind: ViewChanged, View: View{Epoch: 1, Primary: "p", Timeline: 1, Standbys: []string{"a", "b"}}})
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
				w := &ReadWaiter{MaxWait: time.Duration(5+15*random.IntN(2)) * time.Millisecond, ActiveReads: random.IntN(30)}
				waiters[w] = waiting{committed, now.Add(w.MaxWait)}
				step(&Event{Kind: ReadArrived, Waiter: w})
			case n < 62 && asked[host]:
				asked[host], answers[host] = false, &Event{Kind: StandbyAnswered, Host: host, Proof: server, Replay: role.StandbyPosition{InRecovery: true, ReplayLSN: replayed[host],
					ReceiveLSN: replayed[host], Xmax: xmaxAt[replayed[host]], Timeline: 1}}
				if host == "p" {
					answers[host].Kind, answers[host].Position = PrimaryAnswered, role.PrimaryPosition{InsertLSN: inserted, FlushLSN: inserted, Xmax: commits, EndedTransactions: commits}
				}
			case n < 88 && answers[host] != nil:
				answer := answers[host]
				answers[host] = nil
				step(answer)
			case n == 99:
				asked[host], answers[host] = false, nil
				step(&Event{Kind: ConnFailed, Host: host})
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
	now, w, at := script.Start, &ReadWaiter{MaxWait: time.Second}, uint64(100)
	server := &role.Proof{Identity: role.Identity{Timeline: 1}}
	m.Step(now, &Event{Kind: ViewChanged, View: View{Epoch: 1, Primary: "p", Timeline: 1, Standbys: []string{"a"}}})
	read := func() {
		at, now = at+10, now.Add(time.Millisecond)
		for e := m.Step(now, &Event{Kind: ReadArrived, Waiter: w}); len(e) == 0 || e[0].Kind != ReleaseRead; {
			if m.isAskingPrimary {
				e = m.Step(now, &Event{Kind: PrimaryAnswered, Host: "p", Proof: server, Position: role.PrimaryPosition{InsertLSN: at, FlushLSN: at, EndedTransactions: at}})
			} else {
				e = m.Step(now, &Event{Kind: StandbyAnswered, Host: "a", Proof: server, Replay: role.StandbyPosition{InRecovery: true, ReplayLSN: at, ReceiveLSN: at, Timeline: 1}})
			}
		}
	}
	read()
	if n := testing.AllocsPerRun(100, read); n != 0 || w.Eligible.TargetLSN != at {
		t.Errorf("%v allocations, and a clearance for %d instead of %d", n, w.Eligible.TargetLSN, at)
	}
}
