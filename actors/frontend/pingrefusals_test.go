package frontend

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"fencepost/internal/mono"
)

// The pool hands out its connections in rotation, and sleeps between failed checks as psycopg_pool does.
func TestMembersThatStopTogetherFailAtMostTwoChecksInARow(t *testing.T) {
	const linger = 150 * time.Second
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
		now := time.Unix(1_800_000_000, 0)
		var members []*PingRefusals
		for range 6 {
			now = now.Add(upTo(time.Second))
			member := NewPingRefusals(mono.Of(now), linger, 100)
			member.SetOthersRefuse(now, true)
			members = append(members, member)
		}
		connections := slices.Repeat(members, 2)
		deadline := now.Add(linger / 3)
		for failed := 0; len(connections) > 0; {
			member := connections[0]
			connections = connections[1:]
			if member.letsPass(clientPool{}, mono.Of(now), 3*time.Second) {
				connections = append(connections, member)
				failed = 0
				now = now.Add(upTo(400 * time.Millisecond))
			} else {
				member.noteRefusal(clientPool{}, mono.Of(now), 3*time.Second)
				failed++
			}
			if failed == 2 {
				now = now.Add(900*time.Millisecond + upTo(200*time.Millisecond))
			}
			if failed > 2 || now.After(deadline) {
				t.Fatalf("seed %d: %d checks have failed in a row, and %d connections are left", seed, failed, len(connections))
			}
		}
	}
}

func TestQuietConnectionWaitsForNoWindow(t *testing.T) {
	began := time.Unix(1_800_000_000, 0)
	refusals := NewPingRefusals(mono.Of(began), 30*time.Second, 100)
	refusals.SetOthersRefuse(began, true)
	for at := time.Second; at < 30*time.Second; at += 100 * time.Millisecond {
		if refusals.letsPass(clientPool{}, mono.Of(began.Add(at)), 25*time.Second) {
			t.Fatalf("a ping passes after %v", at)
		}
	}
}

func TestPingsAreNotRefusedTwiceInARow(t *testing.T) {
	web, jobs := clientPool{Application: Application{Name: "web"}}, clientPool{Application: Application{Name: "jobs"}}
	refusals := NewPingRefusals(0, 150*time.Second, 500)
	for _, ping := range []struct {
		pool   clientPool
		at     time.Duration
		passes bool
	}{
		{web, 0, false},
		{jobs, 99 * time.Millisecond, true},
		{jobs, 100 * time.Millisecond, false},
		{web, time.Second, true},
		{web, time.Second, false},
		{jobs, time.Minute, false},
		{jobs, 149 * time.Second, false},
		{jobs, 149 * time.Second, false},
	} {
		now := mono.Time(ping.at)
		if got := refusals.letsPass(ping.pool, now, 0); got != ping.passes {
			t.Errorf("the ping of %s at %v passes: %v", ping.pool.Name, ping.at, got)
		}
		if !ping.passes {
			refusals.noteRefusal(ping.pool, now, 0)
		}
	}
}
