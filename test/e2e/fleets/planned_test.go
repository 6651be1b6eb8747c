package fleets

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// each is the number of writers of each member.
const each = 2

// planned is a fleet with writers of every member, and the SWITCHOVER that its first member was given.
type planned struct {
	*fleet.Lab
	t       *testing.T
	writers []*writer.Group
	order   *order
}

// order is one SWITCHOVER.
type order struct {
	paused chan struct{} // closed when writes are
	ended  chan struct{} // closed with the answer
	err    error         // of the answer
	conn   *pgconn.PgConn
}

// startPlanned starts a fleet with writers, and returns when the first member says that writes are paused everywhere.
func startPlanned(t *testing.T, c fleet.Config) *planned {
	p := &planned{Lab: StartFleet(t, c), t: t}
	p.writers = WriteAll(t, p.Lab, each, p.Servers[0])
	p.order = p.pause(p.Members[0], "SWITCHOVER main 300")
	return p
}

// pause gives a SWITCHOVER and returns when writes are paused. One that ends before, because a member was slow to answer, is given again.
func (p *planned) pause(m *fleet.Member, sql string) (o *order) {
	p.t.Helper()
	var last error
	err := poll.Eventually(func() (bool, error) {
		o = p.give(m, sql)
		select {
		case <-o.paused:
			return true, nil
		case <-o.ended:
			last = o.err
			return false, nil
		}
	})
	Must(p.t, err, "waiting until writes are paused:", last)
	return o
}

// give gives an order at a member's console.
func (p *planned) give(m *fleet.Member, sql string) *order {
	p.t.Helper()
	cfg, err := pgconn.ParseConfig(fmt.Sprintf("postgres://%s@%s/fencepost?sslmode=disable&connect_timeout=10", fleet.Admin, m.Addr))
	Must(p.t, err)
	o := &order{paused: make(chan struct{}), ended: make(chan struct{})}
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.Contains(n.Message, "are paused") {
			close(o.paused)
		}
	}
	conn, err := pgconn.ConnectConfig(p.t.Context(), cfg)
	Must(p.t, err)
	o.conn = conn
	p.t.Cleanup(func() { conn.Conn().Close() })
	go func() { // ends with the answer, or the connection
		defer close(o.ended)
		_, o.err = conn.Exec(p.t.Context(), sql).ReadAll()
	}()
	return o
}

// refused reports whether the order has ended by now, with this reason in its error.
func (o *order) refused(why string) bool {
	select {
	case <-o.ended:
		return o.err != nil && strings.Contains(detail(o.err), why)
	default:
		return false
	}
}

func (p *planned) await(what string, done <-chan struct{}) {
	p.t.Helper()
	select {
	case <-done:
	case <-time.After(Patience):
		p.t.Fatalf("waiting until %s", what)
	}
}

// write waits until each writer has written to a server, from now on.
func (p *planned) write(s *fleet.Server, writers ...*writer.Group) {
	p.t.Helper()
	since := time.Now()
	for _, w := range writers {
		Must(p.t, w.Await(p.t.Context(), s.Port, since))
	}
}

// resumed waits until the writes of members go on by themselves after the starter was lost. The SWITCHOVER's own time limit is
// far longer than this wait, so it cannot be the reason. TestHoldEndsByItself in actors/admin checks the exact time.
func (p *planned) resumed(writers ...*writer.Group) {
	p.t.Helper()
	p.write(p.Servers[0], writers...)
}

// free waits until nothing is paused at members: their shard has its primary, they have nobody in a queue.
func (p *planned) free(s *fleet.Server, members ...*fleet.Member) {
	p.t.Helper()
	for _, m := range members {
		var row map[string]string
		waiting := 0
		err := poll.Eventually(func() (bool, error) {
			var err error
			if row, err = m.Shard(p.t.Context()); err != nil {
				return false, err
			}
			pools, err := m.Console(p.t.Context(), "SHOW POOLS")
			waiting = 0
			for _, pool := range pools {
				n, _ := strconv.Atoi(pool["cl_waiting"])
				waiting += n
			}
			return row["elected"] == s.Front && waiting == 0, err
		})
		if err != nil {
			p.t.Errorf("%s: %v; %d clients wait; %v", m.Name, err, waiting, row)
		}
	}
}

// say waits until the log of each member has so many lines with a text.
func (p *planned) say(n int, text string, members ...*fleet.Member) {
	p.t.Helper()
	for _, m := range members {
		Await(p.t, m.Name+" says "+text, func() bool { return len(m.Lines(time.Time{}, text)) >= n })
	}
}

// calm checks that a member has not begun to pause writes since then.
func (p *planned) calm(since time.Time, members ...*fleet.Member) {
	p.t.Helper()
	for _, m := range members {
		for _, l := range m.Lines(since, "writes wait for another primary") {
			p.t.Errorf("%s pauses writes again: %s", m.Name, l.Text)
		}
	}
}

