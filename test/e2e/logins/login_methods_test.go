package logins

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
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
				server := StartFake(t, func(c *FakeConn) error {
					if err := c.Put(request); err != nil {
						return err
					}
					return c.Silence()
				})
				shard := fmt.Sprintf("hosts = [{ addr = %q, role = %q }]", server.Addr, role)
				g := &Group{Lab: &Lab{T: t}}
				g.Pooler = StartPooler(t, Settings{Shard: shard, DBName: "e2e", Lines: []string{`query_wait_timeout = "1h"`}})

				c, err := Dial(g.Pooler.Addr)
				Must(t, err)
				defer c.Socket.Close()
				Must(t, c.Write(StartupPacket(Version30, "user", AnyUser, "database", "transaction")))
				refusal, err := c.Next()
				Must(t, err)
				Same(t, "SQLSTATE", Field(refusal.Body, wire.FieldCode), "28000")
				if message := Field(refusal.Body, wire.FieldMessage); !strings.Contains(message, method) {
					t.Errorf("the error does not name the method: %s", message)
				}
				if role == "auto" {
					g.Notes(server.Addr, "note="+method)
				}
			})
		}
	}
}
