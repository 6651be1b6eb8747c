package evidence

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"fencepost/internal/role"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func boot(s string) (b Boot) { copy(b[:], s); return b }

func hostOf(s string) role.Host {
	if len(s) == 1 {
		return role.Host(fmt.Sprintf("10.0.0.%d:5432", s[0]-'a'+1))
	}
	return role.Host(s)
}

func spell(s string) string {
	for c := byte('a'); c <= 'f'; c++ {
		s = strings.ReplaceAll(s, string(hostOf(string(c))), string(c))
	}
	return s
}

func number(t *testing.T, s string) uint64 {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

var standings = map[string]role.ClusterChoiceConfidence{"unconfirmed": role.SystemIDUnconfirmed, "missed": role.MissedForget, "stopped": role.YieldedToOtherCluster}

// option is the value of the word "key=value", or "".
func option(words []string, key string) string {
	for _, word := range words {
		if value, ok := strings.CutPrefix(word, key+"="); ok {
			return value
		}
	}
	return ""
}

// parse reads an event: "hosts a b [but c]", "decided a|nobody SYSTEM/GENERATION/TIMELINE", "look a VERDICT TIMELINE [id=N] [asked=-1s]",
// "told M a VERDICT TIMELINE [...] [seat=N]", "claim M a SYSTEM/GENERATION/TIMELINE [AGO]", "kept" like that, "generation N", "order N AGO".
func parseEvent(t *testing.T, now time.Time, line string, seq uint64) Event {
	f := strings.Fields(line)
	floor := func(s string) role.Floor {
		p := strings.Split(s, "/")
		return role.Floor{SystemID: number(t, p[0]), Generation: number(t, p[1]), Timeline: uint32(number(t, p[2]))}
	}
	observation := func(f []string) role.Observation {
		o := role.Observation{Host: hostOf(f[0]), SystemID: 7, Timeline: uint32(number(t, f[2])), Asked: now}
		o.Verdict = map[string]role.Verdict{"unknown": 0, "writable": 1, "read-only": 2, "standby": 3}[f[1]]
		for _, opt := range f[3:] {
			k, v, _ := strings.Cut(opt, "=")
			switch k {
			case "id":
				o.SystemID = number(t, v)
			case "asked":
				d, _ := time.ParseDuration(v)
				o.Asked = now.Add(d)
			case "senders": // of a primary with synchronous replication
				o.Quorum = &role.SyncQuorum{Needed: 1, Senders: slices.Repeat([]role.WALSender{{MayConfirm: true}}, int(number(t, v)))}
			case "aurora":
				o.NoTimelines, o.SystemID = true, 0
			}
		}
		return o
	}
	switch f[0] {
	case "hosts":
		var list []role.Host
		for _, h := range f[1:] {
			list = append(list, hostOf(h))
		}
		if i := slices.Index(list, hostOf("but")); i >= 0 {
			return Hosts{List: list[:i], Replicas: list[i+1:]}
		}
		return Hosts{List: list}
	case "decided":
		e := Decided{Floor: floor(f[2])}
		if f[1] != "nobody" {
			e.Elected, e.Seat = hostOf(f[1]), 1
		}
		if silence := option(f, "silence"); silence != "" {
			e.Silence, _ = time.ParseDuration(silence)
		}
		if seat := option(f, "seat"); seat != "" {
			e.Seat = number(t, seat)
		}
		e.Standing = standings[option(f, "standing")]
		e.HasYielded = slices.Contains(f, "yielded")
		e.IsConfirmedByManager = slices.Contains(f, "confirmed")
		if stopped := option(f, "stopped"); stopped != "" {
			e.NotRunning = []role.Host{hostOf(stopped)}
		}
		return e
	case "look":
		return OwnObserved{observation(f[1:])}
	case "told":
		seat := uint64(0)
		if last := option(f, "seat"); last != "" {
			seat = number(t, last)
		}
		r, ok := NewObserved(ShardOf("main"), boot(f[1]), seq, observation(f[2:]), seat)
		if !ok {
			t.Fatalf("%s: cannot be told", line)
		}
		r.Opinion.Confidence = standings[option(f, "standing")]
		if option(f, "objection") != "" {
			r.Opinion.Objection = role.WriteRefusalReason(number(t, option(f, "objection")))
		}
		return PeerObserved{r, f[1]}
	case "claim", "kept":
		at := now
		if len(f) > 4 {
			ago, _ := time.ParseDuration(f[4])
			at = now.Add(-ago)
		}
		r, ok := NewClaimed(ShardOf("main"), boot(f[1]), seq, hostOf(f[2]), floor(f[3]), at)
		if !ok {
			t.Fatalf("%s: cannot be claimed", line)
		}
		return FloorClaim{Record: r, Member: f[1], Kept: f[0] == "kept"}
	case "notice": // M HOST named|deposed SECONDS-AGO
		r, _ := NewNoticed(ShardOf("main"), boot(f[1]), seq, hostOf(f[2]), Notice{f[3] == "deposed", 9}, now.Add(-time.Duration(number(t, f[4]))*time.Second))
		e := PeerObserved{Member: f[1]}
		Decode(Append(Header(), now, r), now, func(r Record) { e.Record = r })
		return e
	case "heard": // so many members, of a quorum of two
		return MembersHeard{Heard: int(number(t, f[1])), Quorum: 2, TTL: 3 * time.Second, IsStrict: !slices.Contains(f, "auto")}
	case "generation":
		return GenerationKnown{number(t, f[1])}
	case "order": // given at another member, so long ago
		ago, err := time.ParseDuration(f[2])
		if err != nil {
			t.Fatal(err)
		}
		return ForgetOrdered{number(t, f[1]), Order(boot(f[1])), now.Add(-ago)}
	}
	t.Fatalf("unknown event %q", line)
	return nil
}

// TestJudge runs the scripts that specify what gossip may do.
func TestJudge(t *testing.T) {
	datadriven.Walk(t, "testdata/judge", func(t *testing.T, path string) {
		j, now, seq := &Judge{}, epoch, uint64(0)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			if d.Cmd == "new" {
				j, now = &Judge{}, epoch
			}
			for line := range strings.Lines(d.Input) {
				line = strings.TrimSpace(line)
				if wait, ok := strings.CutPrefix(line, "wait "); ok {
					w, err := time.ParseDuration(wait)
					if err != nil {
						t.Fatal(err)
					}
					now = now.Add(w)
					continue
				}
				seq++
				for _, e := range j.Step(now, parseEvent(t, now, line, seq)) {
					fmt.Fprintf(&out, "%s -> %s\n", line, spell(e.String()))
				}
			}
			if out.Len() == 0 {
				return "nothing\n"
			}
			return out.String()
		})
	})
}

