package election

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
	"fencepost/test/kit/script"
)

// scene is one machine, driven by text. 10 ms pass before every event. Observations were asked for 5 ms before they come
// unless they say otherwise, and are of system 7.
//
//	new hosts=(a,b@name,c:replica,d:any) ttl=3s unhealthy=10s first-wait=1s client-wait=2m two-writers=refuse promotion=hold id=7 floor=7/0/2 [unjudged]
//	run                          one event a line, answered by the effects it had, one a line:
//	  +100ms                     time passes (no event)
//	  HOST writable TIMELINE | readonly TIMELINE | standby | senseless | aurora | reader   [lists=a,b] [id=7] [asked=50ms ago] [on=N] [fence|login|gossip] [paused] [started=N] [senders=N]
//	  late HOST   lost HOST   closed HOST   refused HOST [after-loss] [CODE]   failed HOST   heard HOST   hint HOST
//	  gone HOST   back HOST   hosts HOST[:ROLE]...   forget [GENERATION [ordered=AGO]]   takeover GENERATION   stood still D   kept AGO   seat [HOST TIMELINE TAG [started=N]]   claim HOST TIMELINE [system=N] [generation=N]   configure key=value...   tick
//	  accept HOST   lacks HOST TIMELINE   objects HOST TIMELINE none|contested|stale|lost|withdrawn   await-fleet   fleet-heard
//	  vouched HOST TIMELINE [seen=AGO]   member-serves TIMELINE   unknown HOST (its name has no address)
//	  restart [answers-kept]     the machine is made anew from its last view, and what the hosts said of their cluster
//	state                        view, doubt, and what is known about the hosts
//	explain                      what is said to who waits
//
// After every event the invariants are checked.
type scene struct {
	script.Clock
	m     *Machine
	cfg   Config
	list  []HostConfig
	check *oracle

	consult  Consult // the last one
	unjudged bool    // the oracle does not know the rules that the script is about
}

func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		s := &scene{}
		return func(w *script.Words, lines string) string {
			switch w.Verb {
			case "new":
				s.Now, s.list = script.Start, hostList(w.List("hosts"))
				s.consult = Consult{}
				s.unjudged = w.Has("unjudged")
				record := recordOf(floorOf(w.T, w.Text("floor", "0/0/0")))
				if ago := w.Duration("seen", 0); ago > 0 {
					record.Floor.Seen = s.Now.Add(-ago)
				}
				s.cfg = configured(w, Defaults())
				s.m, s.check = New(s.Now, s.cfg, s.list, record, Last{}), newOracle(s.Now, s.cfg, s.list)
				return script.Indent(s.step(Tick{}))
			case "run":
				return s.Lines(w, lines, 10*time.Millisecond, s.line)
			case "state":
				return s.state()
			case "explain":
				return fmt.Sprintf("%s\nbehind the floor: %t\n", s.m.Explain(s.Now).Tell(s.Now), s.m.BehindFloor())
			}
			w.T.Fatalf("unknown command %q", w.Verb)
			return ""
		}
	})
}

func configured(w *script.Words, cfg Config) Config {
	cfg.TTL, cfg.UnhealthyAfter = w.Duration("ttl", cfg.TTL), w.Duration("unhealthy", cfg.UnhealthyAfter)
	cfg.FirstWait, cfg.SystemID = w.Duration("first-wait", cfg.FirstWait), script.Number(w, "id", cfg.SystemID)
	cfg.LongestClientWait = w.Duration("client-wait", cfg.LongestClientWait)
	if policy := w.Text("promotion", ""); policy != "" {
		cfg.OnPromotion = map[string]PromotionPolicy{"follow": FollowPromotion, "hold": HoldOnPromotion}[policy]
	}
	if policy := w.Text("two-writers", ""); policy != "" {
		cfg.TwoWriters = map[string]TwoWriters{"sitting": Sitting, "refuse": Refuse}[policy]
	}
	return cfg
}

func hostList(words []string) (list []HostConfig) {
	roles := map[string]HostRole{"": RoleAuto, "auto": RoleAuto, "primary": RolePrimary, "replica": RoleReplica, "any": RoleAny}
	for _, w := range words {
		name, r, _ := strings.Cut(w, ":")
		host, called, _ := strings.Cut(name, "@")
		list = append(list, HostConfig{Host: role.Host(host), Role: roles[r], Name: cmp.Or(called, host) + ".example"})
	}
	return list
}

