package e2e

import (
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
)

// A frozen primary leaves every connection of the pool busy. Who waits for one in vain hears that the server does not answer, and not that
// the pool is too small.
func TestFrozenPrimary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, lines: []string{`query_wait_timeout = "3s"`, `default_pool_size = 4`}})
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
	must(t, g.node.Freeze())
	errors := make([]string, clients)
	if err := together(clients, func(i int) error {
		if err := all[i].send(query("INSERT INTO written VALUES ('frozen', 1)")); err != nil {
			return err
		}
		for {
			m, err := all[i].Next(time.Now().Add(5 * time.Second))
			if err != nil {
				return nil //nolint:nilerr // it has a connection, and may have committed
			}
			if m.Type == wire.MsgErrorResponse {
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
	if refused < clients-8 {
		t.Errorf("%d of %d clients were refused", refused, clients)
	}
	must(t, g.node.Thaw())
}
