package cancel

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	process "fencepost/soak/rig/program"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// The peer_ids of this test: Fencepost's, PgBouncer's, one that nobody has, one that each of the two says is the other, and
// one that Fencepost says is Fencepost.
const (
	fencepostPeer = 300 // more than eight bits
	pgbouncerPeer = 2
	nobodysPeer   = 4711
	eachOthers    = 77
	itself        = 78
)

// peered is Fencepost and a PgBouncer that name each other in [peers], in front of the same server.
type peered struct {
	*Lab
	bouncer  string       // address of PgBouncer's
	circle   *relay.Relay // Fencepost's way to PgBouncer for eachOthers
	onItself *relay.Relay // Fencepost's way to itself
}

// Cancels between Fencepost and a real PgBouncer, each of which names the other one in [peers].
func TestPgBouncerPeers(t *testing.T) {
	t.Parallel()
	p := startPeered(t)
	fencepost := Place{Name: "Fencepost", Addr: p.Pooler.Addr, Database: "transaction"}
	pgbouncer := Place{Name: "PgBouncer", Addr: p.bouncer, Database: "transaction"}
	for _, way := range []struct{ of, by Place }{{pgbouncer, fencepost}, {fencepost, pgbouncer}} {
		t.Run("a client of "+way.of.Name+" by way of "+way.by.Name, func(t *testing.T) {
			t.Parallel()
			p.hits(t, way.of, way.by)
			p.misses(t, way.of, way.by)
		})
	}
	// Its keys have another length, which PgBouncer does not take (as of 1.26); that may change.
	t.Run("protocol 3.2", func(t *testing.T) {
		t.Parallel()
		c := LoginKey(t, fencepost.Addr, Version32)
		defer c.Terminate()
		Must(t, c.Begun("long key", time.Second))
		if n, err := SilentCancel(pgbouncer.Addr, c.PID, c.Secret); err != nil || n > 0 {
			t.Errorf("%d bytes came back, %v", n, err)
		}
		got, err := c.Answers(1)
		if err != nil || got != "C[DO] Z[I]" && got != "E[57014] Z[I]" {
			t.Errorf("%s, %v", got, err)
		}
		t.Logf("by way of PgBouncer: %s", got)
	})
}

// These cancels have a PgBouncer of their own: of two cancels for one peer at the same moment, it may keep the second until its
// cancel_wait_timeout.
func TestTimedCancelsForNobody(t *testing.T) {
	p := startPeered(t)
	p.nobodys(t, Place{Name: "Fencepost", Addr: p.Pooler.Addr, Database: "transaction"}, Place{Name: "PgBouncer", Addr: p.bouncer, Database: "transaction"})
}

// startPeered starts both.
func startPeered(t *testing.T) *peered {
	t.Helper()
	as, err := process.ServerAccount()
	Must(t, err)
	dir, err := process.Folder("", "fencepost-peers", as)
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	argv, source, err := debian.Find(t.Context(), dir, debian.PgBouncer)
	if err != nil {
		t.Fatalf("get a PgBouncer from 1.21 on: %v", err)
	}
	t.Logf("PgBouncer is %s", source)
	n, db := NewDatabase(t, "17")
	p := &peered{Lab: &Lab{T: t, Node: n, DB: db}, bouncer: FreeAddr(t)}
	p.circle = StartRelay(t, p.bouncer)
	peer := func(id int, addr string) string {
		mode := "disable" // a relay counts a cancel only where it is the first packet
		if id == pgbouncerPeer {
			mode = "prefer"
		}
		return fmt.Sprintf("[peers.%d]\naddr = %q\nserver_tls_sslmode = %q\n", id, addr, mode)
	}
	p.Pooler = StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{fmt.Sprintf("peer_id = %d", fencepostPeer)},
		Sections: peer(pgbouncerPeer, p.bouncer) + peer(eachOthers, p.circle.Addr())})
	p.onItself = StartRelay(t, p.Pooler.Addr)
	text, err := os.ReadFile(p.Pooler.File)
	Must(t, errors.Join(err, os.WriteFile(p.Pooler.File, append(text, peer(itself, p.onItself.Addr())...), 0o600)))
	p.Command("RELOAD")
	p.startPgBouncer(dir, argv, as)
	return p
}

func (p *peered) startPgBouncer(dir string, argv []string, as *syscall.Credential) {
	p.T.Helper()
	host, port, _ := net.SplitHostPort(p.Pooler.Addr)
	fencepost := fmt.Sprintf("host=%s port=%s", host, port)
	proc, err := pgbouncer.Start(pgbouncer.Config{Name: "pgbouncer", Argv: argv, Dir: dir, Addr: p.bouncer, Server: p.Node.Addr(), Database: "transaction dbname=" + p.DB,
		User: AnyUser, Env: []string{}, As: as, More: fmt.Sprintf("pool_mode = transaction\npeer_id = %d\n[peers]\n%d = %s\n%d = %s\n",
			pgbouncerPeer, fencepostPeer, fencepost, eachOthers, fencepost)})
	Must(p.T, err)
	p.T.Cleanup(func() {
		if p.T.Failed() {
			b, _ := os.ReadFile(proc.Log())
			lines := bytes.SplitAfter(b, []byte("\n"))
			p.T.Logf("end of the log of PgBouncer:\n%s", bytes.Join(lines[max(0, len(lines)-30):], nil))
		}
		if err := proc.Stop(syscall.SIGQUIT, Patience); err != nil {
			p.T.Log(err)
		}
	})
	Must(p.T, proc.Listening(p.T.Context(), Patience, p.bouncer))
}

