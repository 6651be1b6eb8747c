package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// primaryWith is a primary whose answers have the number of WAL senders and of ended transactions that a function returns.
func primaryWith(counts func() (senders, ended int)) handler {
	const sendersColumn, endedColumn = 6, 13
	return serving(func(c *fakeConn, _ int) bool {
		senders, ended := counts()
		row := slices.Clone(writable)
		row[sendersColumn] = fmt.Sprint(senders)
		row[endedColumn] = fmt.Sprint(ended)
		c.row(row...)
		return true
	})
}

// The monitor keeps its connection while the address stays, and opens further ones only as often as a move is likely.
func TestPaceOfAddressChecks(t *testing.T) {
	for name, c := range map[string]struct {
		counts      func(second int) (senders, ended int)
		least, most int // logins in two minutes
	}{
		"a standby streams":     {func(second int) (int, int) { return 1, 1 + second }, 23, 26},
		"idle without senders":  {func(int) (int, int) { return 0, 1 }, 23, 26},
		"writes without sender": {func(second int) (int, int) { return 0, 1 + second }, 115, 122},
		"a sender is lost":      {func(second int) (int, int) { return 2 - min(second, 1), 1 }, 90, 115},
		"a standby restarts":    {func(second int) (int, int) { return 1 + min(max(second-1, 1-second), 1), 1 }, 30, 40},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				began := time.Now()
				h := newFake(primaryWith(func() (int, int) { return c.counts(int(time.Since(began).Seconds())) }))
				s := started(t, h, func(c *Config) { c.Knock = 0 })
				for time.Since(began) < 2*time.Minute {
					if o := find[*Observed](t, s, "answer", nil); !o.Dialled.Equal(began) {
						t.Fatalf("an answer on a connection that was dialled after %v", o.Dialled.Sub(began))
					}
				}
				if logins := len(h.times()); logins < c.least || logins > c.most {
					t.Errorf("%d logins, want %d to %d", logins, c.least, c.most)
				}
			})
		})
	}
}

// The shard hears of the other server although the monitor's next login hangs.
func TestMovedAddressIsReportedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		promoted := serving(func(c *fakeConn, _ int) bool {
			row := slices.Clone(writable)
			row[5] = "000000040000000000000001"
			c.row(row...)
			return true
		})
		h := newFake(healthy, promoted, blackhole)
		s := started(t, h, func(c *Config) { c.Knock = 0 })
		o := find[*Observed](t, s, "answer of the other server", func(o *Observed) bool { return o.Timeline == 4 })
		if took := o.Dialled.Sub(h.start); took != 5*time.Second {
			t.Errorf("found on a connection that was dialled after %v", took)
		}
		if lost := find[*Lost](t, s, "end of the old connection", nil); !lost.Expected {
			t.Errorf("the old connection counts as lost: %+v", lost)
		}
	})
}
