package cancel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

func atMember(m *fleet.Member) Place {
	return Place{Name: m.Name, Addr: m.Addr, Database: "transaction"}
}

// cancelKnex shows that the INSERTs on which Knex has timed out do not commit.
func cancelKnex(t *testing.T) {
	t.Parallel()
	modules, err := fetch.NodePostgres()
	Must(t, err)
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(_ int, s product.Settings) { s["fencepost"]["default_pool_size"] = 2 }})
	url := fmt.Sprintf("postgres://postgres@%s/%s", l.Primary().Addr(), fleet.Database)
	locker, err := pgx.Connect(t.Context(), url)
	Must(t, err)
	defer locker.Close(t.Context())
	_, err = locker.Exec(t.Context(), "BEGIN; CREATE TABLE orders (id int); GRANT ALL ON orders TO PUBLIC; COMMIT; BEGIN; LOCK orders IN SHARE MODE")
	Must(t, err)
	other := atMember(l.Members[1])
	for range 2 { // Its pool is full too.
		MustLogin(t, other).Does(t, "BEGIN", "SELECT 1")
	}
	env := []string{"NODE_PATH=" + modules, "ADMIN_URL=" + url, fmt.Sprint("OTHER_PORT=", other.Port()), fmt.Sprint("LOCKER=", locker.PgConn().PID())}
	out, err := atMember(l.Members[0]).Command(t, env, "node", "testdata/drivers/node/knex.js")
	Check(t, "Knex", out, err, strings.Repeat("Defined query timeout of Nms exceeded when running query.\n", 3)+"committed 0\n")
}

// The members choose their own peer_id.
func TestSignalsCrossTheFleet(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(_ int, s product.Settings) { delete(s["fleet"], "peer_id") }})
	caller, target := MustLogin(t, atMember(l.Members[0])), MustLogin(t, atMember(l.Members[1]))
	target.Does(t, "BEGIN", "SELECT 1")
	caller.Says(t, signalDone, Query(fmt.Sprintf("SELECT pg_terminate_backend(%d, 9000)", target.PID)))
	Must(t, target.Expect(Administrator))
	caller.Asks(t, cancelOf(target), "f")

	target = MustLogin(t, atMember(l.Members[1]))
	Freeze(t, l.Members[1])
	caller.Says(t, "E[55000] Z[I]", Query(cancelOf(target)))
}
