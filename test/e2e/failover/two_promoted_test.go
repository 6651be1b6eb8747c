package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// Two standbys are promoted at once, on one timeline. Members that have chosen different ones come to one and the same, say so, and stay
// there; one that cannot reach it has none.
func TestTwoPromotedAtOnce(t *testing.T) {
	t.Parallel()
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprintf("cut %t", cut), func(t *testing.T) {
			t.Parallel()
			l := StartFleet(t, fleet.Config{Standbys: 2, Follows: true, Lines: []string{`query_wait_timeout = "2s"`}})
			one, two := l.Servers[1], l.Servers[2]
			all := WriteAll(t, l, 3, l.Servers[0])
			for _, m := range l.Members { // sessions keep the connection that they have
				w := l.Write("session", 1, m.Addr)
				defer w.End()
				all = append(all, w)
			}
			// The first and the second member see one of them, the third the other one.
			for i, m := range l.Members {
				blind := two
				if i == 2 {
					blind = one
				}
				Must(t, l.Net.Cut(m.Name, l.ServerName(blind)))
			}
			// Before they hear of each other's choice each is to have made its own.
			for _, m := range l.Members[:2] {
				Must(t, l.Net.Cut(m.Name, l.Members[2].Name))
			}
			promoted := time.Now()
			var g errgroup.Group
			for _, s := range []*fleet.Server{one, two} {
				g.Go(func() error { return s.Promote(t.Context()) })
			}
			Must(t, g.Wait())
			for i, s := range []*fleet.Server{one, one, two} {
				Must(t, all[i].Await(t.Context(), s.Port, promoted))
				Must(t, all[len(l.Members)+i].Await(t.Context(), s.Port, promoted))
			}
			healed := time.Now()
			for i, m := range l.Members {
				if i < 2 {
					Must(t, l.Net.Heal(m.Name, l.Members[2].Name))
				}
				for _, s := range []*fleet.Server{one, two} {
					if !cut {
						Must(t, l.Net.Heal(m.Name, l.ServerName(s)))
					}
				}
			}
			// However the members find each other again, from the moment at which one has changed its mind all are of one mind.
			elected := func() (all []string) {
				for _, m := range l.Members {
					row, err := m.Shard(t.Context())
					Must(t, err)
					all = append(all, row["elected"])
				}
				return all
			}
			agreed := func() bool {
				got := elected()
				some := slices.DeleteFunc(slices.Clone(got), func(s string) bool { return s == "NULL" })
				return len(slices.Compact(slices.Sorted(slices.Values(some)))) == 1 && (cut || len(some) == len(got))
			}
			Await(t, "the members agree", agreed)
			since := time.Now()
			t.Logf("agreed %s after they could hear each other: %v", since.Sub(healed).Round(time.Millisecond), elected())
			rows := []string{}
			if !poll.Stays(3*time.Second, agreed) {
				t.Fatalf("they have elected %v", elected())
			}
			settled := since.Add(1500 * time.Millisecond)
			Await(t, "a write after the members have settled", func() bool {
				return slices.ContainsFunc(all, func(w *writer.Group) bool {
					return slices.ContainsFunc(w.Acks(), func(a writer.Ack) bool { return a.Began.After(settled) })
				})
			})
			if cut {
				saysWhy := func(f writer.Failure) bool {
					return f.Code == "57P03" && strings.Contains(f.Text, "as the primary of timeline 2 since")
				}
				Await(t, "a client of a member without a primary is told why", func() bool {
					return slices.ContainsFunc(all, func(w *writer.Group) bool { return slices.ContainsFunc(w.Failures(), saysWhy) })
				})
			}
			all.End()
			for i, w := range all[:len(l.Members)] {
				doubts := len(l.Members[i].Lines(since, `"shard: doubt"`)) - len(l.Members[i].Lines(since, `"shard: doubt"`, "its probe is late"))
				t.Logf("member %d: %d doubts since, errors %v", i+1, doubts, w.Codes())
				if doubts > 1 {
					t.Errorf("member %d was in doubt %d times within 3 s", i+1, doubts)
				}
				row, err := l.Members[i].Shard(t.Context())
				Must(t, err)
				rows = append(rows, fmt.Sprint(row))
			}
			var ports []int
			for _, w := range all {
				for _, a := range w.Acks() {
					if a.Began.After(settled) && !slices.Contains(ports, a.Port) {
						ports = append(ports, a.Port)
					}
				}
			}
			if len(ports) != 1 {
				t.Errorf("writes went to %v", ports)
			}
			said := false
			for i, m := range l.Members {
				for _, line := range m.Lines(healed, "outranked") {
					said = said || strings.Contains(line.Text, "has acknowledged since") && strings.Contains(line.Text, "are not on")
					t.Log(line.Text)
				}
				if !cut && !strings.Contains(rows[i], "Stop or demote all but one") {
					t.Errorf("SHOW SHARDS at member %d: %s", i+1, rows[i])
				}
			}
			if !said {
				t.Error("no member says that it has followed another one")
			}
		})
	}
}
