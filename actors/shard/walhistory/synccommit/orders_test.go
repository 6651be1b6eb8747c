package synccommit

import (
	"testing"
	"time"
)

// ask probes the hosts in the order of their letters.
func (c *cluster) ask(order string, r round) {
	c.needed = r.needed
	for _, name := range order {
		switch name {
		case 'a':
			c.primary(r.position, r.senders)
		case 'b':
			c.standby("b", r.b)
		case 'c':
			c.standby("c", r.c)
		}
	}
}

// schedules lists the ways to probe so many rounds. Every host answers in the first and in the last one.
func schedules(rounds int) [][]string {
	whole := []string{"abc", "acb", "bac", "bca", "cab", "cba"}
	partial := []string{"", "a", "b", "c", "ac", "ca", "abc", "cba"}
	all := [][]string{nil}
	for n := range rounds {
		orders := partial
		if n == 0 || n == rounds-1 {
			orders = whole
		}
		var longer [][]string
		for _, schedule := range all {
			for _, order := range orders {
				longer = append(longer, append(schedule[:n:n], order))
			}
		}
		all = longer
	}
	return all
}

func TestQuorumOfTwoInEveryOrderOfProbes(t *testing.T) {
	healthy := round{2, 100, "BC", streams(100), streams(100)}
	withoutB := round{2, 100, "C", cutOff(100), streams(100)}
	onlyCHasMore := round{2, 900, "C", cutOff(100), streams(900)}
	withoutBoth := round{2, 900, "", cutOff(100), cutOff(900)}
	for name, test := range map[string]struct {
		rounds []round
		want   uint64
	}{
		"they leave in turn":  {[]round{healthy, withoutB, onlyCHasMore, withoutBoth}, 100},
		"c goes on":           {[]round{healthy, withoutB, onlyCHasMore}, 100},
		"c dies":              {[]round{healthy, withoutB, onlyCHasMore, {2, 900, "", cutOff(100), state{}}}, 100},
		"b's sender lingers":  {[]round{healthy, {2, 900, "BC", cutOff(100), streams(900)}, onlyCHasMore, withoutBoth}, 100},
		"both have confirmed": {[]round{healthy, {2, 900, "C", cutOff(900), streams(900)}, {2, 900, "", cutOff(900), cutOff(900)}}, 900},
		"an unlisted one has confirmed": {[]round{
			{2, 100, "BCU", streams(100), streams(100)}, {2, 900, "CU", cutOff(100), streams(900)}, withoutBoth}, 900},
		// PostgreSQL counts senders, so a standby that reconnects makes a quorum with the sender that it has left behind.
		"c has had two senders": {[]round{healthy, withoutB, {2, 900, "D", cutOff(100), state{900, 78}}}, 900},
	} {
		for _, schedule := range schedules(len(test.rounds)) {
			c := &cluster{clock: time.Unix(1000, 0)}
			for n, r := range test.rounds {
				c.ask(schedule[n], r)
			}
			for range 12 {
				c.ask("abc", test.rounds[len(test.rounds)-1])
			}
			if got, _ := c.AcknowledgedBound(); got.LSN != test.want {
				t.Errorf("%s, probed as %q: %+v, want %d", name, schedule, got, test.want)
				break
			}
		}
	}
}
