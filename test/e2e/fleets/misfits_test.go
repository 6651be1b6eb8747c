package fleets

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/cluster"
	"fencepost/soak/fleet"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// shows waits until SHOW FLEET of a member names a problem.
func shows(t *testing.T, m *fleet.Member, parts ...string) {
	t.Helper()
	said := ""
	err := poll.Eventually(func() (ok bool, err error) {
		said, err = m.Problems(t.Context())
		for _, p := range parts {
			if !strings.Contains(said, p) {
				return false, err
			}
		}
		return true, err
	})
	if err != nil {
		t.Errorf("SHOW FLEET of %s does not name %q: %v\n%s", m.Name, parts, err, said)
	}
}

// Members that should not be there, or not like this, are named, and logged once, and the others go on.
func TestFleetMisfits(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Change: func(i int, s product.Settings) {
		if i == 1 { // settings of the shard that differ
			s["shards"]["main"].(product.Section)["evidence_ttl"] = "2500ms"
		}
	}})
	for _, m := range l.Members {
		m.Tolerate("two members")
	}
	first := l.Members[0]
	joinFleet(t, l, "wrong-key", func(c *cluster.Config) { c.Keys = [][]byte{bytes.Repeat([]byte{9}, 32)} })
	joinFleet(t, l, "wrong-label", func(c *cluster.Config) { c.Name = "another" })
	joinFleet(t, l, "namesake", func(c *cluster.Config) { c.Member, c.TwinAfter = first.Name, time.Second })
	joinFleet(t, l, "same-number", func(c *cluster.Config) { c.PeerID = uint32(l.Members[2].PeerID) })
	shows(t, first, "its settings differ: shards.main.evidence_ttl")
	shows(t, first, "two members have peer_id 3: m3 and same-number")
	shows(t, first, "two members are named m1")
	shows(t, first, "messages with another secret_key were refused")
	shows(t, first, "messages of a fleet with another name were refused")
	if text, err := first.Problems(t.Context()); err != nil {
		t.Error(err)
	} else {
		t.Logf("SHOW FLEET: %s", text)
	}
	// A cancel for a number that two have still reaches its client.
	client := MustLogin(t, Place{Addr: l.Members[2].Addr, Database: "transaction"}, "user", fleet.User)
	cancelsThrough(t, client, Place{Name: first.Name, Addr: first.Addr})
	for _, what := range []string{"members are named m1", "members have peer_id 3"} {
		n := 0
		if err := poll.Eventually(func() (bool, error) { n = len(first.Lines(time.Time{}, what)); return n > 0, nil }); err != nil || n != 1 {
			t.Errorf("the log has %d lines about %q, want one", n, what)
		}
	}
	w := l.Write("transaction", 2, first.Addr)
	defer w.End()
	Should(t, w.Await(t.Context(), l.Servers[0].Port, time.Now()))
}

// Cancels by [peers], without a fleet; one for a peer that is down is dropped without waiting for cancel_ack_timeout.
func TestPeers(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Alone: true, Peers: true, Lines: []string{`cancel_ack_timeout = "1h"`}})
	r, err := l.RandomCancels(t.Context(), fleet.Cancels{Count: 40, Seed: 2})
	Must(t, err)
	t.Log(r)
	if r.Missed > 0 || r.Foreign > 0 || len(r.Errors) > 0 || r.Far == 0 {
		t.Errorf("%s; %v", r, r.Errors)
	}
	down := l.Members[1]
	c := openSession(t, down)
	Must(t, down.Kill())
	began := time.Now()
	Should(t, l.Members[0].Cancel(t.Context(), fleet.CancelKey{PID: c.PID, Secret: c.Secret}), "a cancel for a peer that is down")
	said := func() (bool, error) {
		return len(l.Members[0].Lines(began.Add(-time.Second), "cancel request could not be passed on", "connection refused")) == 1, nil
	}
	Should(t, poll.Eventually(said), "the log does not say so")
}

// A fleet of one grants writes at once, and a transaction costs what it costs without [fleet]: no allocation. Not parallel:
// it counts what the whole process allocates.
func TestFleetOfOne(t *testing.T) {
	n, db := NewDatabase(t, "15")
	for _, c := range []struct{ name, section string }{
		{"without [fleet]", ""},
		// It has no reason to wait for fleet_join_wait, which is longer than the patience of its first client.
		{"in a fleet of one", "[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = \"one\"\nmember = \"m1\"\npeer_id = 1\nbind = \"" + FreeAddr(t) + "\"\nfleet_join_wait = \"1m\"\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := allocations(t, Settings{Shard: Hosts(n), DBName: db, Sections: c.section})
			t.Logf("allocations of the process per transaction: %.3f", got)
			if got > 0.5 { // monitors and gossip allocate now and then
				t.Error("a transaction allocates")
			}
		})
	}
}

// allocations runs Fencepost within this process, and returns what it allocates for each transaction of a client.
func allocations(t *testing.T, s Settings) float64 {
	t.Helper()
	const count = 4000
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // Fencepost sets its own
	_, addr := StartInside(t, s)
	c := MustLogin(t, Place{Name: "transaction", Addr: addr, Database: "transaction"})
	defer c.Terminate()
	ask, err := soakraw.Encode(&pgproto3.Query{String: "SELECT 1"})
	Must(t, err)
	Must(t, c.Socket.SetDeadline(time.Now().Add(time.Minute)))
	buf := make([]byte, 4096)
	for range count / 4 {
		answered(t, c, ask, buf)
	}
	// Monitors and gossip allocate by the clock, so more per transaction on a slow machine: the median of short rounds leaves them out.
	const each = 50
	rounds := make([]uint64, count/each)
	var before, after runtime.MemStats
	for i := range rounds {
		runtime.ReadMemStats(&before)
		for range each {
			answered(t, c, ask, buf)
		}
		runtime.ReadMemStats(&after)
		rounds[i] = after.Mallocs - before.Mallocs
	}
	slices.Sort(rounds)
	return float64(rounds[len(rounds)/2]) / each
}

// answered sends a query and reads its answer into buf, without an allocation.
func answered(t *testing.T, c *Raw, ask, buf []byte) {
	if _, err := c.Socket.Write(ask); err != nil {
		t.Fatal(err)
	}
	for got := 0; ; {
		n, err := c.Socket.Read(buf[got:])
		Must(t, err)
		if got += n; got > 6 && buf[got-6] == 'Z' && buf[got-1] == 'I' {
			return
		}
	}
}
