package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// The numbers are those of the field cases, where there is one.
var conversations = []struct {
	name string
	talk Conversation
}{
	{"an error in a pipeline skips up to its Sync", Conversation{ // 3.06
		{Script(Run("SELECT 1"), Divide, Run("INSERT INTO pipelined VALUES (1)"), Sync, Run("SELECT 2"), Sync),
			"1 2 D[1] C[SELECT 1] 1 2 E[22012] Z[I] 1 2 D[2] C[SELECT 1] Z[I]"},
		{Script(Query("SELECT count(*) FROM pipelined")), "T D[0] C[SELECT 1] Z[I]"},
	}},
	{"a Query between error and Sync is skipped", Conversation{ // 3.07
		{Script(Divide, Query("SELECT 1"), Sync), "1 2 E[22012] Z[I]"},
		{Script(Query("SELECT 2")), "T D[2] C[SELECT 1] Z[I]"},
	}},
	{"a Query behind an error that is known is skipped, too", Conversation{
		{Script(Divide, Flush), "1 2 E[22012]"},
		{Script(Query("SELECT 1"), Run("SELECT 1"), Query("SELECT 1")), ""},
		{Script(Sync, Query("SELECT 2")), "Z[I] T D[2] C[SELECT 1] Z[I]"},
		{Script(Query("SELECT 3")), "T D[3] C[SELECT 1] Z[I]"},
	}},
	{"describe first, with Flush", Conversation{ // 3.08
		{Script(Parse("", "SELECT $1::int + 1"), DescribeStatement(""), Flush), "1 t T"},
		{Script(Bind("", "", "41"), Execute("", 0), Sync), "2 D[42] C[SELECT 1] Z[I]"},
	}},
	{"a portal in slices", Conversation{ // 3.09
		{Script(Parse("", "SELECT generate_series(1, 5)"), Bind("", ""), Execute("", 2), Flush), "1 2 D[1] D[2] s"},
		{Script(Execute("", 2), Flush), "D[3] D[4] s"},
		{Script(Execute("", 0), Sync), "D[5] C[SELECT 1] Z[I]"},
	}},
	{"an error comes before the Sync", Conversation{ // 3.15
		{Script(Parse("", "SELEC 1")), "E[42601]"},
		{Script(Sync), "Z[I]"},
	}},
	{"Query and extended messages mixed in one write", Conversation{ // 5.16
		{Script(Query("SET work_mem = '5MB'"), Parse("", "SELECT 7"), DescribeStatement(""), Bind("", ""), Execute("", 0), Sync, Query("SELECT 1; ; SELECT 2"), Query("")),
			"C[SET] Z[I] 1 t T 2 D[7] C[SELECT 1] Z[I] T D[1] C[SELECT 1] T D[2] C[SELECT 1] Z[I] I Z[I]"},
	}},
	{"empty queries", Conversation{
		{Script(Query("")), "I Z[I]"}, {Script(Query(" ; ;")), "I Z[I]"}, {Script(Query("-- nothing")), "I Z[I]"},
		{Script(Run(""), Sync), "1 2 I Z[I]"},
	}},
	{"many statements in one query", Conversation{
		{Script(Query("SELECT 1; SELECT 'a', NULL; SELECT 1/0; SELECT 3")), "T D[1] C[SELECT 1] T D[a|NULL] C[SELECT 1] E[22012] Z[I]"},
		{Script(Query("BEGIN; SELECT 1; COMMIT; SELECT 2; BEGIN")), "C[BEGIN] T D[1] C[SELECT 1] C[COMMIT] T D[2] C[SELECT 1] C[BEGIN] Z[T]"},
		{Script(Query("ROLLBACK")), "C[ROLLBACK] Z[I]"},
	}},
	{"a transaction over simple and extended protocol", Conversation{
		{Script(Query("BEGIN")), "C[BEGIN] Z[T]"},
		{Script(Parse("s", "SELECT 1"), Sync), "1 Z[T]"},
		{Script(Bind("p", "s"), DescribePortal("p"), Execute("p", 0), ClosePortal("p"), CloseStatement("s"), Sync), "2 T D[1] C[SELECT 1] 3 3 Z[T]"},
		{Script(Divide, Sync), "1 2 E[22012] Z[E]"},
		{Script(Query("SELECT 1")), "E[25P02] Z[E]"},
		{Script(Run("SELECT 1"), Sync), "E[25P02] Z[E]"},
		{Script(Query("COMMIT")), "C[ROLLBACK] Z[I]"},
	}},
	{"Sync alone, Flush alone, Close of nothing", Conversation{
		{Script(Sync), "Z[I]"}, {Script(Flush, Sync, Sync), "Z[I] Z[I]"},
		{Script(CloseStatement("nothing"), ClosePortal("nothing"), Sync), "3 3 Z[I]"},
	}},
	{"function call", Conversation{ // int4pl
		{Script(&pgproto3.FunctionCall{Function: 177, Arguments: [][]byte{{0, 0, 0, 40}, {0, 0, 0, 2}}, ArgFormatCodes: []uint16{1}, ResultFormatCode: 0}), "V[\x00\x00\x00\x0242] Z[I]"},
		{Script(&pgproto3.FunctionCall{Function: 154, Arguments: [][]byte{{0, 0, 0, 1}, {0, 0, 0, 0}}, ArgFormatCodes: []uint16{1}}), "E[22012] Z[I]"},
	}},
	{"notices", Conversation{
		{Script(Query("DO $$ BEGIN RAISE NOTICE 'one'; RAISE WARNING 'two'; END $$")), "N[one] N[two] C[DO] Z[I]"},
		{Script(Run("DROP TABLE IF EXISTS nothing"), Sync), `1 2 N[table "nothing" does not exist, skipping] C[DROP TABLE] Z[I]`},
	}},
	{"errors of several kinds", Conversation{
		{Script(Query("SELECT nothing")), "E[42703] Z[I]"}, {Script(Bind("", "nothing"), Sync), "E[26000] Z[I]"},
		{Script(Execute("nothing", 0), Sync), "E[34000] Z[I]"}, {Script(DescribeStatement("nothing"), Sync), "E[26000] Z[I]"},
		{Script(Parse("", "SELECT $1::int"), Bind("", "", "x"), Sync), "1 E[22P02] Z[I]"},
	}},
	{"names of statements and of portals are different things", Conversation{ // 3.10
		{Script(Parse("x", "SELECT 10"), Sync), "1 Z[I]"},
		{Script(Bind("x", "x"), ClosePortal("x"), Sync), "2 3 Z[I]"},
		{Script(Bind("", "x"), Execute("", 0), Sync), "2 D[10] C[SELECT 1] Z[I]"},
		{Script(CloseStatement("x"), Bind("", "x"), Sync), "3 E[26000] Z[I]"},
	}},
	{"extended BEGIN and COMMIT in one batch", Conversation{
		{Script(Run("BEGIN"), Run("SELECT 1"), Run("COMMIT"), Sync), "1 2 C[BEGIN] 1 2 D[1] C[SELECT 1] 1 2 C[COMMIT] Z[I]"},
		{Script(Run("BEGIN"), Sync, Run("SELECT 1"), Sync, Run("COMMIT"), Sync), "1 2 C[BEGIN] Z[T] 1 2 D[1] C[SELECT 1] Z[T] 1 2 C[COMMIT] Z[I]"},
	}},
}

