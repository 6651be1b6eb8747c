package fleets

import (
	"net"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// watchLogins logs in again and again. The function that it returns waits for one more login, and returns the longest time without one.
func watchLogins(t *testing.T, url string) (longestGap func() time.Duration) {
	login, err := pgx.ParseConfig(url)
	Must(t, err)
	// A port that is about to close ignores connects, and the kernel would repeat one only after a second.
	login.DialFunc = (&net.Dialer{Timeout: 100 * time.Millisecond}).DialContext
	var isEnding atomic.Bool
	result := make(chan time.Duration, 1)
	lastLogin := time.Now()
	go func() {
		var longest time.Duration
		defer func() { result <- longest }()
		for range time.Tick(20 * time.Millisecond) {
			isLast := isEnding.Load()
			conn, err := pgx.ConnectConfig(t.Context(), login)
			longest = max(longest, time.Since(lastLogin))
			if err == nil {
				lastLogin = time.Now()
				pgcluster.HangUp(conn)
			}
			if err == nil && isLast || t.Context().Err() != nil || longest > time.Minute {
				return
			}
		}
	}()
	return func() time.Duration {
		isEnding.Store(true)
		return <-result
	}
}

// stopTogether sends SIGTERM to members that each have work left, and restarts each when it has exited. It returns the longest time
// for which one member refused logins while all were waiting for their work, and the longest for which the whole fleet did.
func stopTogether(t *testing.T, l *fleet.Lab) (byOneMember, byAll time.Duration) {
	var migrations []*Raw
	var watches []func() time.Duration
	for _, m := range l.Members {
		migrations = append(migrations, holderAt(t, m, "transaction", "SELECT pg_advisory_lock_shared(1)"))
		watches = append(watches, watchLogins(t, urlOf("transaction", m)))
	}
	watchOfAll := watchLogins(t, urlOf("transaction", l.Members...))
	began := time.Now().Truncate(time.Millisecond)
	for _, m := range l.Members {
		Must(t, m.Signal(syscall.SIGTERM))
	}
	for i, m := range l.Members {
		Await(t, m.Name+" is stopping and ready", func() bool { return len(m.Lines(began, "shutting down")) > 0 && isReady(t, m) })
		byOneMember = max(byOneMember, watches[i]())
	}

	var restarts errgroup.Group
	for i, m := range l.Members {
		migrations[i].Terminate()
		restarts.Go(func() error {
			if err := poll.Eventually(func() (bool, error) { return !m.Running(), nil }); err != nil {
				return err
			}
			return m.Start(t.Context())
		})
	}
	Must(t, restarts.Wait())
	Must(t, l.Whole(t.Context(), l.Primary()))
	return byOneMember, watchOfAll()
}

// A member refuses logins until it has learnt that all others are stopping too. Their names have one length, so their messages have
// too, and memberlist's gossip can then lose one. FENCEPOST_STOPS sets the number of stops.
func TestTimedMembersStopTogether(t *testing.T) {
	stops, err := strconv.Atoi(os.Getenv("FENCEPOST_STOPS"))
	if err != nil {
		stops = 2
	}
	l := StartFleet(t, fleet.Config{Lines: []string{"drain_linger = '1h'", "drain_timeout = '1h'", "drain_close_port = true", "so_reuseport = false"}})
	var ofOneMember, ofAll []time.Duration
	for i := range stops {
		byOneMember, byAll := stopTogether(t, l)
		AtMost(t, "a member refused logins in stop "+strconv.Itoa(i+1), byOneMember, 2*time.Second)
		AtMost(t, "the fleet refused logins in stop "+strconv.Itoa(i+1), byAll, 2*time.Second)
		ofOneMember = append(ofOneMember, byOneMember)
		ofAll = append(ofAll, byAll)
	}
	slices.Sort(ofOneMember)
	slices.Sort(ofAll)
	t.Logf("a member refused logins for %v (median) and %v at most", ofOneMember[stops/2], ofOneMember[stops-1])
	t.Logf("the fleet refused logins for %v (median) and %v at most", ofAll[stops/2], ofAll[stops-1])
}