func recordOf(f role.Floor) shardstate.Record {
	return shardstate.Record{Generation: f.Generation, ClusterState: shardstate.ClusterState{SystemID: f.SystemID, Floor: shardstate.TimelineSighting{Timeline: f.Timeline}, SettledTimeline: f.Timeline}}
}

func floorOf(t *testing.T, s string) (f role.Floor) {
	t.Helper()
	if _, err := fmt.Sscanf(s, "%d/%d/%d", &f.SystemID, &f.Generation, &f.Timeline); err != nil {
		t.Fatal(err)
	}
	return f
}

func (s *scene) line(w *script.Words) []string {
	if w.Verb == "restart-process" { // with a state file
		s.m = New(s.Now, s.cfg, s.list, s.m.Record(), Last{})
		s.check = newOracle(s.Now, s.cfg, s.list)
		return s.step(Tick{})
	}
	if w.Verb != "restart" {
		return s.step(s.event(w))
	}
	last := Last{View: s.m.View()}
	if w.Has("answers-kept") {
		last.Answers = s.m.Named(nil)
	}
	s.m = New(s.Now, s.cfg, s.list, s.m.Record(), last)
	s.check.restart(s.Now, last.View)
	return s.step(Tick{})
}

func (s *scene) step(ev Event) (lines []string) {
	if s.consult.Sources != nil {
		return s.stepWithSources(ev)
	}
	effects, err := s.check.feed(s.m, s.Now, ev)
	for _, e := range effects {
		lines = append(lines, e.String())
	}
	if err != nil && !s.unjudged {
		lines = append(lines, "INVARIANT: "+err.Error())
	}
	return lines
}

func (s *scene) event(w *script.Words) Event {
	if e := s.sourceEvent(w); e != nil {
		return e
	}
	switch w.Verb {
	case "tick":
		return Tick{}
	case "await-fleet":
		return AwaitFleet{}
	case "fleet-agrees":
		return FleetAgrees{}
	case "yield-over":
		return YieldOver{}
	case "fleet-heard":
		return FleetHeard{}
	case "stood":
		w.Has("still")
		return StoodStill{For: w.NextDuration()}
	case "member-serves":
		return PeerServesReadOnly{SystemID: 7, Timeline: script.NextNumber[uint32](w)}
	case "takeover":
		return TakeOver{script.NextNumber[uint64](w)}
	case "hosts":
		s.list = hostList(w.All())
		return Hosts{s.list}
	case "configure":
		s.cfg = configured(w, s.cfg)
		return Configure{s.cfg}
	case "forget":
		e := Forget{Generation: s.m.View().Floor.Generation + 1, At: s.Now.Add(-w.Duration("ordered", 0))}
		if generation := w.All(); len(generation) > 0 {
			fmt.Sscan(generation[0], &e.Generation)
		}
		return e
	}
	started := time.Time{}
	if n := script.Number(w, "started", 0); n > 0 {
		started = time.Unix(int64(n), 0)
	}
	h := role.Host(w.Next())
	switch w.Verb {
	case "accept":
		return Accept{h}
	case "lacks":
		o := role.Observation{Host: h, Verdict: role.Writable, SystemID: 7, Timeline: script.NextNumber[uint32](w)}
		return LacksCommits{o, script.Start}
	case "objects":
		kinds := map[string]role.WriteRefusalReason{"contested": role.OldPrimaryStillWritable, "stale": role.ContestedAndLacksCommits, "lost": role.DivergedCopy, "withdrawn": role.PromotionWithdrawn}
		server := WritableServerID{Host: h, SystemID: 7, Timeline: script.NextNumber[uint32](w)}
		return PeerObjects{WritableServerID: server, Objection: kinds[w.Next()], Member: "m2", At: s.Now}
	case "vouched":
		at := s.Now.Add(-w.Duration("seen", 0))
		server := WritableServerID{Host: h, SystemID: 7, Timeline: script.NextNumber[uint32](w)}
		return Vouched{Primary: shardstate.ElectedPrimary{WritableServerID: server}, At: at}
	case "unknown":
		return Failed{Host: h, Why: "its name does not resolve", HasNoAddress: true}
	case "late":
		return Late{h}
	case "lost":
		return Lost{Host: h}
	case "closed":
		return Lost{Host: h, Expected: true}
	case "failed":
		return Failed{Host: h, Why: "no route to host"}
	case "heard":
		return Heard{Host: h}
	case "hint":
		return Hint{Host: h, Why: "it refused a write"}
	case "gone":
		return AddressGone{h}
	case "back":
		return AddressBack{h}
	case "refused":
		return Refused{Host: h, AfterLoss: w.Has("after-loss"), Code: w.Next()}
	case "claim":
		c := FloorClaim{Host: h, Floor: role.Floor{SystemID: script.Number(w, "system", uint64(7)), Generation: script.Number(w, "generation", uint64(0))}}
		c.Floor.Timeline = script.NextNumber[uint32](w)
		c.Why = fmt.Sprintf("a member saw %s on timeline %d", h, c.Floor.Timeline)
		return c
	case "seat": // of another member; tags count from the beginning
		if h == "" {
			return Seat{}
		}
		cluster := script.Number(w, "cluster", uint64(0))
		timeline := script.NextNumber[uint32](w)
		return Seat{Cluster: cluster, Host: h, Timeline: timeline, Tag: uint64(script.Start.UnixMicro()) + script.NextNumber[uint64](w), At: s.Now, Member: "m2", Started: started}
	}
	return s.observation(w, role.Host(w.Verb), string(h), started)
}

