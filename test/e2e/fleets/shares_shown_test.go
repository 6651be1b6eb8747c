package fleets

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestOperatorSeesDemandAndShare(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, 4)
	busy, idle := l.Members[0], l.Members[1]
	clients := l.load(busy, crowd)

	var server string
	Await(t, "another member shows the demand and the share", func() bool {
		return slices.ContainsFunc(try.Get(idle.Console(t.Context(), "SHOW FLEET")), func(r product.Row) bool {
			server = r["busiest_server"]
			return r["member"] == busy.Name && r["demand"] == fmt.Sprint(crowd) && r["share"] == "2"
		})
	})
	for _, want := range []struct{ path, text string }{
		{"/metrics", fmt.Sprintf("fencepost_fleet_connection_demand{host=%q} %d\n", server, crowd)},
		{"/metrics", fmt.Sprintf("fencepost_fleet_connection_share{host=%q} 2\n", server)},
		{"/", "wait because fleet_max_server_connections is reached"},
	} {
		Await(t, want.text, func() bool { return strings.Contains(try.Get(busy.Get(t.Context(), want.path)), want.text) })
	}
	l.endWithoutErrors(clients)
}
