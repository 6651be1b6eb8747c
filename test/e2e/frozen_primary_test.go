package e2e

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/internal/wire"
)

// A frozen primary leaves every connection of the pool busy. Who waits for one in vain hears that the server does not answer, and not that
// the pool is too small.
func TestFrozenPrimary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, lines: []string{`default_pool_size = 4`}})
	g.elects(g.node, "healthy")
	const clients = 12
	var all []*raw
	for i := range clients {
		at := g.transaction()
		if i%4 == 0 {
			at = g.session()
		}
		c := mustLogin(t, at)
		if i%4 != 0 {
			if _, err := c.where(true); err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, c)
	}
	g.set(`query_wait_timeout = "3s"`)
	must(t, g.node.Freeze())
	errors := make([]string, clients)
	var refusals atomic.Int64
	// Clients that have a connection get no answer. The others are all refused at about the same time.
	const leastRefused = clients - 8
	began := time.Now()
	enough := func() bool {
		waited := time.Since(began)
		return waited > 5*time.Second && refusals.Load() >= leastRefused || waited > patience
	}
	if err := together(clients, func(i int) error {
		if err := all[i].send(query("INSERT INTO written VALUES ('frozen', 1)")); err != nil {
			return err
		}
		for {
			m, err := all[i].Next(time.Now().Add(100 * time.Millisecond))
			if os.IsTimeout(err) && !enough() {
				continue
			}
			if err != nil {
				return nil //nolint:nilerr // it has a connection, and may have committed
			}
			if m.Type == wire.MsgErrorResponse {
				refusals.Add(1)
				if strings.HasPrefix(field(m.Body, wire.FieldMessage), "no primary") {
					same(t, "the routine field", field(m.Body, 'R'), "fencepost_failover")
				}
				errors[i] = field(m.Body, wire.FieldCode) + " " + field(m.Body, wire.FieldMessage) + " " + field(m.Body, wire.FieldDetail) + " " + field(m.Body, wire.FieldHint)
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
	must(t, g.node.Thaw())
}
