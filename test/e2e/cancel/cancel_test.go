package cancel

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Field case 2.04: a cancel at any moment leaves one answer for each query, and the next answer is the next query's.
func TestCancelAtAnyMoment(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 3")
	AtEach(t, l, func(t *testing.T, at Place) {
		err := Together(4, func(i int) error {
			c := try.Get(at.Login())
			defer c.Terminate()
			for round := range 50 {
				tag := fmt.Sprintf("%d.%d", i, round)
				try.To(c.Send(Query(fmt.Sprintf("SELECT pg_sleep(%f), '%s'", rand.Float64()*0.006, tag))))
				time.AfterFunc(time.Duration(rand.IntN(6000))*time.Microsecond, func() { c.Cancel(at.Addr) })
				got := try.Get(c.Answers(1))
				if !wholeOrCut(got, "T D[|"+tag+"] C[SELECT 1] ") {
					return fmt.Errorf("round %s: %s", tag, got)
				}
				// A cancel that comes late may hit the probe, on the server itself as well; it must still be this probe's answer.
				if got = try.Get(c.Exchange(1, Query("SELECT 'probe "+tag+"'"))); !wholeOrCut(got, "T D[probe "+tag+"] C[SELECT 1] ") {
					return fmt.Errorf("probe %s: %s", tag, got)
				}
			}
			return nil
		})
		Should(t, err)
	})
	l.AtRest()
	l.Whole(l.Transaction(), 3)
}

// wholeOrCut reports whether got is an answer, or its beginning and the error of a cancel.
func wholeOrCut(got, answer string) bool {
	begin, cut := strings.CutSuffix(got, "E[57014] Z[I]")
	return got == answer+"Z[I]" || cut && strings.HasPrefix(answer, begin)
}

// A cancel reaches the query of its own client and nobody else's, with keys of both lengths.
func TestCancelHitsItsOwn(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 10")
	for _, at := range []Place{l.Session(), l.Transaction()} {
		l.Each(10, func(i int) error {
			c := try.Get(Dial(at.Addr))
			defer c.Terminate()
			version := []uint32{Version30, Version32}[i%2]
			if got, err := c.Startup(version, "user", AnyUser, "database", at.Database); err != nil || got != "R[0] Z[I]" {
				return fmt.Errorf("%s, %w", got, err)
			}
			seconds, want := 1, fmt.Sprintf("T D[|%d] C[SELECT 1] Z[I]", i)
			if i%4 < 2 {
				seconds, want = 60, "E[57014] Z[I]"
			}
			try.To(c.Send(Query(fmt.Sprintf("SELECT pg_sleep(%d), %d", seconds, i))))
			if i%4 < 2 {
				l.Eventually(1, fmt.Sprintf("state = 'active' AND query LIKE 'SELECT pg_sleep%%, %d'", i))
				try.To(c.Cancel(at.Addr))
			}
			got, err := c.Answers(1)
			if err != nil || strings.TrimPrefix(got, "T ") != strings.TrimPrefix(want, "T ") {
				return fmt.Errorf("%s, %w; want %s", got, err, want)
			}
			return c.Hold(Conversation{{Script(Query("SELECT 'after'")), "T D[after] C[SELECT 1] Z[I]"}})
		})
	}
	l.AtRest()
}

// Field case 2.06: bytes behind the request do not matter. A secret that is nearly right does.
func TestCancelPackets(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, tail := range [][]byte{nil, {0}, []byte("garbage that goes on for a while")} {
			c := MustLogin(t, at)
			Must(t, c.Send(Query("SELECT pg_sleep(60)")))
			l.Eventually(1, "state = 'active' AND query = 'SELECT pg_sleep(60)'")
			wrong := append([]byte(nil), c.Secret...)
			wrong[len(wrong)-1] ^= 1
			for _, k := range []struct {
				pid    uint32
				secret []byte
			}{{c.PID, wrong}, {c.PID + 1, c.Secret}, {c.PID, append(c.Secret[:4:4], 0)}} {
				Must(t, CancelKey(at.Addr, k.pid, k.secret))
			}
			if n := l.Backends("state = 'active' AND query = 'SELECT pg_sleep(60)'"); n != 1 {
				t.Fatal("a cancel with a wrong key was obeyed")
			}
			Must(t, c.Cancel(at.Addr, tail...))
			got, err := c.Answers(1)
			Check(t, fmt.Sprintf("after a cancel with %d bytes behind", len(tail)), strings.TrimPrefix(got, "T "), err, "E[57014] Z[I]")
			c.Terminate()
		}
	})
}
