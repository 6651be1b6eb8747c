package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
)

// Group is one test's own replication group, its hosts all with the role auto, and a Fencepost in front of it. Its lab's
// node is the primary, as the test knows it.
type Group struct {
	*Lab
	Cluster  *pgcluster.Cluster
	Nodes    []*pgcluster.Node // the first primary, then its standbys
	Settings Settings
}

// Front says how Fencepost is started in front of a group. Shard has lines for [shards.main] besides hosts.
type Front struct {
	Version  string // of PostgreSQL; "" for 15
	Standbys int
	Shard    []string
	Lines    []string
	Sections string
	Conf     map[string]string // for postgresql.conf
}

// FollowPromotions is a line of Front.Shard, for a test that changes the primary by promoting a standby beside it.
const FollowPromotions = `on_promotion = "follow"`

// NewGroup starts both, and returns when the primary is elected and every standby serves reads.
func NewGroup(t testing.TB, f Front) *Group {
	t.Helper()
	g := StartGroup(t, f)
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	for _, n := range g.Nodes[1:] {
		g.Notes(n.Addr(), "reads=yes", "role=standby")
	}
	return g
}

// StartGroup starts the servers and prepares the settings of a Fencepost for them.
func StartGroup(t testing.TB, f Front) *Group {
	t.Helper()
	o := ServerOptions(cmp.Or(f.Version, "15"))
	o.Standbys, o.Conf["max_prepared_transactions"] = f.Standbys, "1"
	maps.Copy(o.Conf, f.Conf)
	o.Databases = []string{"e2e"}
	c := pgcluster.New(t, o)
	g := &Group{Lab: &Lab{T: t, Node: c.Primary(), DB: "e2e"}, Cluster: c, Nodes: c.Nodes}
	g.SQL("GRANT ALL ON SCHEMA public TO PUBLIC", writer.Table, "GRANT ALL ON written TO PUBLIC")
	if f.Standbys > 0 {
		// Many tests begin by killing the primary, and then write to this table on a promoted standby.
		Must(t, c.CatchUp(t.Context()))
	}
	g.Settings = Settings{Shard: strings.Join(append([]string{Hosts(g.Nodes...)}, f.Shard...), "\n"), DBName: "e2e",
		Lines: append([]string{`log_level = "info"`}, f.Lines...), Sections: f.Sections}
	return g
}

// Hosts is the setting that lists nodes.
func Hosts(nodes ...*pgcluster.Node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, fmt.Sprintf("%q", n.Addr()))
	}
	return "hosts = [" + strings.Join(list, ", ") + "]"
}

// Promote makes a standby the primary and returns when it began to take writes.
func (g *Group) Promote(n *pgcluster.Node) time.Time {
	g.T.Helper()
	g.Node = n
	return Promoted(g.T, n)
}

// Promoted promotes a standby and returns when it began to take writes.
func Promoted(t testing.TB, n *pgcluster.Node) (at time.Time) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	conn, err := n.Connect(ctx, "postgres")
	Must(t, err)
	defer conn.Close(context.WithoutCancel(ctx))
	seen := make(chan error, 1)
	go func() { // ends with the promotion or ctx
		var err error
		for standby := true; standby && err == nil; <-time.After(time.Millisecond) {
			err = conn.QueryRow(ctx, "SELECT pg_is_in_recovery()").Scan(&standby)
			at = time.Now()
		}
		seen <- err
	}()
	Must(t, n.Promote(ctx))
	Must(t, <-seen)
	return at
}

// Shard is the row of SHOW SHARDS.
func (g *Group) Shard() map[string]string {
	g.T.Helper()
	for _, r := range g.Rows("SHOW SHARDS") {
		if r["name"] == "main" {
			return r
		}
	}
	g.T.Fatal("SHOW SHARDS has no row for main")
	return nil
}