func (s *scene) observation(w *script.Words, h role.Host, verdict string, started time.Time) Event {
	o := role.Observation{Host: h, SystemID: 7, Asked: s.Now.Add(-w.Duration("asked", 5*time.Millisecond)), Answered: s.Now, Started: started}
	verdicts := map[string]role.Verdict{"writable": role.Writable, "readonly": role.ReadOnly, "standby": role.InRecovery, "senseless": role.Unknown, "aurora": role.Writable, "reader": role.InRecovery}
	var ok bool
	if o.Verdict, ok = verdicts[verdict]; !ok {
		w.T.Fatalf("unknown event %q", w.Verb)
	}
	switch {
	case verdict == "aurora", verdict == "reader":
		o.NoTimelines, o.SystemID = true, 0
		if all := w.List("lists"); len(all) > 0 {
			o.Roster = role.AuroraInstances{Self: string(h), All: strings.Join(all, " ")}
		}
	case w.Has("fence"):
		o.Source = role.Fence
	case w.Has("login"):
		o.Source, o.SystemID = role.Login, 0
	case w.Has("gossip"):
		o.Source = role.Gossip
	}
	o.SystemID = script.Number(w, "id", o.SystemID)
	o.LagKnown = w.Has("streams")
	o.Senders = script.Number(w, "senders", 0)
	if n := script.Number(w, "on", 0); n > 0 { // the connection that was dialled as the N-th
		o.Dialled = script.Start.Add(time.Duration(n))
	}
	isPaused := w.Has("paused")
	for _, timeline := range w.All() {
		fmt.Sscan(timeline, &o.Timeline)
	}
	return Observed{Observation: o, IsPaused: isPaused}
}

func (s *scene) state() string {
	out := &strings.Builder{}
	v := s.m.View()
	fmt.Fprintf(out, "%v since %v: %s\n", v, v.Since.Sub(script.Start), v.Why)
	if why, doubted := s.m.InDoubt(); doubted {
		fmt.Fprintf(out, "in doubt: %s\n", why)
	}
	if next := s.m.Next(); !next.IsZero() {
		fmt.Fprintf(out, "next in %v\n", next.Sub(s.Now))
	}
	for _, r := range s.m.Hosts(s.Now) {
		fmt.Fprintf(out, "%s %s %s", r.Host, r.Role, r.Strength)
		for _, f := range []struct {
			word string
			on   bool
		}{{"elected", r.Elected}, {"foreign", r.Foreign}, {"address-gone", r.AddressGone}, {"pending", r.Pending}} {
			if f.on {
				fmt.Fprintf(out, " %s", f.word)
			}
		}
		if r.Last.Asked.IsZero() {
			fmt.Fprint(out, ", never answered")
		} else {
			fmt.Fprintf(out, ", %v %v ago", r.Last.Verdict, r.Age)
		}
		for _, f := range []struct{ word, text string }{{"why", r.Why}, {"objection", r.Objection}, {"cause", r.Cause.String()}, {"not tolerated", r.WhyNotTolerated}} {
			if f.text != "" {
				fmt.Fprintf(out, "; %s: %s", f.word, f.text)
			}
		}
		fmt.Fprintln(out)
	}
	return out.String()
}
