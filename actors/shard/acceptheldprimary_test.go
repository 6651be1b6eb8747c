package shard_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	fleet "fencepost/cluster"
	"fencepost/internal/role"
	"fencepost/soak/rig/try"
)

// fork is where the servers of these tests part.
const fork = 5000

func holding(t *testing.T, hosts ...string) shard.Settings {
	s := settings(hosts...)
	s.Election.OnPromotion = election.HoldOnPromotion
	s.StateFile = filepath.Join(t.TempDir(), "main.state")
	return s
}

// streaming is the answer of a standby to a monitor without privileges, which goes on seeing the first timeline.
func streaming(host string, position uint64, senders int) role.Observation {
	o := standby(host)
	o.LSN, o.Receiver, o.Senders = position, 77, senders
	return o
}

// promoted is the answer of a server that was promoted to the second timeline at the fork.
func promoted(host string, position, transactions uint64) role.Observation {
	o := writing(host, 2, position, transactions)
	o.Recovered = fork
	return o
}

// at is the same running server's answer at another address.
func at(host string, o role.Observation) role.Observation {
	o.Host = role.Host(host)
	return o
}

// beats lets time pass with rounds of probes at the pace of a shard without a primary. It gives answers the number of the round.
func (p *place) beats(d time.Duration, answers func(round uint64) []role.Observation) {
	for round := range uint64(d / (50 * time.Millisecond)) {
		p.pass(50 * time.Millisecond)
		p.probed(answers(round)...)
	}
}

// A position is given at the promotion, and grows by so much with each round of probes.
type progress struct{ position, perRound uint64 }

func (p progress) in(round uint64) uint64 { return p.position + round*p.perRound }

func TestWhomAStandbyFollows(t *testing.T) {
	for name, c := range map[string]struct {
		old, promoted, standby progress
		senders                int
		want                   string
	}{
		"the idle promoted server":                 {progress{fork, 0}, progress{fork + 200, 0}, progress{fork + 200, 0}, 0, hostB},
		"the promoted server, while both are busy": {progress{fork, 900}, progress{fork + 200, 300}, progress{fork + 100, 300}, 0, hostB},
		"the busy promoted server, a second late":  {progress{fork, 0}, progress{fork + 6200, 300}, progress{fork + 200, 300}, 0, hostB},
		"the busy old primary, a second late":      {progress{fork + 6200, 300}, progress{fork + 200, 100}, progress{fork + 200, 300}, 0, ""},
		"the idle old primary":                     {progress{fork, 0}, progress{fork + 200, 0}, progress{fork, 0}, 0, ""},
		"the old primary, at the same pace":        {progress{fork + 200, 300}, progress{fork + 200, 300}, progress{fork + 200, 300}, 0, ""},
		"nobody, and the promoted server passes":   {progress{fork, 900}, progress{fork + 200, 100}, progress{fork + 1500, 0}, 0, ""},
		"the promoted server, as its cascade":      {progress{fork, 900}, progress{fork + 200, 0}, progress{fork + 200, 0}, 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
				p.run(3*time.Second, func() {
					p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, c.senders), streaming(hostC, fork, 0))
				})
				p.beats(4*time.Second, func(round uint64) []role.Observation {
					return []role.Observation{writing(hostA, 1, c.old.in(round), 50), promoted(hostB, c.promoted.in(round), 50), streaming(hostC, c.standby.in(round), 0)}
				})
				p.wantElected(c.want)
			})
		})
	}
}

// Both servers are written to at the same pace, so positions say nothing. But nobody replicates from the old primary any more.
func TestOldPrimaryWithoutSendersFeedsNoStandby(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		p.run(3*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 0), streaming(hostC, fork, 0)) })
		p.beats(2*time.Second, func(round uint64) []role.Observation {
			position := progress{fork + 200, 300}.in(round)
			old := writing(hostA, 1, position, 50)
			old.NoSenders = true
			return []role.Observation{old, promoted(hostB, position, 50), streaming(hostC, position, 0)}
		})
		p.wantElected(hostB)
	})
}

// A backup begins while the other standby keeps its connection, so that one does not cascade. The state file keeps that.
func TestRunningBackupIsNoCascade(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		for _, senders := range []int{0, 2} {
			p.run(2*time.Second, func() {
				p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, senders), streaming(hostC, fork, 0))
			})
		}
		p.reopen()
		p.run(3*time.Second, func() {
			p.probed(writing(hostA, 1, fork, 50), promoted(hostB, fork+200, 50), streaming(hostC, fork+200, 0))
		})
		p.wantElected(hostB)
	})
}

// A backup has been running since before this process started, and looks like a cascade. But the standby has been ahead of the promoted server since.
func TestStandbyThatWasAheadIsNoCascade(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		p.run(3*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 2), streaming(hostC, fork, 0)) })
		for _, position := range []uint64{fork + 900, fork + 200} {
			p.run(3*time.Second, func() {
				p.probed(writing(hostA, 1, fork+900, 50), promoted(hostB, fork+200, 50), streaming(hostC, position, 0))
			})
		}
		p.wantElected(hostB)
	})
}

