package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// A session that asks for a standby does not stay on a server that was promoted: in session mode it ends between two transactions, in
// transaction mode its next one runs elsewhere. Who only prefers a standby stays.
func TestStandbyPromoted(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2, Shard: []string{`standby_balance = "round_robin"`, FollowPromotions}})
	next, other := g.Nodes[1], g.Nodes[2]
	at := func(where Place, target string) *Raw { return clientOn(g, next, where, target, "") }
	idle, busy, prefers, moves := at(g.Session(), "standby"), at(g.Session(), "standby"), at(g.Session(), "prefer-standby"), at(g.Transaction(), "standby")
	if got, err := busy.Exchange(1, Query("BEGIN; SELECT 1")); err != nil || !strings.HasSuffix(got, "Z[T]") {
		t.Fatalf("%s, %v", got, err)
	}
	since := g.Promote(next)
	ends(g, "idle", idle, "", "57P01", "no longer a standby")
	t.Logf("an idle session heard of it after %s", time.Since(since).Round(time.Millisecond))
	busy.Says(t, "T D[2] C[SELECT 1] Z[T]", Query("SELECT 2"))
	busy.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	ends(g, "behind the transaction", busy, "", "57P01", "no longer a standby")
	Must(t, other.Follow(t.Context(), next))
	g.By("a read in transaction mode", other)(moves.Where(false))
	g.By("a session that prefers a standby", next)(prefers.Where(false))
}

// A standby that is frozen gets no reads any more as soon as its monitor has waited a second for an answer and another server is well;
// what it leaves unanswered ends when nothing was heard from it for unhealthy_after, on a new connection neither.
func TestTimedFrozenStandby(t *testing.T) {
	for _, standbys := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d standbys", standbys), func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: standbys, Shard: []string{`unhealthy_after = "3s"`}, Lines: []string{`query_wait_timeout = "2s"`}})
			frozen, well := g.Nodes[1], g.Nodes[len(g.Nodes)-1]
			if standbys == 1 {
				well = g.Nodes[0]
			}
			const clients = 30
			var all []*Raw
			for i := range clients {
				at := g.Transaction()
				if i%2 == 0 {
					at = g.Session()
				}
				c := MustLogin(t, at, "options", "-c fencepost.target=prefer-standby")
				if _, err := c.Where(false); err != nil {
					t.Fatal(err)
				}
				all = append(all, c)
			}
			Must(t, frozen.Freeze())
			began := time.Now()
			// Each reads until it has been answered by the server that is well.
			type end struct {
				code string
				took time.Duration
			}
			ends := make([]end, clients)
			if err := Together(clients, func(i int) error {
				c := all[i]
				for time.Since(began) < Patience {
					try.To(c.Send(Query("SELECT inet_server_port()")))
					for {
						m, err := c.Next()
						switch {
						case err != nil:
							return fmt.Errorf("after %s: %w", time.Since(began).Round(time.Millisecond), err)
						case m.Type == wire.MsgErrorResponse:
							ends[i] = end{code: Field(m.Body, wire.FieldCode), took: time.Since(began)}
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
			AtMost(t, "the last answer or error", last, Soon)
			if codes["08006"] == 0 || codes["08006"]+codes[""] != clients {
				t.Errorf("errors %v", codes)
			}
			g.Logs("shard: silent", frozen.Addr())
			g.Notes(frozen.Addr(), "reads=no", "note=it has not responded")
			g.Reads("prefer-standby", well)
			if standbys == 2 {
				g.Reads("standby", well)
			} else if _, err := Served(g.Transaction(), false, "options", "-c fencepost.target=standby"); err == nil || !strings.Contains(err.Error(), "57P03") {
				t.Errorf("without a standby: %v", err)
			}
			Must(t, frozen.Thaw())
			g.Notes(frozen.Addr(), "reads=yes")
		})
	}
}

// As soon as its monitor waits for an answer, a standby is not offered to anybody new while another server is well.
func TestTimedLateStandbyIsNotOffered(t *testing.T) {
	g := NewGroup(t, Front{Standbys: 2})
	frozen, well := g.Nodes[1], g.Nodes[2]
	began := time.Now()
	Must(t, frozen.Freeze())
	g.Notes(frozen.Addr(), "reads=no", "note=its monitor waits for an answer")
	AtMost(t, "it was offered", time.Since(began), 8*time.Second) // about one; the monitor gives up after 10
	for _, target := range slices.Repeat([]string{"standby", "prefer-standby"}, 5) {
		g.Reads(target, well)
	}
	Must(t, frozen.Thaw())
}
