package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/try"
)

// Field case 2.04: a cancel at any moment leaves one answer for each query, and the next answer is the next query's.
func TestCancelAtAnyMoment(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 3")
	atEach(t, l, func(t *testing.T, at place) {
		err := together(4, func(i int) error {
			c := try.Get(at.login())
			defer c.close()
			for round := range 50 {
				tag := fmt.Sprintf("%d.%d", i, round)
				try.To(c.send(query(fmt.Sprintf("SELECT pg_sleep(%f), '%s'", rand.Float64()*0.006, tag))))
				time.AfterFunc(time.Duration(rand.IntN(6000))*time.Microsecond, func() { c.cancel(at.addr) })
				got := try.Get(c.answers(1))
				if !wholeOrCut(got, "T D[|"+tag+"] C[SELECT 1] ") {
					return fmt.Errorf("round %s: %s", tag, got)
				}
				// A cancel that comes late may hit the probe, on the server itself as well; it must still be this probe's answer.
				if got = try.Get(c.exchange(1, query("SELECT 'probe "+tag+"'"))); !wholeOrCut(got, "T D[probe "+tag+"] C[SELECT 1] ") {
					return fmt.Errorf("probe %s: %s", tag, got)
				}
			}
			return nil
		})
		should(t, err)
	})
	l.atRest()
	l.whole(l.transaction(), 3)
}

// wholeOrCut reports whether got is an answer, or its beginning and the error of a cancel.
func wholeOrCut(got, answer string) bool {
	begin, cut := strings.CutSuffix(got, "E[57014] Z[I]")
	return got == answer+"Z[I]" || cut && strings.HasPrefix(answer, begin)
}

// A cancel reaches the query of its own client and nobody else's, with keys of both lengths.
func TestCancelHitsItsOwn(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 10")
	for _, at := range []place{l.session(), l.transaction()} {
		l.each(10, func(i int) error {
			c := try.Get(dial(at.addr))
			defer c.close()
			version := []uint32{version30, version32}[i%2]
			if got, err := c.startup(version, "user", anyUser, "database", at.database); err != nil || got != "R[0] Z[I]" {
				return fmt.Errorf("%s, %w", got, err)
			}
			seconds, want := 1, fmt.Sprintf("T D[|%d] C[SELECT 1] Z[I]", i)
			if i%4 < 2 {
				seconds, want = 60, "E[57014] Z[I]"
			}
			try.To(c.send(query(fmt.Sprintf("SELECT pg_sleep(%d), %d", seconds, i))))
			if i%4 < 2 {
				l.eventually(1, fmt.Sprintf("state = 'active' AND query LIKE 'SELECT pg_sleep%%, %d'", i))
				try.To(c.cancel(at.addr))
			}
			got, err := c.answers(1)
			if err != nil || strings.TrimPrefix(got, "T ") != strings.TrimPrefix(want, "T ") {
				return fmt.Errorf("%s, %w; want %s", got, err, want)
			}
			return c.hold(conversation{{script(query("SELECT 'after'")), "T D[after] C[SELECT 1] Z[I]"}})
		})
	}
	l.atRest()
}

// Field case 2.06: bytes behind the request do not matter. A secret that is nearly right does.
func TestCancelPackets(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18")
	atEach(t, l, func(t *testing.T, at place) {
		for _, tail := range [][]byte{nil, {0}, []byte("garbage that goes on for a while")} {
			c := mustLogin(t, at)
			must(t, c.send(query("SELECT pg_sleep(60)")))
			l.eventually(1, "state = 'active' AND query = 'SELECT pg_sleep(60)'")
			wrong := append([]byte(nil), c.Secret...)
			wrong[len(wrong)-1] ^= 1
			for _, k := range []struct {
				pid    uint32
				secret []byte
			}{{c.PID, wrong}, {c.PID + 1, c.Secret}, {c.PID, append(c.Secret[:4:4], 0)}} {
				must(t, cancelKey(at.addr, k.pid, k.secret))
			}
			if n := l.backends("state = 'active' AND query = 'SELECT pg_sleep(60)'"); n != 1 {
				t.Fatal("a cancel with a wrong key was obeyed")
			}
			must(t, c.cancel(at.addr, tail...))
			got, err := c.answers(1)
			check(t, fmt.Sprintf("after a cancel with %d bytes behind", len(tail)), strings.TrimPrefix(got, "T "), err, "E[57014] Z[I]")
			c.close()
		}
	})
}