// Elects waits until the shard's primary is n, or none if n is nil, and the shard is in one of these states.
func (g *Group) Elects(n *pgcluster.Node, states string) {
	g.T.Helper()
	want := "NULL"
	if n != nil {
		want = n.Addr()
	}
	var row map[string]string
	err := poll.Eventually(func() (bool, error) {
		row = g.Shard()
		return row["elected"] == want && slices.Contains(strings.Fields(states), row["state"]), nil
	})
	if err != nil {
		g.T.Fatalf("elected %s, want %s (%s): %v\n%v\n%s", row["elected"], want, states, err, row, g.Said())
	}
}

// Replication is the row of SHOW REPLICATION for a host, by its name in the settings.
func (g *Group) Replication(host string) map[string]string {
	g.T.Helper()
	for _, r := range g.Rows("SHOW REPLICATION") {
		if r["host"] == host {
			return r
		}
	}
	return nil
}

// Notes waits until what SHOW REPLICATION says of a host has all of these, each "column=part".
func (g *Group) Notes(host string, want ...string) {
	g.T.Helper()
	var row map[string]string
	err := poll.Eventually(func() (bool, error) {
		row = g.Replication(host)
		for _, w := range want {
			column, part, _ := strings.Cut(w, "=")
			if !strings.Contains(row[column], part) {
				return false, nil
			}
		}
		return true, nil
	})
	if err != nil {
		g.T.Errorf("SHOW REPLICATION of %s: %v, want %v: %v", host, row, want, err)
	}
}

// Logs waits until Fencepost's log has a line with all of these.
func (g *Group) Logs(parts ...string) {
	g.T.Helper()
	err := poll.Eventually(func() (bool, error) { return len(g.Pooler.Lines(time.Time{}, parts...)) > 0, nil })
	if err != nil {
		g.T.Errorf("no line of the log has %q: %v", parts, err)
	}
}

// Said is what the console has to say, for the report of a failed test.
func (g *Group) Said() string {
	if g.TLS { // which the console's client here does not speak
		return g.Pooler.LogEnd()
	}
	var b strings.Builder
	for _, cmd := range []string{"SHOW REPLICATION", "SHOW ELECTIONS"} {
		fmt.Fprintln(&b, cmd)
		for _, r := range g.Rows(cmd) {
			fmt.Fprintln(&b, r)
		}
	}
	return b.String()
}

// Served is the server that answers a client of a database, by its port: one transaction, which writes if write is set.
func Served(at Place, write bool, params ...string) (port string, err error) {
	c, err := at.Login(params...)
	if err != nil {
		return "", err
	}
	defer c.Terminate()
	return c.Where(write)
}

// Where is Served on a connection that there is.
func (c *Raw) Where(write bool) (port string, err error) {
	sql := "SELECT inet_server_port()"
	if write {
		sql = "WITH w AS (INSERT INTO written SELECT 'probe', coalesce(max(n), 0) + 1 FROM written RETURNING 1) SELECT inet_server_port() FROM w"
	}
	return c.Query(sql)
}

// By checks that it was one of some servers that answered: g.by("a write", n)(served(place, true)).
func (g *Group) By(what string, nodes ...*pgcluster.Node) func(port string, err error) {
	return func(port string, err error) {
		g.T.Helper()
		if err != nil || !slices.ContainsFunc(nodes, func(n *pgcluster.Node) bool { return port == fmt.Sprint(n.Port) }) {
			g.T.Errorf("%s went to %s, %v; want one of %v\n%s", what, port, err, Hosts(nodes...), g.Said())
		}
	}
}

// Served asks for so long as no server is known that may answer: a test whose clients wait for a second is not about that.
func (g *Group) Served(write bool, params ...string) (port string, err error) {
	poll.Eventually(func() (bool, error) { //nolint:errcheck // the last answer tells
		port, err = Served(g.Transaction(), write, params...)
		return err == nil || !strings.Contains(err.Error(), "57P03"), nil
	})
	return port, err
}

// Writes checks that writes are served, and by whom.
func (g *Group) Writes(n *pgcluster.Node) {
	g.T.Helper()
	g.By("a write", n)(g.Served(true))
}