func TestConversations(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"14", "18"} {
		t.Run("PostgreSQL "+version, func(t *testing.T) {
			l := NewLab(t, version, "default_pool_size = 3")
			l.SQL("CREATE TABLE pipelined (n int)", "GRANT ALL ON pipelined TO PUBLIC")
			AtEach(t, l, func(t *testing.T, at Place) {
				for _, c := range conversations {
					Should(t, Converse(at, c.talk), c.name)
				}
			})
			l.AtRest()
		})
	}
}

// All conversations at the same time on a pool that is much smaller: nobody gets another's answer.
func TestConversationsTogether(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 3")
	l.SQL("CREATE TABLE pipelined (n int)", "GRANT ALL ON pipelined TO PUBLIC")
	l.Each(3*len(conversations), func(i int) error {
		c := conversations[i%len(conversations)]
		for range 10 {
			if err := Converse(l.Transaction(), c.talk); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		return nil
	})
	l.AtRest()
	l.Whole(l.Transaction(), 3)
}

// Field case 5.16 with many clients: every Query and every Sync has its ReadyForQuery, in order.
func TestMixedProtocolsUnderLoad(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 4")
	l.Clients(l.Transaction(), 20, func(i int, c *Raw) error {
		for round := range 50 {
			tag := fmt.Sprintf("%d.%d", i, round)
			err := c.Hold(Conversation{{
				Script(Query("SET work_mem = '5MB'"), Parse("", "SELECT $1::text"), DescribeStatement(""), Bind("", "", tag), Execute("", 0), Sync,
					Query("SELECT '"+tag+"'; ; SELECT 2"), Query("")),
				"C[SET] Z[I] 1 t T 2 D[" + tag + "] C[SELECT 1] Z[I] T D[" + tag + "] C[SELECT 1] T D[2] C[SELECT 1] Z[I] I Z[I]"}})
			try.To(err)
		}
		return nil
	})
	l.AtRest()
}

// A pipeline of thousands of messages in one write, read only afterwards.
func TestDeepPipeline(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	const n = 5000
	var send []pgproto3.FrontendMessage
	var want []string
	for i := range n {
		send = append(send, Run("SELECT $1::int", fmt.Sprint(i))...)
		want = append(want, fmt.Sprintf("1 2 D[%d] C[SELECT 1]", i))
		if i%10 == 9 {
			send, want = append(send, Sync), append(want, "Z[I]")
		}
	}
	AtEach(t, l, func(t *testing.T, at Place) {
		c := MustLogin(t, at)
		c.Says(t, strings.Join(want, " "), send...)
	})
}
