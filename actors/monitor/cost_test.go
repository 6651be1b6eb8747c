package monitor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// The probe is prepared once where that lasts, and a statement that is lost costs no answer.
func TestPreparedProbe(t *testing.T) {
	for _, c := range []struct {
		name, pid string
		loses     bool
		want      string // for each query: was it the statement, and how many were parsed by then
	}{
		{"direct", "7", false, "[false 0 true 1 true 1 true 1]"},
		{"behind a pooler", "8", false, "[false 0 false 0 false 0 false 0]"},
		{"behind a pooler that shows the server's key", "7", true, "[false 0 true 1 false 1 false 1 false 1]"},
	} {
		bubble(t, func(t *testing.T) {
			var asked []any
			row := slices.Clone(writable)
			row[10] = c.pid
			s := started(t, newFake(serving(func(conn *fakeConn, _ int) bool {
				if asked = append(asked, conn.bound, conn.parses); conn.bound && c.loses {
					conn.fail("ERROR", "26000")
					conn.send(&pgproto3.ReadyForQuery{TxStatus: wire.TxIdle})
				} else {
					conn.row(row...)
				}
				return true
			})), nil)
			time.Sleep(3 * time.Second)
			synctest.Wait()
			if got := kinds(s.drop()); got != "Observed writable, State up"+strings.Repeat(", Observed writable", 3) || fmt.Sprint(asked) != c.want {
				t.Errorf("%s: %s; %v", c.name, got, asked)
			}
		})
	}
}

// The monitor of a resting shard asks no less often than it is told, and knocks seldom.
func TestRestingPace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		time.Sleep(37 * time.Millisecond)
		h := newFake(healthy)
		s := started(t, h, func(c *Config) { c.Knock, c.Mode.Together, c.Mode.Unused = 0, true, true })
		time.Sleep(time.Minute + time.Millisecond)
		synctest.Wait()
		var last time.Time
		for _, m := range s.drop() {
			if o, ok := m.(*Observed); ok {
				if !last.IsZero() && (o.Asked.Sub(last) > time.Second || o.Asked.Nanosecond() != 0) {
					t.Fatalf("asked at %v, and before at %v", o.Asked, last)
				}
				last = o.Asked
			}
		}
		if dials := h.times(); len(dials) != 3 || time.Since(last) > time.Second {
			t.Errorf("dialled at %v, asked last at %v", dials, last)
		}
	})
}
