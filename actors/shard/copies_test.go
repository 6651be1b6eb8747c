package shard_test

import (
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard"
	fleet "fencepost/cluster"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// writing is the answer of a writable server that has so much WAL, and so many finished transactions.
func writing(host string, timeline uint32, position, transactions uint64) role.Observation {
	o := primary(host, timeline)
	o.LSN, o.Flushed, o.Ended = position, position, transactions
	return o
}

// hears delivers what another member has published, as its report with that number.
func (p *place) hears(number uint64, m *fleet.Publish) {
	p.t.Helper()
	r, ok := evidence.NewObserved(evidence.ShardOf("main"), evidence.Boot{1}, number, m.Observation, m.Seat)
	if !ok {
		p.t.Fatalf("%+v cannot be told to other members", m)
	}
	r.Opinion = m.Opinion
	p.send(&fleet.PeerObserved{Shard: "main", PeerObserved: evidence.PeerObserved{Record: r, Member: "b"}})
}

// freeze keeps the shard's actor from running for longer than evidence_ttl.
func (p *place) freeze() {
	blocked := make(chan shard.Row)
	p.send(&shard.DescribeShard{Reply: blocked})
	p.pass(20 * time.Second)
	<-blocked
}

var otherMember = &fleet.Members{Addrs: []netip.AddrPort{netip.MustParseAddrPort("10.0.1.2:7946")}}

// onBlue and onGreen are the other member's reports of its primary before and after a cutover.
func onBlue() *fleet.Publish { return &fleet.Publish{Observation: primary(hostA, 1), Seat: 1} }

func onGreen() *fleet.Publish {
	green := primary(hostC, 1)
	green.SystemID = cluster + 1
	return &fleet.Publish{Observation: green, Seat: 2, Opinion: role.SendingMemberConclusions{Confidence: role.SystemIDUnconfirmed}}
}

func forgetGivenAt(at time.Time) *fleet.ForgetOrdered {
	return &fleet.ForgetOrdered{Shard: "main", ForgetOrdered: evidence.ForgetOrdered{Generation: 1, Order: evidence.Order{1}, At: at}}
}

func (p *place) staysOffBlue() {
	p.t.Helper()
	p.run(30*time.Second, func() {
		p.hears(9, onGreen())
		p.beat()
		p.wantElected("")
	})
}

// What was sent during a cutover has waited in the socket of a frozen member. It all looks new, and is read in any order.
func TestMemberWasFrozenDuringACutover(t *testing.T) {
	inFleet(t, settings(hostA, hostB), func(p *place) {
		p.send(otherMember)
		p.healthy()
		p.freeze()
		p.beat()
		p.wantElected("")

		for _, read := range []func(){
			func() { p.send(forgetGivenAt(time.Now())) },
			func() { p.hears(1, onBlue()) },
			func() { p.hears(3, onGreen()) },
			func() { p.hears(2, onBlue()) },
		} {
			p.pass(10 * time.Millisecond)
			read()
			p.beat()
		}
		p.run(2*time.Second, p.beat)
		p.wantElected("")
		p.staysOffBlue()
	})
}

// After a short partition, the other member's last report from before the cutover has not expired yet.
func TestMemberWasCutOffDuringACutover(t *testing.T) {
	inFleet(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		p.hears(1, onBlue())
		p.run(5*time.Second, p.beat)
		p.send(&fleet.Generation{Shard: "main", Generation: 1}, forgetGivenAt(time.Now().Add(-4*time.Second)))
		p.staysOffBlue()
	})
}

func TestRestartDoesNotConfirmTheOnlyHost(t *testing.T) {
	s := settings(hostA)
	s.StateFile = filepath.Join(t.TempDir(), "main.state")
	inFleet(t, s, func(p *place) {
		p.healthy()
		p.staysOffBlue()
		p.reopen()
		p.send(&fleet.Ready{Joined: true})
		p.staysOffBlue()
	})
}

func TestFrozenMemberGoesOnIfItHasMissedNothing(t *testing.T) {
	inFleet(t, settings(hostA, hostB), func(p *place) {
		p.send(otherMember)
		p.healthy()
		p.freeze()
		p.beat()
		p.send(&shard.Forget{}) // an order on its own console is no order that it has missed
		p.run(time.Second, p.beat)
		p.wantElected(hostA)
	})
}

// Once a clone has been accepted, it is the old primary that lacks commits.
func TestPrimaryThatWasGivenUpIsBarred(t *testing.T) {
	inPlace(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		p.run(2*time.Second, func() { p.probed(primary(hostA, 1), primary(hostB, 1)) })
		p.crashed(hostA)
		p.run(5*time.Second, func() { p.probed(primary(hostB, 1)) })
		p.wantElected("")
		p.send(&shard.Accept{Reply: make(chan shard.Accepted, 1)})
		p.run(time.Second, func() { p.probed(primary(hostB, 1)) })
		p.wantElected(hostB)

		p.crashed(hostB)
		p.run(5*time.Second, func() { p.probed(primary(hostA, 1)) })
		p.wantElected("")
		p.run(time.Second, func() { p.probed(primary(hostA, 1), primary(hostB, 1)) })
		p.wantElected(hostB)
	})
}

// A new member must know of a withdrawn server before that boots. It would otherwise report its timeline, and stop the whole fleet.
func TestNewMemberLearnsOfAWithdrawnServerThatIsDown(t *testing.T) {
	inFleet(t, settings(hostA, hostB), func(p *place) {
		p.healthy()
		p.probed(primary(hostB, 2))
		p.crashed(hostB)
		p.pass(time.Second)
		p.send(&shard.Forget{})
		published := map[role.Host]*fleet.Publish{}
		p.system.EventStream.Subscribe(func(e any) {
			if d, ok := e.(*actor.DeadLetterEvent); ok {
				if m, ok := d.Message.(*fleet.Publish); ok {
					published[m.Observation.Host] = m
				}
			}
		})
		p.run(time.Minute, func() { p.probed(primary(hostA, 1)) })
		p.wantElected(hostA)

		join := func(answers ...role.Observation) {
			p.reopen()
			p.probed(answers...)
			p.pass(time.Millisecond)
			for _, m := range published {
				m.Observation.Asked = time.Now()
				p.hears(1, m)
			}
			p.send(&fleet.Ready{Joined: true})
			p.run(2*time.Second, func() { p.probed(primary(hostA, 1)) })
			p.run(time.Second, func() { p.probed(primary(hostA, 1), primary(hostB, 2)) })
		}
		join()
		p.wantElected(hostA)

		// A member that has seen the server as a standby knows better than one that cannot reach it.
		join(standby(hostB))
		p.wantElected(hostB)
	})
}

// The primary's figures from before a restart count until the new process has followed it for long enough.
func TestCopyAppearsJustAfterARestart(t *testing.T) {
	for name, appears := range map[string]func(p *place){
		"a used clone": func(p *place) {
			p.crashed(hostA)
			p.run(5*time.Second, func() { p.probed(writing(hostB, 1, 9000, 12)) })
		},
		"a standby that was cut off": func(p *place) {
			p.run(5*time.Second, func() { p.probed(writing(hostA, 1, 5000, 50), writing(hostB, 2, 1000, 10)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := settings(hostA, hostB)
			s.StateFile = filepath.Join(t.TempDir(), "main.state")
			inPlace(t, s, func(p *place) {
				beat := func() { p.probed(writing(hostA, 1, 5000, 50), standby(hostB)) }
				p.run(10*time.Second, beat)
				p.reopen()
				beat()
				p.wantElected(hostA)
				appears(p)
				p.wantElected("")
			})
		})
	}
}
