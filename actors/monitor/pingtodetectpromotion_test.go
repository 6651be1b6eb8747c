package monitor

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/role"
	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
)

// promotedAfter is a standby that is promoted after a time. pid is the process that its rows name.
func promotedAfter(d time.Duration, pid string, reportsRole bool) handler {
	promotion := time.Now().Add(d)
	standby := []string{"postgres", "t", "off", "", "77", "", "2", "0/1800000", "0", "0/1800000", pid, "1000000", "9", "", "f"}
	return serving(func(c *fakeConn, _ int) bool {
		row, value := standby, "on"
		if time.Now().After(promotion) {
			row, value = writable, "off"
		}
		if reportsRole {
			c.send(&pgproto3.ParameterStatus{Name: inHotStandbyParam, Value: value})
		}
		if c.isPinged {
			c.send(&pgproto3.ReadyForQuery{TxStatus: wire.TxIdle})
		} else {
			c.row(row...)
		}
		return true
	})
}

func withPings(c *Config) { c.Mode = Mode{Interval: StandbyInterval, Pings: true} }

func TestPingsStandInForProbes(t *testing.T) {
	for name, c := range map[string]struct {
		pid         string
		reportsRole bool
		want        []time.Duration
	}{
		"direct":          {"7", true, ms(0, 320, 480, 560)},
		"behind a pooler": {"8", true, ms(0, 80, 160, 240)},
		"PostgreSQL 13":   {"7", false, ms(0, 80, 160, 240)},
	} {
		bubble(t, func(t *testing.T) {
			h := newFake(promotedAfter(410*time.Millisecond, c.pid, c.reportsRole))
			if got := observed(t, started(t, h, withPings), h, len(c.want)); !slices.Equal(got, c.want) {
				t.Errorf("%s: queried at %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestProbeNowIsNoPing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFake(promotedAfter(time.Hour, "7", true))
		s := started(t, h, withPings)
		time.Sleep(100 * time.Millisecond)
		s.tell(&ProbeNow{})
		synctest.Wait()
		if got, want := observed(t, s, h, 3), ms(0, 100, 420); !slices.Equal(got, want) {
			t.Errorf("queried at %v, want %v", got, want)
		}
	})
}

// A real server shows its promotion to a ping, logs nothing for it, and logs the text of the probe only once.
func TestPingOnPostgreSQL(t *testing.T) {
	for _, version := range pgcluster.Known() {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			standby := cluster(t, pgcluster.Options{Version: version, Standbys: 1, Conf: map[string]string{"log_statement": "all"}}).Standbys()[0]
			l, failed := connect(t.Context(), config(standby).withDefaults(), new(slowLoginReporter))
			if failed != nil {
				t.Fatal(failed.err)
			}
			defer l.close()
			for range 3 {
				if id, senseless, lost := l.ask(); !id.InRecovery {
					t.Fatal(senseless, lost)
				}
			}
			if n := strings.Count(standby.Log(), role.ProbeQuery); n != 1 {
				t.Errorf("the log has the probe's text %d times", n)
			}
			var reportsRole bool
			must(t, standby.QueryRow(t.Context(), "SELECT current_setting('server_version_num')::int >= 140000", &reportsRole))
			if l.canPing() != reportsRole {
				t.Fatalf("can ping: %t", l.canPing())
			}
			lines := strings.Count(standby.Log(), watcher+"@")
			if lost := l.ping(); lost != nil || l.isHotStandby != reportsRole {
				t.Fatal("before the promotion:", lost, l.isHotStandby)
			}
			must(t, standby.Promote(t.Context()))
			if lost := l.ping(); lost != nil || l.isHotStandby {
				t.Error("after the promotion:", lost, l.isHotStandby)
			}
			if strings.Count(standby.Log(), watcher+"@") != lines {
				t.Error("a ping was logged")
			}
		})
	}
}