// TestJudgeKeepsItsPace: whatever comes, doubts and probes of one host are a second apart, and the only floor there is was
// claimed for the shard's identifier, and never falls.
func TestJudgeKeepsItsPace(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		j, now := &Judge{}, epoch
		current, floor := Decided{}, uint32(0)
		doubts, probes := map[role.Host]time.Time{}, map[role.Host]time.Time{}
		for i := range 400 {
			now = now.Add(time.Duration(rnd.IntN(300)) * time.Millisecond)
			h := hostOf(string(rune('a' + rnd.IntN(4))))
			o := role.Observation{Host: h, Verdict: role.Verdict(rnd.IntN(4)), SystemID: uint64(rnd.IntN(3)), Timeline: uint32(rnd.IntN(4)),
				Asked: now.Add(-time.Duration(rnd.IntN(500)) * time.Millisecond)}
			b := boot(string(rune('p' + rnd.IntN(3))))
			var ev Event = OwnObserved{o}
			switch rnd.IntN(8) {
			case 0:
				list := []role.Host{hostOf("a"), hostOf(string(rune('a' + rnd.IntN(4))))}
				gone := func(h role.Host, _ time.Time) bool { return !slices.Contains(list, h) }
				maps.DeleteFunc(doubts, gone) // one that comes back is another one
				maps.DeleteFunc(probes, gone)
				ev = Hosts{List: list}
			case 1:
				current = Decided{Elected: h, Floor: role.Floor{SystemID: uint64(rnd.IntN(2)), Generation: current.Floor.Generation + uint64(rnd.IntN(2)), Timeline: 1}}
				ev = current
			case 2, 3:
				if r, ok := NewObserved(ShardOf("main"), b, uint64(i+1), o, 0); ok {
					ev = PeerObserved{r, "m"}
				}
			case 4, 5, 6:
				if r, ok := NewClaimed(ShardOf("main"), b, uint64(i+1), h, role.Floor{SystemID: uint64(rnd.IntN(3)), Generation: uint64(rnd.IntN(20)), Timeline: o.Timeline}, now); ok {
					ev = FloorClaim{Record: r, Member: "m"}
				}
			}
			for _, e := range j.Step(now, ev) {
				switch e := e.(type) {
				case Floor:
					if e.Floor.SystemID != current.Floor.SystemID || e.Floor.Timeline < floor {
						t.Fatalf("seed %d: %s under %s", seed, e, current)
					}
					floor = e.Floor.Timeline
				case Doubt:
					if last, ok := doubts[e.Host]; ok && now.Sub(last) < Pace {
						t.Fatalf("seed %d: two doubts within %s", seed, now.Sub(last))
					}
					doubts[e.Host] = now
				case Probe:
					if last, ok := probes[e.Host]; ok && now.Sub(last) < Pace {
						t.Fatalf("seed %d: two probes within %s", seed, now.Sub(last))
					}
					probes[e.Host] = now
				}
			}
		}
	}
}

// TestJudgeIsBounded: however many claims come, the one that makes the floor stays.
func TestJudgeIsBounded(t *testing.T) {
	j := &Judge{}
	j.Step(epoch, Decided{Floor: role.Floor{SystemID: 7, Timeline: 1}})
	claim := func(h role.Host, f role.Floor) FloorClaim {
		r, _ := NewClaimed(ShardOf("main"), boot("m2"), 1, h, f, epoch)
		c := FloorClaim{Record: r, Member: "m2"}
		j.Step(epoch, c)
		return c
	}
	top := claim(hostOf("b"), role.Floor{SystemID: 7, Timeline: 5})
	for i := range 2 * MaxClaims {
		h := role.Host(fmt.Sprintf("10.1.%d.%d:5432", i/250, i%250+1))
		claim(h, []role.Floor{{SystemID: 7, Timeline: 4}, {SystemID: 8, Timeline: 9}}[i%2])
	}
	if got := j.Adopted(1); len(j.claims) != MaxClaims || len(got) != 1 || got[0] != top {
		t.Errorf("%d claims are kept, the highest is %v", len(j.claims), got)
	}
}
