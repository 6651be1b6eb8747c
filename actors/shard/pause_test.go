package shard_test

import (
	"fmt"
	"testing"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// pause gives an order and returns the answer.
func (p *place) pause(id string) shard.PauseState {
	p.t.Helper()
	reply := make(chan shard.PauseState, 1)
	p.send(&shard.PauseWrites{ID: id, For: 2 * time.Second, Reply: reply})
	return <-reply
}

func (p *place) wantPaused(id string, want bool) {
	p.t.Helper()
	if s := p.pause(id); s.Paused != want || s.From != hostA || s.Err != nil {
		p.t.Errorf("order %s: %+v, want paused %v from %s", id, s, want, hostA)
	}
}

// An order that has ended, in whatever way, begins nothing anew, however many orders were given since.
func TestPauseNeverBeginsAnew(t *testing.T) {
	inPlace(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		p.wantPaused("released", true)
		p.wantElected("")
		p.send(&shard.ResumeWrites{ID: "released"})
		p.wantElected(hostA)
		p.wantPaused("over", true)
		p.run(3*time.Second, p.beat)
		p.wantElected(hostA)
		for i := range 20 {
			id := fmt.Sprint("another ", i)
			p.wantPaused(id, true)
			p.send(&shard.ResumeWrites{ID: id})
		}
		for _, id := range []string{"released", "over", "another 0", "another 19"} {
			p.wantPaused(id, false)
			p.wantElected(hostA)
		}
		p.wantPaused("new", true)
		p.wantPaused("over", false)
		p.send(&shard.ResumeWrites{ID: "over"}) // is not that one's
		p.wantElected("")
		p.wantPaused("new", true)
	})
}

// One whose time is over is not made longer by what is read before its timer, as in a process that was frozen.
func TestPauseIsOverBeforeItsTimer(t *testing.T) {
	inPlace(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		first, second := make(chan shard.PauseState), make(chan shard.PauseState, 1)
		p.send(&shard.PauseWrites{ID: "frozen", For: 2 * time.Second, Reply: first}) // the actor stands still until this is read
		p.send(&shard.PauseWrites{ID: "frozen", For: 2 * time.Second, Reply: second})
		p.pass(2500 * time.Millisecond) // less than makes the actor ask its hosts again
		if s := <-first; !s.Paused {
			t.Errorf("at first: %+v", s)
		}
		if s := <-second; s.Paused {
			t.Errorf("later: %+v", s)
		}
		p.settle()
		p.wantElected(hostA)
	})
}

// hostC is another address of hostA's server, which has restarted since it was elected.
func TestPauseKnowsItsServerUnderAnotherAddress(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		started := time.Unix(100, 0)
		as := func(host string) role.Observation {
			o := primary(host, 1)
			o.Started = started
			return o
		}
		beat := func() { p.probed(as(hostA), standby(hostB), as(hostC)) }
		beat()
		p.send(&monitor.Lost{Host: hostA, Kind: monitor.Broken, At: time.Now()})
		started = started.Add(time.Hour)
		p.run(2*time.Second, beat)
		p.wantElected(hostA)
		p.pause("s")
		p.crashed(hostA) // the address fails, not the server
		p.probed(as(hostC))
		if s := p.pause("s"); !s.Paused {
			t.Errorf("the pause has ended: %+v", s)
		}
		p.run(2500*time.Millisecond, func() { p.probed(standby(hostB), as(hostC)) })
		if s := p.pause("s"); s.Paused || s.Elected != s.From {
			t.Errorf("a pause that has lapsed must not look like a switchover that is done: %+v", s)
		}
	})
}

// A shard that starts during a switchover is told which primary the others have paused.
func TestPauseBeforeTheFirstElection(t *testing.T) {
	for from, want := range map[string]string{hostA: "", hostB: hostA} {
		inPlace(t, settings(hostA, hostB), func(p *place) {
			p.send(&shard.PauseWrites{ID: "s", From: from, For: time.Minute})
			p.run(3*time.Second, p.beat)
			p.wantElected(want)
			p.send(&shard.PauseWrites{ID: "late", From: hostB, For: time.Minute})
			p.wantElected(want)
		})
	}
}

func TestStoryOfAPauseIsPlanned(t *testing.T) {
	inPlace(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		p.wantPaused("planned", true)
		p.wantElected("")
		if stories := p.shard.Stories.Stories(); len(stories) != 1 || !stories[0].WasPlanned {
			t.Errorf("stories: %+v", stories)
		}
	})
}

// A shard that starts during a switchover may elect the paused server at another address than the others have.
func TestPauseKnowsASecondAddressFromTheStart(t *testing.T) {
	for _, isOrderedFirst := range []bool{true, false} {
		inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
			as := func(host string, timeline uint32, started int64) role.Observation {
				o := primary(host, timeline)
				o.Started = time.Unix(started, 0)
				return o
			}
			order := &shard.PauseWrites{ID: "s", From: hostC, For: time.Minute}
			if isOrderedFirst {
				p.send(order)
			}
			p.run(2*time.Second, func() { p.probed(as(hostA, 1, 100), standby(hostB), as(hostC, 1, 100)) })
			p.send(order)
			p.wantElected("")

			p.crashed(hostA)
			p.crashed(hostC)
			p.run(2*time.Second, func() { p.probed(as(hostB, 2, 200), as(hostC, 2, 200)) }) // hostC has moved to the successor.
			p.wantElected(hostB)
		})
	}
}
