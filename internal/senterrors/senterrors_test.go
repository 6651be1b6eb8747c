package senterrors

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/pgerr"
)

func TestMadeUpNamesTakeBoundedMemory(t *testing.T) {
	var log Log
	log.Add(Recipient{}, pgerr.TooManyClients())
	long := strings.Repeat("x", 5000)
	const floods = 3 * Capacity
	for i := range floods {
		name := fmt.Sprint(i, long)
		log.Add(Recipient{User: name, Database: name}, pgerr.NoSuchDatabase(name))
	}
	recent := log.Recent()
	if len(recent.Failures) != 1 || len(recent.Routine) != Capacity {
		t.Fatalf("%d failures and %d routine errors", len(recent.Failures), len(recent.Routine))
	}
	first, last := recent.Routine[0], recent.Routine[Capacity-1]
	if first.Kind != last.Kind || !strings.HasPrefix(last.User, fmt.Sprint(floods-1)) || len(fmt.Sprint(last)) > 5*maxTextBytes {
		t.Errorf("the last entry: %v", last)
	}
}

func TestMessageHasNoValuesOfTheClient(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.7")
	for want, e := range map[string]*pgerr.Error{
		`password authentication failed for user "alice"`: pgerr.LoginFailed("alice"),
		`invalid value for parameter "..."`:               pgerr.InvalidStartupValue("app.token", `a" b "c`+strings.Repeat("x", 1000), ""),
		`no rule for host "...", no encryption`:           pgerr.NoRule("alice", "shop", address, false, false),
		`unsupported startup parameter: a  [2J`:           pgerr.UnsupportedStartupParameter("a\n\x1b[2J"),
	} {
		if got := newEntry(Recipient{User: "alice", Database: "shop"}, e, false).Message; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := fmt.Sprint(newEntry(Recipient{}, pgerr.MalformedOptions("password=sesame"), false)); strings.Contains(got, "sesame") {
		t.Errorf("a part of the connection string is kept: %s", got)
	}
}

func TestTotalsAreThoseOfTheLastMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log Log
		for _, step := range []struct{ sent, want int }{{3 * Capacity, 3 * Capacity}, {7, 3*Capacity + 7}, {1, 8}, {0, 1}} {
			for i := range step.sent {
				log.Add(Recipient{Database: fmt.Sprint(i)}, pgerr.TooManyClients())
			}
			if got := log.Recent(); len(got.Totals) != 1 || got.Totals[0].Count != step.want || got.IsPartial {
				t.Errorf("got %v, want %d", got.Totals, step.want)
			}
			time.Sleep(40 * time.Second)
		}
		for i := range Capacity + 1 {
			log.CountStatementError(Recipient{Shard: "main", Database: fmt.Sprint(i)}, pgerr.SyntaxError)
		}
		if got := log.Recent(); len(got.Totals) != Capacity || !got.IsPartial {
			t.Errorf("%d classes, partial %t", len(got.Totals), got.IsPartial)
		}
	})
}
