package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

const copyIn = "COPY copied FROM STDIN"

var copyTalk = []struct {
	name string
	talk Conversation
}{
	{"in and out, simple", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("1\tone\n2\ttwo\n"), CopyData("3\t\\N\n"), CopyDone), "C[COPY 3] Z[I]"},
		{Script(Query("COPY copied TO STDOUT")), "H d[1\tone] d[2\ttwo] d[3\t\\N] c C[COPY 3] Z[I]"},
	}},
	{"everything in one write", Conversation{
		{Script(Query(copyIn), CopyData("4\tfour\n"), CopyDone, Query("SELECT count(*) FROM copied")), "G C[COPY 1] Z[I] T D[4] C[SELECT 1] Z[I]"},
	}},
	{"nothing", Conversation{{Script(Query(copyIn), CopyDone), "G C[COPY 0] Z[I]"}}},
	{"aborted by the client", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("5\tfive\n"), CopyFail("changed my mind")), "E[57014] Z[I]"},
		{Script(Query("SELECT count(*) FROM copied")), "T D[4] C[SELECT 1] Z[I]"},
	}},
	{"aborted by the server, with more data on its way", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("6\tsix\nnonsense\n"), CopyData("7\tseven\n"), CopyData("8\teight\n"), CopyDone), "E[22P02] Z[I]"},
		{Script(Query("SELECT count(*) FROM copied")), "T D[4] C[SELECT 1] Z[I]"},
	}},
	{"aborted by the server in a transaction", Conversation{
		{Script(Query("BEGIN")), "C[BEGIN] Z[T]"},
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("nonsense\n"), CopyDone, Query("SELECT 1"), Query("ROLLBACK")), "E[22P02] Z[E] E[25P02] Z[E] C[ROLLBACK] Z[I]"},
	}},
	{"late CopyData, CopyDone and CopyFail are ignored", Conversation{
		{Script(CopyData("x\n"), CopyDone, CopyFail("x"), Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"},
	}},
	{"Flush and Sync within are ignored", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("9\tnine\n"), Flush, CopyData("10\tten\n"), CopyDone), "C[COPY 2] Z[I]"},
	}},
	{"extended, Sync behind the end", Conversation{
		{Script(Run(copyIn), Flush), "1 2 G"},
		{Script(CopyData("11\televen\n"), CopyDone, Sync), "C[COPY 1] Z[I]"},
	}},
	{"extended, Sync behind Execute and again behind the end", Conversation{ // 5.09
		{Script(Run(copyIn), Sync), "1 2 G"},
		{Script(CopyData("12\ttwelve\n"), CopyDone, Sync), "C[COPY 1] Z[I]"},
	}},
	{"extended, aborted by the client", Conversation{
		{Script(Run(copyIn), Flush), "1 2 G"},
		{Script(CopyData("13\tthirteen\n"), CopyFail("no")), "E[57014]"},
		{Script(Run("SELECT 1"), Sync), "Z[I]"},
	}},
	{"extended, aborted by the server", Conversation{
		{Script(Run(copyIn), Flush), "1 2 G"},
		{Script(CopyData("nonsense\n")), "E[22P02]"},
		{Script(CopyData("14\tfourteen\n"), CopyDone, Sync), "Z[I]"},
	}},
	{"extended, out in a pipeline", Conversation{
		{Script(Run("COPY (SELECT 1, 'x') TO STDOUT"), Run("SELECT 2"), Sync), "1 2 H d[1\tx] c C[COPY 1] 1 2 D[2] C[SELECT 1] Z[I]"},
	}},
	{"out that fails half-way", Conversation{
		{Script(Query("COPY (SELECT 1/(3-n) FROM generate_series(1, 5) n) TO STDOUT")), "H d[0] d[1] E[22012] Z[I]"},
	}},
	{"two in one query", Conversation{
		{Script(Query("COPY copied FROM STDIN; COPY copied FROM STDIN; SELECT 1")), "G"},
		{Script(CopyData("20\ta\n"), CopyDone), "C[COPY 1] G"},
		{Script(CopyData("21\tb\n"), CopyDone), "C[COPY 1] T D[1] C[SELECT 1] Z[I]"},
	}},
	{"out and in and out in one query", Conversation{
		{Script(Query("COPY (SELECT 1) TO STDOUT; COPY copied FROM STDIN; COPY (SELECT 2) TO STDOUT")), "H d[1] c C[COPY 1] G"},
		{Script(CopyData("22\tc\n"), CopyDone), "C[COPY 1] H d[2] c C[COPY 1] Z[I]"},
	}},
	{"Sync within", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("24\te\n"), Sync, CopyData("25\tf\n"), Sync, CopyDone), "C[COPY 2] Z[I]"},
		{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"},
	}},
	{"a query in the middle, on which the server gives up", Conversation{
		{Script(Query(copyIn)), "G"},
		{Script(CopyData("23\td\n"), Query("SELECT 1")), "E[08P01] E[08P01] EOF"},
	}},
}

func TestCopy(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"14", "18"} {
		t.Run("PostgreSQL "+version, func(t *testing.T) {
			l := NewLab(t, version, "default_pool_size = 3")
			l.SQL("CREATE TABLE copied (n int, t text)", "GRANT ALL ON copied TO PUBLIC")
			AtEach(t, l, func(t *testing.T, at Place) {
				l.SQL("TRUNCATE copied")
				for _, c := range copyTalk {
					Should(t, Converse(at, c.talk), c.name)
				}
			})
			l.AtRest()
			l.Whole(l.Transaction(), 3)
			l.Whole(l.Session(), 3)
		})
	}
}

// Field case 5.08: the server fails a COPY while the client still sends megabytes.
func TestCopyFailsUnderWay(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5")
	l.SQL("CREATE TABLE once (n int PRIMARY KEY)", "INSERT INTO once VALUES (1)", "GRANT ALL ON once TO PUBLIC")
	l.Clients(l.Transaction(), 30, func(i int, c *Raw) error {
		var more []pgproto3.FrontendMessage
		for n := range 100 {
			more = append(more, CopyData(strings.Repeat(fmt.Sprintf("%d\n", 100+n), 8<<10)))
		}
		return c.Hold(Conversation{
			{Script(Query("BEGIN")), "C[BEGIN] Z[T]"},
			{Script(Query("COPY once FROM STDIN")), "G"},
			{Script(CopyData("1\n1\n"), more, CopyDone), "E[23505] Z[E]"},
			{Script(Query("ROLLBACK")), "C[ROLLBACK] Z[I]"},
			{Script(Query("SELECT 'usable'")), "T D[usable] C[SELECT 1] Z[I]"},
		})
	})
	l.AtRest()
	l.Whole(l.Transaction(), 5)
}

// Field case 5.09: rounds of COPY with a Sync too many leave nothing behind.
func TestCopySyncRounds(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	l.SQL("CREATE TABLE copied (n int, t text)", "GRANT ALL ON copied TO PUBLIC")
	for _, at := range []Place{l.Session(), l.Transaction()} {
		for i := range 50 {
			err := Converse(at, Conversation{
				{Script(Run(copyIn), Sync), "1 2 G"},
				{Script(CopyData(fmt.Sprintf("%d\tx\n", i)), CopyDone, Sync), "C[COPY 1] Z[I]"},
				{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"},
			})
			if err != nil {
				t.Fatalf("%s, round %d: %v", at.Name, i, err)
			}
		}
	}
	Same(t, "rows", l.Value("SELECT count(*)::text FROM copied"), "100")
	l.AtRest()
	l.Whole(l.Transaction(), 2)
}
