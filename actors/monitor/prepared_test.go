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