// another gives SWITCHOVER on the second member, without the first one if that is missing, and does what it asks for. It returns the new primary.
func (p *planned) another(without bool) *fleet.Server {
	p.t.Helper()
	old, next := p.Servers[0], p.Servers[1]
	sql := "SWITCHOVER main 30"
	if without {
		sql += " WITHOUT " + p.Members[0].Name
	}
	o := p.pause(p.Members[1], sql)
	Must(p.t, old.Stop(p.t.Context(), pgcluster.Fast))
	Must(p.t, next.Promote(p.t.Context()))
	p.await("another SWITCHOVER is over", o.ended)
	if o.err != nil {
		p.t.Errorf("another SWITCHOVER: %v", o.err)
	}
	return next
}

// givenUp gives a SWITCHOVER that comes to nothing.
func (p *planned) givenUp(m *fleet.Member, sql string) {
	p.t.Helper()
	o := p.give(m, sql)
	p.await(sql+" has been given up", o.ended)
	p.t.Logf("%s: %s", sql, detail(o.err))
	if o.err == nil || !strings.Contains(o.err.Error(), "was aborted") {
		p.t.Errorf("%s: %v", sql, o.err)
	}
}

// detail is an error with all that a server says of it.
func detail(err error) string {
	if pe := new(pgconn.PgError); errors.As(err, &pe) {
		return fmt.Sprintf("%s (%s) %s", pe.Message, pe.Code, strings.ReplaceAll(pe.Detail, "\n", "; "))
	}
	return fmt.Sprint(err)
}

// unharmed ends writers and checks that none of them has seen an error.
func (p *planned) unharmed(writers ...*writer.Group) {
	p.t.Helper()
	for _, w := range writers {
		w.End()
		if all := w.Failures(); len(all) > 0 {
			p.t.Errorf("%d errors of clients, the first: %+v", len(all), all[0])
		}
	}
}

// While a member is not heard, which may go on writing, SWITCHOVER and PAUSE FLEET are refused, unless it is named.
func TestSwitchoverNamesWhoIsMissing(t *testing.T) {
	t.Parallel()
	p := &planned{Lab: StartFleet(t, fleet.Config{}), t: t}
	m := p.Members[2]
	Must(t, m.Signal(syscall.SIGSTOP))
	defer m.Signal(syscall.SIGCONT) //nolint:errcheck // the test is over
	missed(t, m, p.Members[0])
	for _, sql := range []string{"SWITCHOVER main 5", "PAUSE FLEET", "SWITCHOVER main 5 WITHOUT m1", "PAUSE FLEET WITHOUT"} {
		_, err := p.Members[0].Console(t.Context(), sql)
		t.Logf("%s: %v", sql, detail(err))
		if err == nil {
			t.Errorf("%s is not refused", sql)
		} else if !strings.Contains(sql, "WITHOUT") && !strings.Contains(err.Error(), m.Name) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	if _, err := p.Members[0].Console(t.Context(), "PAUSE FLEET WITHOUT m3"); err != nil {
		t.Error(err)
	}
	if _, err := p.Members[0].Console(t.Context(), "RESUME FLEET"); err != nil {
		t.Error(err)
	}
	o := p.pause(p.Members[0], "SWITCHOVER main 30 WITHOUT m3")
	o.conn.Conn().Close()
}

// A member that starts while writes are paused acknowledges none until the SWITCHOVER is over.
func TestMemberStartsDuringASwitchover(t *testing.T) {
	t.Parallel()
	p := &planned{Lab: StartFleet(t, fleet.Config{}), t: t}
	m := p.Members[2]
	Must(t, m.Signal(syscall.SIGTERM))
	p.say(1, "fleet: member gone", p.Members[:2]...)
	_ = m.Kill() // it may have ended already
	o := p.pause(p.Members[0], "SWITCHOVER main 60 WITHOUT "+m.Name)
	w := p.Write("transaction", each, m.Addr)
	defer w.End()
	began := time.Now()
	Must(t, m.Start(t.Context()))
	Await(t, "it is ready", func() bool { return len(m.Lines(began, "fleet: ready")) > 0 })
	acks, told := len(w.Acks()), len(m.Lines(began, "a switchover is under way: writes wait")) > 0
	select {
	case <-o.ended: // a member was slow to answer: the promise has ended
	case <-time.After(4 * time.Second):
		if acks > 0 || !told && len(m.Lines(began, `"joined":true`)) > 0 {
			t.Errorf("%d writes while all members were to pause; it was told at its start: %t", acks, told)
		}
	}
	o.conn.Conn().Close()
	p.write(p.Servers[0], w)
}
