package recovery

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

// resolveSchema has no unique constraint on marks, so that a write that runs twice leaves two rows.
const resolveSchema = `GRANT ALL ON SCHEMA public TO PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;
CREATE TABLE known (n int PRIMARY KEY); INSERT INTO known VALUES (1);
CREATE TABLE marks (mark text, n int REFERENCES known INITIALLY DEFERRED);
CREATE FUNCTION writes(m text) RETURNS int LANGUAGE plpgsql AS $$BEGIN INSERT INTO marks VALUES (m); RETURN 1; END$$;
CREATE FUNCTION talks() RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE 'hello'; RETURN 1; END$$;
CREATE FUNCTION seems_stable(m text) RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN RETURN writes(m); END$$;
CREATE VIEW ambiguous AS SELECT 1; CREATE SCHEMA tenant; GRANT USAGE ON SCHEMA tenant TO PUBLIC;
CREATE VIEW tenant.ambiguous AS SELECT writes(current_setting('app.mark'));
CREATE PROCEDURE commits_itself(m text) LANGUAGE plpgsql AS $$BEGIN INSERT INTO marks VALUES (m); COMMIT; END$$`

// resolveLab has a Fencepost with resolve_commits that reaches its primary through a commitRelay. Its clients' role has no privileges
// except on the test's tables.
type resolveLab struct {
	*Lab
	relay     *commitRelay
	markCount int
}

// resolveVersions runs a test on PostgreSQL 12 and 18, and on some more versions.
func resolveVersions(t *testing.T, test func(t *testing.T, version string), more ...string) {
	t.Parallel()
	for _, version := range Versions(t, append([]string{"12", "18"}, more...)...) {
		t.Run(version, func(t *testing.T) { test(t, version) })
	}
}

func newResolveLab(t *testing.T, version string, moreSchema ...string) *resolveLab {
	t.Helper()
	node, db := NewDatabase(t, version)
	l := &resolveLab{Lab: &Lab{T: t, Node: node, DB: db}, relay: startCommitRelay(t, node.Addr())}
	l.SQL(append([]string{resolveSchema}, moreSchema...)...)
	l.start(Settings{Host: l.relay.addr})
	return l
}

func (l *resolveLab) start(s Settings) {
	l.T.Helper()
	s.DBName = l.DB
	s.Lines = []string{"resolve_commits = true", `server_tls_sslmode = "disable"`, `catalog_interval = "1h"`, "default_pool_size = 200",
		`failover_max_reconnect = "10m"`, `query_wait_timeout = "10m"`}
	l.Pooler = StartPooler(l.T, s)
	l.KnowsCatalog(MustLogin(l.T, l.Transaction()))
}

// commitCase is a transaction that writes one row of marks. In its texts and parameters, @ stands for the client's mark.
type commitCase struct {
	name string
	// database is "transaction" if it is empty.
	database string
	before   Conversation
	// last is the turn that commits, with the answer that a server gives.
	last Turn
	// refusal is how the answer ends if the transaction has not committed. If it is empty, the client must notice nothing.
	refusal string
	// after must work if the client has got its ordinary answer.
	after Conversation

	defersBegin   bool
	writesNothing bool
	endsSession   bool
	// mayStayUnknown allows any answer that is true, including 08007.
	mayStayUnknown bool
}

// committer is a client that runs a commitCase.
type committer struct {
	*Raw
	commitCase
	mark  string
	point dropPoint
	// hasArrived says that the first run of the transaction has committed on the server that is the primary in the end.
	hasArrived bool
	// serverLivesOn says that only its connection or its process has ended, so that its write must not run again.
	serverLivesOn bool
	// detail is that of the last error.
	detail string
}

func (c *committer) String() string {
	return fmt.Sprintf("%s %s (%s, arrived: %t)", c.mark, c.name, c.point, c.hasArrived)
}

// prepare runs a case up to its last turn.
func (l *resolveLab) prepare(test commitCase, point dropPoint) *committer {
	l.T.Helper()
	if test.defersBegin {
		l.Set(DeferBegin)
		defer l.Set("defer_begin = false")
	}
	l.markCount++
	c := &committer{commitCase: test, mark: fmt.Sprintf("<%d>", l.markCount), point: point, hasArrived: point == dropsCommitAnswer}
	c.Raw = MustLogin(l.T, l.Mode(cmp.Or(test.database, "transaction")))
	l.relay.plan(c.mark, point)
	for _, turn := range test.before {
		Must(l.T, c.Send(withMark(turn.Send, c.mark)...), c)
		Must(l.T, c.Expect(turn.Want), c)
	}
	return c
}

// commit sends the clients' last turns, and waits until the relay has dropped what it should.
func (l *resolveLab) commit(clients ...*committer) {
	l.T.Helper()
	for _, c := range clients {
		Must(l.T, c.Send(withMark(c.last.Send, c.mark)...), c)
	}
	for _, c := range clients {
		Await(l.T, c.String(), func() bool { return l.relay.hasDropped(c.mark) })
	}
}

