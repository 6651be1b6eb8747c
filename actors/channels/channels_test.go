package channels

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
)

// One connection listens for all; each client gets what its channels are sent, in order, and nothing else. With the last of
// them everything ends.
func TestOneConnectionListensForAll(t *testing.T) {
	bubble(t, func(r *rig) {
		a, b := r.newProbe(), r.newProbe()
		a.listen("x", `odd "name"`)
		a.hears("listening 1", "listening 2")
		b.listen("x", "y")
		b.hears("listening 3", "listening 4")
		r.server.only(t)
		r.server.notify("x", "1", "2")
		r.server.notify("y", "3")
		r.server.notify(`odd "name"`, "4")
		r.server.notify("x", "5")
		a.hears("x=1", "x=2", `odd "name"=4`, "x=5")
		b.hears("x=1", "x=2", "y=3", "x=5")
		rows := r.rows()
		if len(rows) != 1 || rows[0].Channels != 3 || rows[0].Clients != 2 || rows[0].Notifications != 5 || rows[0].Delivered != 8 || rows[0].Host != "server:5432" {
			t.Errorf("rows %+v", rows)
		}
		a.unlisten("x")
		b.leave()
		synctest.Wait()
		r.server.notify("x", "6")
		a.hears()
		b.hears()
		if c := r.server.only(t); len(c.channels) != 2 { // the mark's
			t.Errorf("the server still listens to %v", c.channels)
		}
		a.leave()
		synctest.Wait()
		if rows := r.rows(); len(rows) != 0 {
			t.Errorf("left over: %+v", rows)
		}
		c := r.server.only(t)
		if len(c.channels) != 0 {
			t.Errorf("an idle connection listens to %v", c.channels)
		}
		time.Sleep(2 * time.Minute) // server_idle_timeout
		if n := len(r.server.open()); n != 0 {
			t.Errorf("%d connections are left", n)
		}
	})
}

// A client that listens may have missed something when the connection ends, in whatever way: it is told so, behind all that had
// come. One whose LISTEN was not answered yet waits for the next connection.
func TestLostConnection(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(r *rig, s *session)
		why  string
	}{
		{"closed", func(_ *rig, s *session) { s.nc.Close() }, "server conn crashed?"},
		{"silent", func(r *rig, s *session) {
			stay := make(chan struct{})
			r.server.mu.Lock()
			s.frozen = stay
			r.server.mu.Unlock()
			time.Sleep(3 * checkEvery)
			close(stay)
		}, "does not answer"},
		{"no marks", func(r *rig, s *session) {
			r.server.mu.Lock()
			s.mute = true
			r.server.mu.Unlock()
			p := r.newProbe()
			p.listen("x")
			p.hears("missed")
		}, "another pooler"},
		{"superseded", func(r *rig, _ *session) {
			r.system.Root.Send(r.channels, &lane.Superseded{Backend: r.leased(), Why: "another host was elected"})
		}, "another host was elected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				a := r.newProbe()
				a.listen("x")
				a.hears("listening 1")
				s := r.server.only(t)
				r.server.notify("x", "1")
				synctest.Wait()
				c.end(r, s)
				time.Sleep(time.Second)
				a.hears("x=1", "missed")
				a.wasTold(pgerr.AdminShutdown, c.why)
				a.listen("x")
				time.Sleep(time.Second)
				a.hears(fmt.Sprint("listening ", r.id))
				r.server.notify("x", "2")
				a.hears("x=2")
			})
		})
	}
}

// What the server refuses is refused to who has asked for it; others go on.
func TestServerRefuses(t *testing.T) {
	bubble(t, func(r *rig) {
		a, b := r.newProbe(), r.newProbe()
		a.listen("x")
		s := r.server.only(t)
		r.server.mu.Lock()
		s.fails = true
		r.server.mu.Unlock()
		b.listen("y")
		b.hears("refused 2")
		if b.denied.Code != "53200" {
			t.Errorf("refused with %+v", b.denied)
		}
		r.server.notify("x", "1")
		a.hears("listening 1", "x=1")
	})
}

// While no server can be had a LISTEN waits as long as any other query would, and hears why.
func TestNoConnection(t *testing.T) {
	bubble(t, func(r *rig) {
		r.server.down = errors.New("nobody is there")
		a, gone := r.newProbe(), r.newProbe()
		a.listen("x")
		gone.listen("x")
		time.Sleep(time.Second)
		gone.leave()
		a.hears()
		time.Sleep(5 * time.Second)
		a.hears("refused 1")
		gone.hears()
		a.wasTold(pgerr.CannotConnectNow, "nobody is there")
		if rows := r.rows(); len(rows) != 0 {
			t.Errorf("left over: %+v", rows)
		}
		r.server.mu.Lock()
		r.server.down = nil
		r.server.mu.Unlock()
		a.listen("x")
		time.Sleep(time.Second)
		a.hears("listening 3")
	})
}

// An actor that fails begins anew, and tells everybody: who believes that it listens would wait for ever.
func TestFailure(t *testing.T) {
	bubble(t, func(r *rig) {
		a := r.newProbe()
		a.listen("x")
		a.hears("listening 1")
		r.system.Root.Send(r.channels, &Listen{}) // without a client
		synctest.Wait()
		a.hears("missed")
		r.log.Reset() // the failure was to be logged
		a.listen("x")
		synctest.Wait()
		a.hears("listening 2")
		r.server.notify("x", "1")
		a.hears("x=1")
	})
}

// Thousands of channels of one client, and back, in a few questions.
func TestManyChannels(t *testing.T) {
	bubble(t, func(r *rig) {
		a := r.newProbe()
		a.listen("c0")
		a.hears("listening 1")
		// The server stands still meanwhile, or the scheduler would decide how many requests share a question.
		thaw := make(chan struct{})
		r.server.only(t).frozen = thaw
		var want []string
		for i := 1; i < 2500; i++ {
			a.listen(fmt.Sprint("c", i))
			want = append(want, fmt.Sprint("listening ", i+1))
		}
		synctest.Wait()
		close(thaw)
		a.hears(want...)
		if c := r.server.only(t); len(c.channels) != 2501 || len(r.server.queries) > 10 {
			t.Errorf("%d channels, %d queries", len(c.channels), len(r.server.queries))
		}
		a.leave()
		synctest.Wait()
		if c := r.server.only(t); len(c.channels) != 0 {
			t.Errorf("%d channels are left", len(c.channels))
		}
	})
}
