package backend

import (
	"testing"
	"testing/synctest"
	"time"
)

// A process may be cancelled only if it was seen running after the last cancel of ours at its host had arrived and settled.
func TestCancelsKeepTheirDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s ServerCommits
		allowed := func(host string, seen time.Time, want bool, when string) {
			t.Helper()
			if got := s.host(host).allow(seen) == 0; got != want {
				t.Errorf("%s: allowed %t, want %t", when, got, want)
			}
		}
		allowed("a", time.Now(), true, "the first")
		allowed("a", time.Now(), false, "before that is sent")
		arrived := s.Cancelling("a")
		time.Sleep(time.Second)
		allowed("a", time.Now(), false, "while it is on its way")
		allowed("b", time.Now(), true, "at another host")
		arrived()
		early := time.Now()
		time.Sleep(settling)
		allowed("a", early, false, "by an answer from before it had settled")
		allowed("a", time.Now(), true, "afterwards")
	})
}
