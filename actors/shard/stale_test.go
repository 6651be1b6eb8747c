package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// In each history the second host is promoted without ten commits of the first, which then goes away.
func TestWhichPromotedServerIsStale(t *testing.T) {
	before := func() role.Observation { return writing(hostA, 1, fork, 50) }
	after := func() role.Observation { return writing(hostA, 1, fork+900, 60) }
	cutOff := func() role.Observation {
		o := streaming(hostB, fork, 0)
		o.Receiver, o.LagKnown = 0, false
		return o
	}
	healthy := func(p *place) {
		p.run(5*time.Second, func() { p.probed(before(), streaming(hostB, fork, 0)) })
	}
	lagsFor := func(d time.Duration) func(*place) {
		return func(p *place) {
			healthy(p)
			p.beats(d, func(uint64) []role.Observation { return []role.Observation{after(), streaming(hostB, fork, 0)} })
		}
	}
	for name, c := range map[string]struct {
		policy  election.PromotionPolicy
		history func(*place)
		want    string
	}{
		"it lacks the moment of its promotion": {election.HoldOnPromotion, lagsFor(300 * time.Millisecond), hostB},
		"it lacks a second":                    {election.HoldOnPromotion, lagsFor(time.Second), ""},
		"it lacks a second, and is followed":   {election.FollowPromotion, lagsFor(time.Second), hostB},
		"it was cut off, and the primary shows the commits only later": {election.HoldOnPromotion, func(p *place) {
			healthy(p)
			p.beats(time.Second, func(uint64) []role.Observation { return []role.Observation{before(), cutOff()} })
		}, ""},
		"it was promoted while Fencepost was down": {election.HoldOnPromotion, func(p *place) {
			healthy(p)
			p.reopen()
		}, ""},
		"it was promoted before the first start": {election.HoldOnPromotion, func(*place) {}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := holding(t, hostA, hostB)
			s.Election.OnPromotion = c.policy
			inPlace(t, s, func(p *place) {
				c.history(p)
				p.run(3*time.Second, func() { p.probed(promoted(hostB, fork+200, 50), after()) })
				p.crashed(hostA)
				p.run(3*time.Second, func() { p.probed(promoted(hostB, fork+200, 50)) })
				p.wantElected(c.want)
			})
		})
	}
}

func TestUnseenPromotionThatLacksNothingTakesOver(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB), func(p *place) {
		p.run(3*time.Second, func() { p.probed(promoted(hostB, fork+200, 50), writing(hostA, 1, fork+900, 50)) })
		p.wantElected("")
		p.crashed(hostA)
		p.wantElected(hostB)
	})
}

// Patroni points the other standby at the chosen one a moment before that has left recovery.
func TestStandbyThatComesDuringThePromotionIsNoCascade(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		p.run(3*time.Second, func() { p.probed(writing(hostA, 1, fork, 50), streaming(hostB, fork, 0), streaming(hostC, fork, 0)) })
		p.beats(200*time.Millisecond, func(uint64) []role.Observation {
			moved := streaming(hostC, fork, 0)
			moved.Receiver++
			chosen := streaming(hostB, fork, 1)
			chosen.Receiver, chosen.LagKnown = 0, false
			return []role.Observation{writing(hostA, 1, fork, 50), chosen, moved}
		})
		p.run(4*time.Second, func() {
			p.probed(writing(hostA, 1, fork, 50), promoted(hostB, fork+200, 50), streaming(hostC, fork+200, 0))
		})
		p.wantElected(hostB)
	})
}

// The process before this one has found the promotion at its start, and so has never had a primary.
func TestHoldEndsAfterARestartWithoutAPrimary(t *testing.T) {
	inPlace(t, holding(t, hostA, hostB, hostC), func(p *place) {
		for _, position := range []uint64{fork, fork + 200} {
			p.reopen()
			p.run(5*time.Second, func() {
				p.probed(promoted(hostB, fork+200, 50), writing(hostA, 1, fork, 50), streaming(hostC, position, 0))
			})
		}
		p.wantElected(hostB)
	})
}
