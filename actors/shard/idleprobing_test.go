package shard_test

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	fleet "fencepost/cluster"
	"fencepost/cluster/evidence"
)

// wantRest checks the view, and which standbys are asked seldom.
func wantRest(p *place, resting bool, slow ...string) {
	p.t.Helper()
	if v := p.shard.View(); v.Resting != resting || v.Holds(false) != resting {
		p.t.Fatalf("resting: %t, requests wait: %t", v.Resting, v.Holds(false))
	}
	for _, h := range p.settings.Hosts[1:] {
		want := len(slow) > 0 && slow[0] == h.Addr
		if want {
			slow = slow[1:]
		}
		if m := p.mode(h.Addr); m.Interval > monitor.StandbyInterval != want {
			p.t.Fatalf("%s is asked every %v", h.Addr, m.Interval)
		}
	}
}

func rested(p *place) {
	p.t.Helper()
	p.healthy()
	p.run(4*time.Second, p.beat)
	wantRest(p, true, hostB, hostC)
}

func TestShardWakesByFreshAnswers(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		rested(p)
		if m := p.mode(hostA); !m.Together || !m.Unused {
			t.Errorf("without connections: %+v", m)
		}
		if p.send(&shard.Connected{Host: hostA, Backend: 1, At: time.Now()}); p.mode(hostA).Unused {
			t.Error("a pooled connection would hear of a smart shutdown late")
		}
		early := standby(hostC)
		p.settle()
		p.views()
		p.send(&shard.Wake{})
		if p.probes(hostB) != 1 || p.probes(hostC) != 1 {
			t.Error("the standbys were not asked at once")
		}
		p.probed(standby(hostB), early)
		wantRest(p, true)
		p.probed(primary(hostC, 2))
		if v := p.shard.View(); v.Resting || v.Elected != hostC || p.views() != 1 {
			t.Errorf("one view is to end the rest and name the promoted server: %+v", v)
		}
	})
}

// Nobody will wake a shard that a reload has removed, so the sessions that are left on it must not wait for that.
func TestRemovedShardHoldsNobody(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		rested(p)
		if err := p.system.Root.StopFuture(p.parent).Wait(); err != nil {
			t.Fatal(err)
		}
		if p.shard.View().Holds(false) {
			t.Error("requests still wait")
		}
	})
}

func TestShardWakesWithoutAStandby(t *testing.T) {
	for name, fails := range map[string]func(*place){
		"silent":  func(p *place) { p.run(time.Second, func() { p.probed(primary(hostA, 1)) }) },
		"late":    func(p *place) { p.send(&monitor.Late{Host: hostC}) },
		"crashed": func(p *place) { p.crashed(hostC) },
	} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
				rested(p)
				p.send(&shard.Wake{})
				p.probed(standby(hostB))
				wantRest(p, true)
				fails(p)
				wantRest(p, false)
			})
		})
	}
}

func TestShardInUseDoesNotRest(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		p.healthy()
		p.shard.BeginKeepAwake()
		p.run(time.Minute, p.beat)
		wantRest(p, false)
		p.shard.EndKeepAwake()
		p.run(4*time.Second, p.beat)
		wantRest(p, true, hostB, hostC)
		if !p.shard.BeginKeepAwake() {
			t.Error("a user is not told of the rest")
		}
	})
}

// The actor that follows a failed one knows no more of the standbys than that did.
func TestShardRestartWhileResting(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		rested(p)
		p.send(crash{})
		wantRest(p, true)
		p.beat()
		wantRest(p, false)
	})
}

func TestShardStaysQuickWhereItMatters(t *testing.T) {
	limited := settings(hostA, hostB, hostC)
	limited.MaxLagBytes = 1 << 20
	inPlace(t, limited, func(p *place) {
		p.healthy()
		p.run(5*time.Second, p.beat)
		wantRest(p, false)
	})
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		p.healthy()
		p.run(5*time.Second, func() {
			far := standby(hostC)
			far.Asked = far.Asked.Add(-50 * time.Millisecond)
			p.probed(primary(hostA, 1), standby(hostB), far)
		})
		wantRest(p, true, hostB)
		p.send(&shard.Wake{})
		p.probed(standby(hostB))
		wantRest(p, false) // nobody waits for the far one
		p.run(5*time.Second, p.beat)
		p.crashed(hostA)
		p.probed(standby(hostB), standby(hostC))
		wantRest(p, false)
	})
}

// A member may be the only one that sees a promotion while another writes.
func TestShardRestsOnlyWithItsFleet(t *testing.T) {
	inFleet(t, settings(hostA, hostB, hostC), func(p *place) {
		told := make(chan bool, 1000)
		p.system.EventStream.Subscribe(func(e any) {
			if d, ok := e.(*actor.DeadLetterEvent); ok {
				if m, ok := d.Message.(*fleet.Publish); ok {
					told <- m.Idle
				}
			}
		})
		wantTold := func(want bool) {
			t.Helper()
			last := !want
			for len(told) > 0 {
				last = <-told
			}
			if last != want {
				t.Fatalf("the others were not told idle = %t", want)
			}
		}
		says := func(idle bool) {
			o := primary(hostA, 1)
			r, _ := evidence.NewObserved(evidence.ShardOf("main"), evidence.Boot{1}, 1, o, 0)
			r.Idle = idle
			p.send(&fleet.PeerObserved{Shard: "main", PeerObserved: evidence.PeerObserved{Record: r}})
		}
		rested(p)
		says(true)
		wantRest(p, true, hostB, hostC)
		says(false)
		p.run(8*time.Second, p.beat)
		wantRest(p, false)
		wantTold(true) // or two members would keep each other awake
		p.run(3*time.Second, p.beat)
		wantRest(p, true, hostB, hostC)
		p.send(&shard.Wake{})
		wantTold(false)
		p.run(4*time.Second, p.beat)
		wantTold(true)
		p.crashed(hostC)
		wantTold(false)
	})
}

// The limit that init writes needs no close measurement, unlike a short one.
func TestProbesUnderALagLimit(t *testing.T) {
	limited := settings(hostA, hostB, hostC)
	limited.MaxLagTime = 30 * time.Second
	inPlace(t, limited, func(p *place) {
		rested(p)
		if m := p.mode(hostA); m.Interval != time.Second {
			t.Errorf("an idle primary: %+v", m)
		}
		p.send(&shard.Wake{})
		if p.mode(hostA).Interval != monitor.PositionInterval || !p.mode(hostB).Pings {
			t.Errorf("in use: %+v, %+v", p.mode(hostA), p.mode(hostB))
		}
		p.crashed(hostA)
		if p.mode(hostB).Pings {
			t.Error("a standby is only pinged during a failover")
		}
	})
	limited.MaxLagTime = 5 * time.Second
	inPlace(t, limited, func(p *place) {
		p.healthy()
		p.run(5*time.Second, p.beat)
		wantRest(p, false)
		if p.mode(hostA).Interval != monitor.StandbyInterval || p.mode(hostB).Pings {
			t.Errorf("under a short limit: %+v, %+v", p.mode(hostA), p.mode(hostB))
		}
	})
}
