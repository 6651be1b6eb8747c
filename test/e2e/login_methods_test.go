package e2e

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/internal/wire"
)

// A server that asks for a login method that Fencepost lacks is not taken for one that is down. The client's own wait has no
// limit here, so only a refusal can end it.
func TestServerAsksForUnsupportedLoginMethod(t *testing.T) {
	t.Parallel()
	requests := map[string][]byte{
		"OAUTHBEARER": wire.AppendSASL(nil, []string{"OAUTHBEARER"}),
		"GSSAPI":      []byte("R\x00\x00\x00\x08\x00\x00\x00\x07"),
	}
	for method, request := range requests {
		for _, role := range []string{"any", "auto"} {
			t.Run(method+"/"+role, func(t *testing.T) {
				t.Parallel()
				server := startFake(t, func(c *fakeConn) error {
					if err := c.put(request); err != nil {
						return err
					}
					return c.silence()
				})
				shard := fmt.Sprintf("hosts = [{ addr = %q, role = %q }]", server.addr, role)
				g := &group{lab: &lab{t: t}}
				g.pooler = startPooler(t, settings{shard: shard, dbname: "e2e", lines: []string{`query_wait_timeout = "1h"`}})

				c, err := dial(g.pooler.addr)
				must(t, err)
				defer c.Socket.Close()
				must(t, c.write(startupPacket(version30, "user", anyUser, "database", "transaction")))
				refusal, err := c.next()
				must(t, err)
				same(t, "SQLSTATE", field(refusal.Body, wire.FieldCode), "28000")
				if message := field(refusal.Body, wire.FieldMessage); !strings.Contains(message, method) {
					t.Errorf("the error does not name the method: %s", message)
				}
				if role == "auto" {
					g.notes(server.addr, "note="+method)
				}
			})
		}
	}
}