// A cascading standby that is down at the promotion follows by itself when it comes back.
func TestCascadeThatWasDownEndsNoHold(t *testing.T) {
	for restarts := range 3 {
		inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
			p.run(3*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 1), streaming(hostC, fork, 0)) })
			p.crashed(hostC)
			withoutCascade := func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 0)) }
			p.run(3*time.Second, withoutCascade)
			for range restarts {
				p.reopen()
				p.run(5*time.Second, withoutCascade)
			}
			p.run(5*time.Second, func() {
				p.probed(writing(hostA, 1, fork, 50), promoted(hostB, fork+200, 50), streaming(hostC, fork+200, 0))
			})
			p.wantElected("")
		})
	}
}

// A member that has just started cannot tell a cascade from standbys that have gone over. One that still holds can.
func TestNewMemberDefersToOneThatHolds(t *testing.T) {
	inFleet(t, holding(t, hostA, hostB, hostC), func(p *place) {
		var reports uint64
		otherSays := func(objection role.WriteRefusalReason) func() {
			return func() {
				reports++
				p.hears(reports, &fleet.Publish{Observation: promoted(hostB, fork+200, 50), Opinion: role.SendingMemberConclusions{Objection: objection}})
				p.probed(writing(hostA, 1, fork, 50), promoted(hostB, fork+200, 50), streaming(hostC, fork+200, 0))
			}
		}
		p.run(10*time.Second, otherSays(role.OldPrimaryStillWritable))
		p.wantElected("")
		p.run(time.Second, otherSays(role.NoObjection))
		p.wantElected(hostB)
	})
}

// What the old primary commits during the hold does not make the promoted server stale, not even for a process that has just started.
func TestPromotionStaysUpToDateOverARestart(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB), func(p *place) {
		p.run(5*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 0)) })
		both := func() { p.probed(promoted(hostB, fork+200, 50), writing(hostA, 1, fork+900, 60)) }
		p.run(10*time.Second, both)
		p.reopen()
		p.run(3*time.Second, both)
		p.wantElected("")
		p.crashed(hostA)
		p.wantElected(hostB)
	})
}

// holdStale promotes the second host without the last commits of the first.
func (p *place) holdStale() {
	p.t.Helper()
	p.run(5*time.Second, func() { p.probed(writing(hostA, 1, fork+900, 60), streaming(hostB, fork, 0)) })
	p.run(time.Second, func() { p.probed(promoted(hostB, fork+200, 50), writing(hostA, 1, fork+900, 60)) })
	p.wantElected("")
}

// The old primary that comes back as a standby of the stale server was reconfigured, like any other that goes over.
func TestStaleServerIsElectedWhenTheOldPrimaryFollowsIt(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB), func(p *place) {
		p.holdStale()
		p.crashed(hostA)
		p.run(20*time.Second, func() { p.probed(promoted(hostB, fork+200, 50)) })
		p.wantElected("")
		p.run(3*time.Second, func() { p.probed(promoted(hostB, fork+200, 50), streaming(hostA, fork+200, 0)) })
		p.wantElected(hostB)
	})
}

// A rejected copy boots at a new address while the primary is away.
func TestWithdrawnCopyBootsAtAnotherAddress(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		p.holdStale()
		p.send(&shard.Forget{})
		p.crashed(hostB)
		p.run(5*time.Second, func() { p.probed(writing(hostA, 1, fork+900, 60)) })
		p.wantElected(hostA)
		p.crashed(hostA)
		p.run(5*time.Second, func() { p.probed(writing(hostC, 2, fork+400, 50)) })
		p.wantElected("")
	})
}

// A server that an earlier failover has left behind is no reason to advise FORGET while the primary is away beside a clone.
func TestNoForgetIsAdvisedBesideAClone(t *testing.T) {
	inPlace(t, settings(hostA, hostB, hostC), func(p *place) {
		p.run(2*time.Second, func() { p.probed(primary(hostA, 2), primary(hostC, 1), standby(hostB)) })
		p.run(2*time.Second, func() { p.probed(primary(hostA, 2), primary(hostC, 1), primary(hostB, 2)) })
		p.crashed(hostA)
		p.run(2*time.Second, func() { p.probed(primary(hostC, 1), primary(hostB, 2)) })
		if hint := p.shard.View().Hint; strings.Contains(hint, "FORGET") || !strings.Contains(hint, "Bring that server back") {
			t.Errorf("the hint is %q", hint)
		}
	})
}