// hits checks that a cancel ends what runs, the whole of its way, and nothing of another session.
func (p *peered) hits(t *testing.T, of, by Place) {
	other := MustLogin(t, of)
	Must(t, other.Begun("other", 2*time.Second))
	for i := range 5 {
		c := MustLogin(t, of)
		tag := fmt.Sprintf("cancelled %s %d", of.Name, i)
		Must(t, c.Begun(tag, time.Minute))
		began := time.Now()
		if n, err := SilentCancel(by.Addr, c.PID, c.Secret); err != nil || n > 0 {
			t.Errorf("%d bytes came back, %v", n, err)
		}
		Must(t, c.Expect("E[57014] Z[I]"), "a cancel by way of", by.Name)
		if took := time.Since(began); i == 0 {
			t.Logf("cancelled after %s", took.Round(100*time.Microsecond))
		}
		// Either of them closes the canceller's connection when the request has been dealt with.
		c.Asks(t, "SELECT 'next'", "next")
		c.Terminate()
	}
	Check(t, "a session that nobody cancelled", rest(other), nil, "C[DO] Z[I]")
	other.Terminate()
}

// rest is the rest of an answer, or what went wrong.
func rest(c *Raw) string {
	got, err := c.Answers(1)
	if err != nil {
		return err.Error()
	}
	return got
}

// misses checks that keys that are almost right do nothing.
func (p *peered) misses(t *testing.T, of, by Place) {
	c := MustLogin(t, of)
	Must(t, c.Begun("missed "+of.Name, time.Second))
	for i, key := range []func() (uint32, []byte){
		func() (uint32, []byte) { return c.PID ^ 1, c.Secret },
		func() (uint32, []byte) { return c.PID ^ 1<<24, c.Secret },
		func() (uint32, []byte) { return c.PID, flipped(c.Secret, 0, 1) },
		func() (uint32, []byte) { return c.PID, flipped(c.Secret, 3, 4) },
		func() (uint32, []byte) { return c.PID, make([]byte, 4) },
	} {
		pid, secret := key()
		if n, err := SilentCancel(by.Addr, pid, secret); err != nil || n > 0 {
			t.Errorf("wrong key %d: %d bytes came back, %v", i, n, err)
		}
	}
	Check(t, "a session that was almost cancelled", rest(c), nil, "C[DO] Z[I]")
	c.Terminate()
}

// flipped is a copy of a secret with another value of a bit.
func flipped(secret []byte, at int, bit byte) []byte {
	s := bytes.Clone(secret)
	s[at] ^= bit
	return s
}

// nobodys sends cancels that are for nobody: they are dropped, also where two take each other, or one takes itself, for the
// one they are for.
func (p *peered) nobodys(t *testing.T, fencepost, pgbouncer Place) {
	c := MustLogin(t, fencepost)
	release := p.Hold()
	Must(t, c.Blocked("for nobody"))
	var closed []time.Duration
	for _, at := range []Place{fencepost, pgbouncer} {
		for _, peer := range []uint32{fencepostPeer, pgbouncerPeer, nobodysPeer, eachOthers, itself} {
			pid := c.PID&^0xffff00 | PeerBits(peer) // the rest of the key is that of a session
			secret := c.Secret
			if peer == fencepostPeer {
				secret = flipped(secret, 1, 1)
			}
			began := time.Now()
			if n, err := SilentCancel(at.Addr, pid, secret); err != nil || n > 0 {
				t.Errorf("%d at %s: %d bytes came back, %v", peer, at.Name, n, err)
			}
			closed = append(closed, time.Since(began))
		}
	}
	Mostly(t, "cancels for nobody", time.Second, closed)
	release()
	Check(t, "a session whose key was used in part", rest(c), nil, "C[DO] Z[I]")
	// A key may be passed on three times. From Fencepost: to PgBouncer, back, to PgBouncer; from PgBouncer: to Fencepost,
	// to PgBouncer, back.
	Same(t, "cancels that Fencepost passed on to PgBouncer, where each takes the other for their owner", p.circle.Seen.Load(), 3)
	Same(t, "cancels that Fencepost passed on to itself", p.onItself.Seen.Load(), 3) // PgBouncer knows nobody of that number
	if log := p.Pooler.Log(); strings.Contains(log, "could not be passed on") {
		t.Error("a cancel could not be passed on")
	}
	c.Terminate()
}
