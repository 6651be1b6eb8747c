package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// A session that asks for a standby does not stay on a server that was promoted: in session mode it ends between two transactions, in
// transaction mode its next one runs elsewhere. Who only prefers a standby stays.
func TestStandbyPromoted(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2, shard: []string{`standby_balance = "round_robin"`}})
	next, other := g.nodes[1], g.nodes[2]
	at := func(where place, target string) *raw { return g.on(next, where, target, "") }
	idle, busy, prefers, moves := at(g.session(), "standby"), at(g.session(), "standby"), at(g.session(), "prefer-standby"), at(g.transaction(), "standby")
	if got, err := busy.exchange(1, query("BEGIN; SELECT 1")); err != nil || !strings.HasSuffix(got, "Z[T]") {
		t.Fatalf("%s, %v", got, err)
	}
	since := g.promote(next)
	g.ends("idle", idle, "", "57P01", "no longer a standby")
	t.Logf("an idle session heard of it after %s", time.Since(since).Round(time.Millisecond))
	busy.says(t, "T D[2] C[SELECT 1] Z[T]", query("SELECT 2"))
	busy.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
	g.ends("behind the transaction", busy, "", "57P01", "no longer a standby")
	must(t, other.Follow(t.Context(), next))
	g.by("a read in transaction mode", other)(moves.where(false))
	g.by("a session that prefers a standby", next)(prefers.where(false))
}

// A standby that is frozen gets no reads any more as soon as its monitor has waited a second for an answer and another server is well;
// what it leaves unanswered ends when nothing was heard from it for unhealthy_after, on a new connection neither.
func TestTimedFrozenStandby(t *testing.T) {
	for _, standbys := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d standbys", standbys), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, front{standbys: standbys, shard: []string{`unhealthy_after = "3s"`}, lines: []string{`query_wait_timeout = "2s"`}})
			frozen, well := g.nodes[1], g.nodes[len(g.nodes)-1]
			if standbys == 1 {
				well = g.nodes[0]
			}
			const clients = 30
			var all []*raw
			for i := range clients {
				at := g.transaction()
				if i%2 == 0 {
					at = g.session()
				}
				c := mustLogin(t, at, "options", "-c fencepost.target=prefer-standby")
				if _, err := c.where(false); err != nil {
					t.Fatal(err)
				}
				all = append(all, c)
			}
			must(t, frozen.Freeze())
			began := time.Now()
			// Each reads until it has been answered by the server that is well.
			type end struct {
				code string
				took time.Duration
			}
			ends := make([]end, clients)
			if err := together(clients, func(i int) error {
				c := all[i]
				for time.Since(began) < patience {
					try.To(c.send(query("SELECT inet_server_port()")))
					for {
						m, err := c.next()
						switch {
						case err != nil:
							return fmt.Errorf("after %s: %w", time.Since(began).Round(time.Millisecond), err)
						case m.Type == wire.MsgErrorResponse:
							ends[i] = end{code: field(m.Body, wire.FieldCode), took: time.Since(began)}
							return nil
						case m.Type == wire.MsgDataRow && strings.Contains(string(m.Body), fmt.Sprint(well.Port)):
							ends[i] = end{took: time.Since(began)}
							return nil
						}
						if m.Type == wire.MsgReadyForQuery {
							break
						}
					}
				}
				return fmt.Errorf("it was served for %s", time.Since(began))
			}); err != nil {
				t.Error(err)
			}
			codes, last := map[string]int{}, time.Duration(0)
			for _, e := range ends {
				codes[e.code]++
				last = max(last, e.took)
			}
			t.Logf("the last of %d clients had its answer or its error after %s; errors %v", clients, last.Round(time.Millisecond), codes)
			atMost(t, "the last answer or error", last, soon)
			if codes["08007"] == 0 || codes["08007"]+codes[""] != clients {
				t.Errorf("errors %v", codes)
			}
			g.logs("shard: silent", frozen.Addr())
			g.notes(frozen.Addr(), "reads=no", "note=it has not responded")
			g.reads("prefer-standby", well)
			if standbys == 2 {
				g.reads("standby", well)
			} else if _, err := served(g.transaction(), false, "options", "-c fencepost.target=standby"); err == nil || !strings.Contains(err.Error(), "57P03") {
				t.Errorf("without a standby: %v", err)
			}
			must(t, frozen.Thaw())
			g.notes(frozen.Addr(), "reads=yes")
		})
	}
}

// As soon as its monitor waits for an answer, a standby is not offered to anybody new while another server is well.
func TestTimedLateStandbyIsNotOffered(t *testing.T) {
	g := newGroup(t, front{standbys: 2})
	frozen, well := g.nodes[1], g.nodes[2]
	began := time.Now()
	must(t, frozen.Freeze())
	g.notes(frozen.Addr(), "reads=no", "note=its monitor waits for an answer")
	atMost(t, "it was offered", time.Since(began), 8*time.Second) // about one; the monitor gives up after 10
	for _, target := range slices.Repeat([]string{"standby", "prefer-standby"}, 5) {
		g.reads(target, well)
	}
	must(t, frozen.Thaw())
}
