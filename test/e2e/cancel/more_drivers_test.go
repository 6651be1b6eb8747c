package cancel

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/fetch"
	. "fencepost/test/e2e"
)

// TestMoreDriversCancel is TestDriversCancel for JDBC, node-postgres and Knex.
func TestMoreDriversCancel(t *testing.T) {
	if !Full {
		t.Skip("needs Java, Maven and Node: make test-drivers")
	}
	t.Parallel()
	t.Run("Knex", cancelKnex)
	for _, version := range []string{"13", "14", "15", "16", "17", "18"} {
		t.Run("TCP, PostgreSQL "+version, func(t *testing.T) {
			t.Parallel()
			n, db := NewDatabase(t, version)
			p := StartPooler(t, Settings{Host: n.Addr(), DBName: db})
			front := StartRelay(t, p.Addr)
			l := &Lab{T: t, Node: n, DB: db, Pooler: p}
			for _, mode := range []string{"transaction", "session"} {
				at := Place{Name: mode, Addr: front.Addr(), Database: mode}
				cancelWithAll(t, l, at, front, []canceller{{"JDBC", cancelJDBC}})
				cancelJS(t, at)
			}
			l.AtRest()
		})
		t.Run("unix sockets, PostgreSQL "+version, func(t *testing.T) {
			t.Parallel()
			n, db := NewDatabase(t, version)
			p, addr := StartOnUnix(t, Settings{Host: fmt.Sprintf("%s:%d", n.SocketDir, n.Port), DBName: db})
			cancelJS(t, Place{Name: "transaction", Addr: addr, Database: "transaction"}) // JDBC has no unix sockets of its own
			(&Lab{T: t, Node: n, DB: db, Pooler: p}).AtRest()
		})
	}
}

// cancelJDBC is Statement.cancel and setQueryTimeout.
func cancelJDBC(t *testing.T, _ *Lab, at Place, protocol string) {
	jar, err := fetch.JDBC()
	Must(t, err)
	out, err := at.Command(t, nil, "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", jar, "testdata/drivers/cancel/JdbcCancel.java", protocol)
	if err != nil {
		t.Errorf("JDBC: %v", err)
	}
	Check(t, "JDBC", out, nil, `cancel 57014
then answered
setQueryTimeout 57014
then answered
in a transaction 57014
then answered
`)
}

// cancelJS is Client.cancel of node-postgres, which speaks protocol 3.0 only.
func cancelJS(t *testing.T, at Place) {
	t.Helper()
	modules, err := fetch.NodePostgres()
	Must(t, err)
	// Client.cancel itself reads a property that the driver has deprecated.
	out, err := at.Command(t, []string{"NODE_PATH=" + modules}, "node", "--no-deprecation", "testdata/drivers/node/cancel.js")
	if err != nil {
		t.Errorf("node-postgres: %v", err)
	}
	Check(t, "node-postgres in "+at.Name+" mode", out, nil, `cancel 57014
then answered
again 57014
then answered
in a transaction 57014
then answered
`)
}