// Reads checks that a target's reads are served by one of some servers.
func (g *Group) Reads(target string, by ...*pgcluster.Node) {
	g.T.Helper()
	g.By("a read with target "+target, by...)(g.Served(false, "options", "-c fencepost.target="+target))
}

// Refused runs a statement that is to be refused, and returns the error's body.
func Refused(c *Raw, sql string) (body []byte, err error) {
	if err := c.Send(Query(sql)); err != nil {
		return nil, err
	}
	for {
		m, err := c.Next()
		switch {
		case err != nil:
			return nil, err
		case m.Type == wire.MsgErrorResponse && Field(m.Body, wire.FieldLocalizedSeverity) == "FATAL":
			return m.Body, nil
		case m.Type == wire.MsgErrorResponse:
			body = m.Body
		case m.Type == wire.MsgReadyForQuery && body == nil:
			return nil, errors.New("it was not refused")
		case m.Type == wire.MsgReadyForQuery:
			return body, nil
		}
	}
}

// LoginRefused checks that a client for writes is refused at its login, as long as Fencepost has not logged in to a primary
// since it started: it does not know yet what such a server reports.
func (g *Group) LoginRefused(want ...string) {
	g.T.Helper()
	c, err := Dial(g.Pooler.Addr)
	Must(g.T, err)
	defer c.Socket.Close()
	Must(g.T, c.Write(StartupPacket(Version30, "user", AnyUser, "database", "transaction")))
	m, err := c.Next()
	if err != nil || m.Type != wire.MsgErrorResponse || Field(m.Body, wire.FieldLocalizedSeverity) != "FATAL" || Field(m.Body, wire.FieldCode) != "57P03" {
		g.T.Errorf("a login without a primary: %q %q, %v; want FATAL 57P03\n%s", m.Type, m.Body, err, g.Said())
		return
	}
	g.explains(m.Body, want)
}

// explains checks that an error is in the words of an operator.
func (g *Group) explains(body []byte, want []string) {
	g.T.Helper()
	text := strings.Join([]string{Field(body, wire.FieldMessage), Field(body, wire.FieldDetail), Field(body, wire.FieldHint)}, "\n")
	for _, w := range append([]string{`no primary has been known for shard "main" for `, "safe to retry"}, want...) {
		if !strings.Contains(text, w) {
			g.T.Errorf("the error lacks %q:\n%s", w, text)
		}
	}
}

// NoPrimary checks that a write is refused with 57P03 in the words of an operator's error, and what else is in them.
func (g *Group) NoPrimary(want ...string) {
	g.T.Helper()
	c := MustLogin(g.T, g.Transaction())
	defer c.Terminate()
	e, err := Refused(c, "INSERT INTO written VALUES ('refused', 1)")
	if err != nil || Field(e, wire.FieldCode) != "57P03" || Field(e, wire.FieldLocalizedSeverity) != "ERROR" {
		g.T.Errorf("a write without a primary: %q, %v; want 57P03\n%s", e, err, g.Said())
		return
	}
	g.explains(e, want)
	if got, err := c.Query("SHOW application_name"); err == nil {
		g.T.Errorf("a second statement without a primary: %s", got)
	} else if !strings.Contains(err.Error(), "57P03") {
		g.T.Errorf("a second statement on the session: %v, want 57P03 again", err)
	}
}

// None checks that once Fencepost has ended no connection of its is left at any server that runs. It ends it.
func (g *Group) None() {
	g.T.Helper()
	g.Pooler.Finish(g.T)
	for _, n := range g.Nodes {
		if !n.Running() || n.Frozen() {
			continue
		}
		left := -1
		err := poll.Eventually(func() (bool, error) {
			err := n.QueryRow(g.T.Context(), "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename IN ('"+AppUser+"', '"+AnyUser+"')", &left)
			return left == 0, err
		})
		if err != nil {
			g.T.Errorf("%d connections are left at %s: %v", left, n.Addr(), err)
		}
	}
}