// strand returns a client for each case and point, all of which wait for an answer that the relay has dropped.
func (l *resolveLab) strand(cases []commitCase, points ...dropPoint) (clients []*committer) {
	l.T.Helper()
	for _, test := range cases {
		for _, point := range points {
			runsInOneRequest := test.refusal == ""
			if point != dropsWriteAnswer || runsInOneRequest {
				clients = append(clients, l.prepare(test, point))
			}
		}
	}
	l.commit(clients...)
	return clients
}

func (l *resolveLab) disconnect(clients ...*committer) {
	for _, c := range clients {
		c.serverLivesOn = true
		l.relay.disconnect(c.mark)
	}
}

func withMark(messages []pgproto3.FrontendMessage, mark string) (marked []pgproto3.FrontendMessage) {
	for _, message := range messages {
		switch m := message.(type) {
		case *pgproto3.Query:
			message = Query(strings.ReplaceAll(m.String, "@", mark))
		case *pgproto3.Parse:
			message = Parse(m.Name, strings.ReplaceAll(m.Query, "@", mark))
		case *pgproto3.Bind:
			if len(m.Parameters) == 1 {
				message = Bind(m.DestinationPortal, m.PreparedStatement, strings.ReplaceAll(string(m.Parameters[0]), "@", mark))
			}
		}
		marked = append(marked, message)
	}
	return marked
}

// answer reads the answer to the last turn. It writes both SQLSTATEs that mean "safe to repeat" as 40001.
func (c *committer) answer(t testing.TB) string {
	t.Helper()
	owed := strings.Count(c.last.Want, "Z[")
	got, err := c.Until(func(m soakraw.Message) bool {
		switch m.Type {
		case wire.MsgErrorResponse:
			c.detail = Field(m.Body, wire.FieldDetail)
		case wire.MsgReadyForQuery:
			owed--
		case wire.MsgCommandComplete: // this ends a turn without a Sync
		default:
			return false
		}
		return owed == 0
	})
	Must(t, err, c)
	return strings.NewReplacer("E[57P01]", "E[40001]", c.mark, "@").Replace(got)
}

// judge checks what the clients are told, that the primary's rows agree with it, and that their sessions go on.
func (l *resolveLab) judge(clients ...*committer) {
	l.T.Helper()
	admin := l.Admin()
	defer admin.Close(l.T.Context())
	for _, c := range clients {
		got := c.answer(l.T)
		c.checkRows(l.T, admin, got)
		hasCommitted := c.hasArrived && !c.writesNothing
		mustSucceed := c.hasArrived || c.refusal == ""
		switch {
		case c.mayStayUnknown:
			l.T.Logf("%s: %s %s", c, Short(got), c.detail)
		case c.serverLivesOn && !hasCommitted && c.refusal == "":
			Mentions(l.T, c.String(), got, safeToRepeat)
			c.checkSession(l.T, false)
		case mustSucceed && got != c.last.Want:
			l.T.Errorf("%s:\n got %s %s\nwant %s", c, Short(got), c.detail, Short(c.last.Want))
		case !mustSucceed && !strings.HasSuffix(got, c.refusal):
			l.T.Errorf("%s:\n got %s %s\nwant … %s", c, Short(got), c.detail, c.refusal)
		default:
			c.checkSession(l.T, mustSucceed)
		}
		c.Terminate()
	}
}

func (c *committer) checkRows(t testing.TB, admin *pgx.Conn, got string) {
	t.Helper()
	var rows int
	Must(t, admin.QueryRow(t.Context(), "SELECT count(*) FROM marks WHERE mark = $1", c.mark).Scan(&rows))
	var isTrue bool
	switch {
	case strings.Contains(got, "E[08007]"):
		isTrue = rows <= 1
	case strings.Contains(got, "E[40001]"):
		isTrue = rows == 0
	case c.writesNothing:
		isTrue = rows == 0 && got == c.last.Want
	default:
		isTrue = rows == 1 && got == c.last.Want
	}
	if !isTrue {
		t.Errorf("%s: a wrong answer: the primary has %d rows, and the client got %s %s", c, rows, Short(got), c.detail)
	}
}

func (c *committer) checkSession(t testing.TB, hasSucceeded bool) {
	t.Helper()
	if c.endsSession {
		if _, err := c.Query("SELECT 1"); err == nil {
			t.Errorf("%s: the session goes on without its state", c)
		}
		return
	}
	Should(t, c.Hold(Conversation{{Script(Sync), "Z[I]"}}), c)
	if hasSucceeded {
		Should(t, c.Hold(c.after), c)
	}
	Should(t, c.Hold(Conversation{Says("INSERT INTO marks VALUES ('later')", "C[INSERT 0 1] Z[I]")}), c)
}
