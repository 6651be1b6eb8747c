package failover

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// A frozen primary leaves every connection of the pool busy. Who waits for one in vain hears that the server does not answer, and not that
// the pool is too small.
func TestFrozenPrimary(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{`default_pool_size = 4`}})
	g.Elects(g.Node, "healthy")
	const clients = 12
	var all []*Raw
	for i := range clients {
		at := g.Transaction()
		if i%4 == 0 {
			at = g.Session()
		}
		c := MustLogin(t, at)
		if i%4 != 0 {
			if _, err := c.Where(true); err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, c)
	}
	g.Set(`query_wait_timeout = "3s"`)
	Must(t, g.Node.Freeze())
	errors := make([]string, clients)
	var refusals atomic.Int64
	// Clients that have a connection get no answer. The others are all refused at about the same time.
	const leastRefused = clients - 8
	began := time.Now()
	enough := func() bool {
		waited := time.Since(began)
		return waited > 5*time.Second && refusals.Load() >= leastRefused || waited > Patience
	}
	if err := Together(clients, func(i int) error {
		if err := all[i].Send(Query("INSERT INTO written VALUES ('frozen', 1)")); err != nil {
			return err
		}
		for {
			m, err := all[i].Conn.Next(time.Now().Add(100 * time.Millisecond))
			if os.IsTimeout(err) && !enough() {
				continue
			}
			if err != nil {
				return nil //nolint:nilerr // it has a connection, and may have committed
			}
			if m.Type == wire.MsgErrorResponse {
				refusals.Add(1)
				if strings.HasPrefix(Field(m.Body, wire.FieldMessage), "no primary") {
					Same(t, "the routine field", Field(m.Body, 'R'), "fencepost_failover")
				}
				errors[i] = Field(m.Body, wire.FieldCode) + " " + Field(m.Body, wire.FieldMessage) + " " + Field(m.Body, wire.FieldDetail) + " " + Field(m.Body, wire.FieldHint)
				return nil
			}
		}
	}); err != nil {
		t.Error(err)
	}
	refused := 0
	for _, e := range errors {
		if e == "" {
			continue
		}
		refused++
		if code, _, _ := strings.Cut(e, " "); code != "57P03" && code != "08006" || strings.Contains(e, "default_pool_size") {
			t.Error(e)
		}
	}
	if refused < leastRefused {
		t.Errorf("%d of %d clients were refused", refused, clients)
	}
	Must(t, g.Node.Thaw())
}