// Beside such a server alone, the primary may have been given up. The hint says to wait for it before it names FORGET.
func TestHintBeginsWithTheAbsentPrimary(t *testing.T) {
	inPlace(t, settings(hostA, hostB), func(p *place) {
		p.run(2*time.Second, func() { p.probed(primary(hostA, 2), primary(hostB, 1)) })
		p.crashed(hostA)
		p.run(time.Second, func() { p.probed(primary(hostB, 1)) })
		if hint := p.shard.View().Hint; !strings.HasPrefix(hint, "The newer primary "+hostA+" does not answer Fencepost. Bring that server back") {
			t.Errorf("the hint is %q", hint)
		}
	})
}

// Whatever a restarted process finds, its hint names the servers, and offers the step that loses commits last.
func TestHintAfterARestartBeginsWithTheSafeStep(t *testing.T) {
	const (
		absent = "The newer primary " + hostB + " does not answer Fencepost. Bring that server back"
		seen   = "Timeline 2 was last seen at " + hostB + ". Find the primary of that timeline. Bring that server back"
		older  = hostA + " is writable, but on the older timeline 1."
		other  = hostA + " is writable, but belongs to a different cluster."
	)
	foreign := func() role.Observation {
		o := primary(hostA, 1)
		o.SystemID = 99
		return o
	}
	for name, c := range map[string]struct {
		hasFixedID               bool
		finds                    func(p *place)
		begins, refused, lastWay string
	}{
		"the old primary":    {false, func(p *place) { p.probed(primary(hostA, 1), standby(hostC)) }, absent, older, "FORGET main"},
		"a demoted primary":  {false, func(p *place) { p.probed(primary(hostA, 1), standby(hostB)) }, seen, older, "FORGET main"},
		"a restored primary": {false, func(p *place) { p.probed(primary(hostA, 1), primary(hostB, 1)) }, seen, older, "FORGET main"},
		"another cluster":    {false, func(p *place) { p.probed(foreign()) }, absent, other, "FORGET main"},
		"a fixed identifier": {true, func(p *place) { p.probed(foreign()) }, absent, other, "change system_identifier"},
	} {
		t.Run(name, func(t *testing.T) {
			s := settings(hostA, hostB, hostC)
			s.StateFile = filepath.Join(t.TempDir(), "state")
			if c.hasFixedID {
				s.Election.SystemID = cluster
			}
			inPlace(t, s, func(p *place) {
				p.run(3*time.Second, func() { p.probed(standby(hostA), primary(hostB, 2), standby(hostC)) })
				p.wantElected(hostB)
				p.reopen()
				p.run(3*time.Second, func() { c.finds(p) })
				hint := p.shard.View().Hint
				safe, last, _ := strings.Cut(hint, "Only if you have given up")
				if !strings.HasPrefix(safe, c.begins) || !strings.Contains(safe, c.refused) || !strings.Contains(last, c.lastWay) {
					t.Errorf("the hint is %q", hint)
				}
			})
		})
	}
}

// The primary was promoted long ago, so its recovery ended before its last commits, just as a clone's did.
func TestPrimaryIsRecognisedAtAnotherAddress(t *testing.T) {
	truePrimary := func() role.Observation { return promoted(hostA, 9000, 90) }
	for name, c := range map[string]struct {
		wasBarred, releasedFile bool
		answer                  func() role.Observation
		want                    string
	}{
		"the primary":                           {answer: func() role.Observation { return at(hostB, truePrimary()) }, want: hostB},
		"the primary, by a released file":       {releasedFile: true, answer: func() role.Observation { return at(hostB, truePrimary()) }, want: hostB},
		"the primary, where a clone was barred": {wasBarred: true, answer: func() role.Observation { return at(hostB, truePrimary()) }, want: hostB},
		"a clone that has overtaken it":         {answer: func() role.Observation { return promoted(hostB, 9900, 99) }},
		"a clone, by a released file":           {releasedFile: true, answer: func() role.Observation { return promoted(hostB, 8000, 80) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := holding(t, hostA, hostB)
			inPlace(t, s, func(p *place) {
				p.run(10*time.Second, func() { p.probed(truePrimary(), standby(hostB)) })
				if c.wasBarred {
					p.run(2*time.Second, func() { p.probed(truePrimary(), promoted(hostB, 8000, 80)) })
				}
				if c.releasedFile {
					text, err := os.ReadFile(s.StateFile + ".record")
					try.Must(t, err)
					try.Must(t, os.WriteFile(s.StateFile+".record", regexp.MustCompile(`,"started":"\d+"`).ReplaceAll(text, nil), 0o600))
				}
				p.reopen()
				p.run(s.Election.UnhealthyAfter+time.Second, func() { p.probed(c.answer()) })
				p.wantElected(c.want)
			})
		})
	}
}

// The old primary's address is given to a standby that has always replicated from the stale server.
func TestCascadeAtTheOldPrimarysAddressEndsNoHold(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		p.run(3*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 1), streaming(hostC, fork, 0)) })
		p.holdStale()
		p.crashed(hostA)
		p.run(5*time.Second, func() { p.probed(promoted(hostB, fork+200, 50), at(hostA, streaming(hostC, fork+200, 0))) })
		p.wantElected("")
	})
}
