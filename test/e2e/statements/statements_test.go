package statements

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Two clients on one server connection have statements of the same name, and unnamed ones, of their own.
func TestStatementsBelongToTheirClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	for _, mode := range []string{"transaction", "statement"} {
		for _, name := range []string{"", "s1"} {
			t.Run(fmt.Sprintf("%s mode, statement %q", mode, name), func(t *testing.T) {
				a, b := MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode))
				for _, c := range []struct {
					*Raw
					own string
				}{{a, "1"}, {b, "2"}} {
					c.Says(t, "1 Z[I]", Parse(name, "SELECT "+c.own), Sync)
				}
				for range 3 {
					a.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", name), Execute("", 0), Sync)
					b.Says(t, "t T 2 D[2] C[SELECT 1] Z[I]", DescribeStatement(name), Bind("", name), Execute("", 0), Sync)
				}
			})
		}
	}
	t.Run("a table has changed before it was parsed", func(t *testing.T) {
		a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		a.Says(t, "C[CREATE TABLE] Z[I] 1 t T Z[I]", Query("CREATE TABLE widened (a int)"), Parse("w", "SELECT * FROM widened"), DescribeStatement("w"), Sync)
		a.Says(t, "C[ALTER TABLE] Z[I]", Query("ALTER TABLE widened ADD b int"))
		b.Says(t, "1 t T Z[I]", Parse("w", "SELECT * FROM widened"), DescribeStatement("w"), Sync)
	})
	t.Run("one that has none gets none", func(t *testing.T) {
		a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		a.Says(t, "1 1 Z[I]", Parse("s2", "SELECT 1"), Parse("", "SELECT 1"), Sync)
		for _, m := range []pgproto3.FrontendMessage{Bind("", "s2"), DescribeStatement("s2"), Bind("", ""), DescribeStatement("")} {
			b.Says(t, "E[26000] Z[I]", m, Sync)
		}
		a.Says(t, "C[PREPARE] Z[I]", Query("PREPARE p AS SELECT 1"))
		a.Terminate() // until then it keeps the only server connection
		b.Says(t, "E[26000] Z[I]", Query("EXECUTE p"))
	})
}

// With max_prepared_statements = 0 a statement lasts as long as its transaction.
func TestStatementsAreNotKept(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", "max_prepared_statements = 0")
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	for range 2 {
		for _, c := range []*Raw{a, b} {
			c.Says(t, "1 2 D[1] C[SELECT 1] Z[I]", Parse("s1", "SELECT 1"), Bind("", "s1"), Execute("", 0), Sync)
			c.Says(t, "E[26000] Z[I]", Bind("", "s1"), Execute("", 0), Sync)
		}
	}
}

// What PostgreSQL says about statements it says through Fencepost.
var statementConversations = []struct {
	name string
	talk Conversation
}{
	{"a name is taken until it is closed", Conversation{
		{Script(Parse("a", "SELECT 1"), Sync), "1 Z[I]"},
		{Script(Parse("a", "SELECT 2"), Sync), "E[42P05] Z[I]"},
		{Script(Parse("a", "SELEC"), Sync), "E[42601] Z[I]"},
		{Script(CloseStatement("a"), Parse("a", "SELECT 2"), Bind("", "a"), Execute("", 0), Sync), "3 1 2 D[2] C[SELECT 1] Z[I]"},
		{Script(CloseStatement("a"), CloseStatement("nothing"), Sync), "3 3 Z[I]"},
		{Script(Bind("", "a"), Sync), "E[26000] Z[I]"},
	}},
	{"a Parse that fails leaves nothing", Conversation{
		{Script(Parse("b", "SELEC"), Bind("", "b"), Sync), "E[42601] Z[I]"},
		{Script(Bind("", "b"), Sync), "E[26000] Z[I]"},
		{Script(Parse("b", "SELECT 1/0"), Sync, Parse("b", "SELECT 3"), Sync), "1 Z[I] E[42P05] Z[I]"},
		{Script(Divide, Parse("c", "SELECT 1"), Sync, Parse("c", "SELECT 4"), Bind("", "c"), Execute("", 0), Sync), "1 2 E[22012] Z[I] 1 2 D[4] C[SELECT 1] Z[I]"},
		{Script(Divide, CloseStatement("c"), Sync, Bind("", "c"), Execute("", 0), Sync), "1 2 E[22012] Z[I] 2 D[4] C[SELECT 1] Z[I]"},
	}},
	{"in a failed block", Conversation{
		{Script(Parse("d", "SELECT 1"), Sync, Query("BEGIN"), Query("SELECT 1/0")), "1 Z[I] C[BEGIN] Z[T] E[22012] Z[E]"},
		{Script(Parse("e", "SELECT 1"), Sync, CloseStatement("d"), Parse("d", "SELECT 1"), Sync), "E[25P02] Z[E] 3 E[25P02] Z[E]"},
		{Script(Parse("r", "ROLLBACK"), Bind("", "r"), Execute("", 0), Sync), "1 2 C[ROLLBACK] Z[I]"},
		{Script(Bind("", "d"), Sync), "E[26000] Z[I]"},
	}},
	{"the unnamed statement", Conversation{
		{Script(Parse("", "SELECT 5"), Sync, Bind("", ""), Execute("", 0), Sync), "1 Z[I] 2 D[5] C[SELECT 1] Z[I]"},
		{Script(Divide, Parse("", "SELECT 6"), Sync), "1 2 E[22012] Z[I]"},
		{Script(Parse("", "SELECT 5"), Sync), "1 Z[I]"},
		{Script(Bind("", "nothing"), Parse("", "SELECT 6"), Sync), "E[26000] Z[I]"},
		{Script(Bind("", ""), Execute("", 0), Sync), "2 D[5] C[SELECT 1] Z[I]"},
		{Script(Parse("", "SELEC"), Sync, Bind("", ""), Sync), "E[42601] Z[I] E[26000] Z[I]"},
		{Script(Parse("", "SELECT 5"), Query("SELECT 1"), Bind("", ""), Sync), "1 T D[1] C[SELECT 1] Z[I] E[26000] Z[I]"},
		{Script(Parse("", "SELECT 5"), CloseStatement(""), Bind("", ""), Sync), "1 3 E[26000] Z[I]"},
	}},
	{"all are dropped", Conversation{
		{Script(Parse("f", "SELECT 1"), Sync, Query("DEALLOCATE ALL")), "1 Z[I] C[DEALLOCATE ALL] Z[I]"},
		{Script(Bind("", "f"), Sync), "E[26000] Z[I]"},
		{Script(Parse("f", "SELECT 1"), Bind("", "f"), Execute("", 0), Sync), "1 2 D[1] C[SELECT 1] Z[I]"},
		{Script(Query("DISCARD ALL")), "C[DISCARD ALL] Z[I]"},
		{Script(Bind("", "f"), Sync), "E[26000] Z[I]"},
	}},
	{"one is dropped by SQL", Conversation{
		{Script(Parse("j", "SELECT 1"), Parse("K k", "SELECT 2"), Parse("l", "SELECT 3"), Sync, Query("BEGIN")), "1 1 1 Z[I] C[BEGIN] Z[T]"},
		{Script(Query("DEALLOCATE J;")), "C[DEALLOCATE] Z[T]"},
		{Script(Query(` /* for */ deallocate PREPARE "K k"`)), "C[DEALLOCATE] Z[T]"},
		{Script(Query("COMMIT")), "C[COMMIT] Z[I]"},
		{Script(Bind("", "j"), Sync, Bind("", "K k"), Sync), "E[26000] Z[I] E[26000] Z[I]"},
		{Script(Query("BEGIN"), Query("SELECT 1/0"), Query("DEALLOCATE l"), Query("ROLLBACK")), "C[BEGIN] Z[T] E[22012] Z[E] E[25P02] Z[E] C[ROLLBACK] Z[I]"},
		{Script(Bind("", "l"), Execute("", 0), Sync, Query("DEALLOCATE l"), Query("DEALLOCATE l")), "2 D[3] C[SELECT 1] Z[I] C[DEALLOCATE] Z[I] E[26000] Z[I]"},
		{Script(Parse("l", "SELECT 3"), Sync, Query("BEGIN"), Query("DEALLOCATE l"), Query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), Query("ROLLBACK")),
			"1 Z[I] C[BEGIN] Z[T] C[DEALLOCATE] Z[T] E[25001] Z[E] C[ROLLBACK] Z[I]"},
		{Script(Parse("l", "SELECT 3"), Run("BEGIN"), Sync, Query("DEALLOCATE l"), Execute("", 0), Sync, Query("ROLLBACK")),
			"1 1 2 C[BEGIN] Z[T] C[DEALLOCATE] Z[T] E[34000] Z[E] C[ROLLBACK] Z[I]"},
		{Script(Parse("", "SELECT 1"), Parse("l", "SELECT 3"), Query("DEALLOCATE l"), Bind("", ""), Sync), "1 1 C[DEALLOCATE] Z[I] E[26000] Z[I]"},
	}},
	{"a portal of the same name is another thing", Conversation{ // 3.10
		{Script(Parse("x", "SELECT 1"), Bind("x", "x"), ClosePortal("x"), Sync, Bind("", "x"), Execute("", 0), Sync), "1 2 3 Z[I] 2 D[1] C[SELECT 1] Z[I]"},
	}},
	{"describe first, over Flush", Conversation{ // 3.08
		{Script(Parse("g", "SELECT $1::int"), DescribeStatement("g"), Flush), "1 t T"},
		{Script(Bind("", "g", "7"), Execute("", 0), Sync), "2 D[7] C[SELECT 1] Z[I]"},
	}},
	{"a table that changes", Conversation{
		{Script(Query("CREATE TABLE changing (a int); INSERT INTO changing VALUES (1)"), Parse("h", "SELECT * FROM changing"), Sync), "C[CREATE TABLE] C[INSERT 0 1] Z[I] 1 Z[I]"},
		{Script(Bind("", "h"), Execute("", 0), Sync), "2 D[1] C[SELECT 1] Z[I]"},
		{Script(Query("ALTER TABLE changing ADD b int DEFAULT 2")), "C[ALTER TABLE] Z[I]"},
		{Script(Bind("", "h"), Execute("", 0), Sync), "E[0A000] Z[I]"},
		{Script(CloseStatement("h"), Parse("h", "SELECT * FROM changing"), Bind("", "h"), Execute("", 0), Sync), "3 1 2 D[1|2] C[SELECT 1] Z[I]"},
		{Script(Query("DROP TABLE changing")), "C[DROP TABLE] Z[I]"},
	}},
	{"as many parameters as there may be", Conversation{
		{Script(Parse("m", manyParameters(65535)), DescribeStatement("m"), Sync), "1 t T Z[I]"},
	}},
	{"malformed", Conversation{
		{Script(DescribeStatement(strings.Repeat("n", 9000)), Sync), "E[26000] Z[I]"},
		{Script(Parse(strings.Repeat("n", 9000), "SELECT 1"), Sync), "1 Z[I]"},
		{Script(Bind("", strings.Repeat("n", 9000)), Execute("", 0), Sync), "2 D[1] C[SELECT 1] Z[I]"},
	}},
}

func manyParameters(n int) string {
	var b strings.Builder
	b.WriteString("SELECT 1 WHERE 1 IN (0")
	for i := range n {
		fmt.Fprintf(&b, ", $%d", i+1)
	}
	return b.String() + ")"
}

func TestStatementConversations(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 2")
	for _, tc := range statementConversations {
		t.Run(tc.name, func(t *testing.T) {
			AtEach(t, l, func(t *testing.T, at Place) {
				Should(t, MustLogin(t, at).Hold(tc.talk))
			})
		})
	}
	l.AtRest()
}

// A batch uses more statements than the server keeps, and long ones.
func TestManyStatements(t *testing.T) { // 3.12
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", "max_prepared_statements = 10")
	c := MustLogin(t, l.Transaction())
	var msgs []pgproto3.FrontendMessage
	for i := range 1000 {
		msgs = append(msgs, Parse(fmt.Sprintf("a%d", i), fmt.Sprintf("SELECT %d", i)))
	}
	for _, i := range []int{0, 500, 999} {
		msgs = append(msgs, Bind("", fmt.Sprintf("a%d", i)), Execute("", 0))
	}
	c.Says(t, strings.Repeat("1 ", 1000)+"2 D[0] C[SELECT 1] 2 D[500] C[SELECT 1] 2 D[999] C[SELECT 1] Z[I]", append(msgs, Sync)...)
	c.Asks(t, "SELECT count(*) FROM "+sharedStatements, "10")
	long := "SELECT length('" + strings.Repeat("x", 10_000_000) + "')"
	for _, name := range []string{"long", ""} {
		c.Says(t, "1 2 D[10000000] C[SELECT 1] Z[I]", Parse(name, long), Bind("", name), Execute("", 0), Sync)
	}
	c.Says(t, "E[54000] Z[I]", Parse("long2", long), Sync)
}

// statementTexts are what random pipelines parse. All have one parameter at most; 8 makes rows of changing width.
var statementTexts = []string{"SELECT 1", "SELECT 2", "SELECT $1::text", "SELECT 1/(random()*0)::int", "SELEC", "", "SELECT 'three' WHERE $1 = 'x'",
	"BEGIN", "COMMIT", "ROLLBACK", "SELECT generate_series(1, 3)"}

// randomPipeline is one write of a client: batches, some with errors, each with a Sync or a Query at its end.
func randomPipeline(r *rand.Rand, client string) (msgs []pgproto3.FrontendMessage, ready int) {
	names := []string{"", "", "a", "b", "c"}
	pick := func() string { return names[r.IntN(len(names))] }
	text := func() string {
		s := statementTexts[r.IntN(len(statementTexts))]
		if strings.HasPrefix(s, "SELECT") {
			s += " /* " + client + " */"
		}
		return strings.Replace(s, "SELECT 1 ", "SELECT '"+client+"' ", 1)
	}
	for range 1 + r.IntN(3) {
		for range r.IntN(6) {
			name := pick()
			switch r.IntN(12) {
			case 0, 1, 2:
				msgs = append(msgs, Parse(name, text()))
			case 3, 4, 5:
				msgs = append(msgs, Bind("", name), Execute("", uint32(r.IntN(2)*2)))
			case 6:
				msgs = append(msgs, Bind("", name, "x"), DescribePortal(""), Execute("", 0))
			case 7:
				msgs = append(msgs, DescribeStatement(name))
			case 8:
				msgs = append(msgs, CloseStatement(name))
			case 9:
				msgs = append(msgs, Flush)
			case 10:
				msgs = append(msgs, Parse(name, text()), Bind("", name), Execute("", 0))
			case 11:
				msgs = append(msgs, CloseStatement(name), Parse(name, text()))
			}
		}
		if r.IntN(6) == 0 {
			msgs, ready = append(msgs, Sync, Query([]string{"SELECT 3", "BEGIN", "ROLLBACK", "DEALLOCATE ALL"}[r.IntN(4)])), ready+2
			continue
		}
		msgs, ready = append(msgs, Sync), ready+1
	}
	return msgs, ready
}

// Random pipelines of 12 clients on 3 server connections get the answers that they get from PostgreSQL itself.
// FENCEPOST_PIPELINES is the number of pipelines of each client; without it 100, in a full run as many as fit in 20 seconds.
func TestRandomPipelines(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 3")
	end, most := time.Now().Add(20*time.Second), 100
	if Full {
		most = 1 << 30
	}
	if n, err := strconv.Atoi(os.Getenv("FENCEPOST_PIPELINES")); err == nil {
		end, most = time.Now().Add(time.Hour), n
	}
	seed := uint64(1) // CI gives the same result each time, and the longer runs look for new cases
	if Full || os.Getenv("FENCEPOST_PIPELINES") != "" {
		seed = uint64(time.Now().UnixNano())
	}
	var counts, apart [12]int
	l.Each(12, func(i int) error {
		p := &pair{l: l, r: rand.New(rand.NewPCG(seed, uint64(i))), client: fmt.Sprint("client ", i)}
		defer p.close()
		for ; counts[i] < most && time.Now().Before(end); counts[i]++ {
			known, err := p.pipeline(counts[i]%20 == 19)
			if err != nil {
				return fmt.Errorf("seed %d, pipeline %d: %w", seed, counts[i], err)
			}
			if known {
				apart[i]++
			}
		}
		return nil
	})
	if counts == [12]int{} {
		t.Error("no pipeline was run")
	}
	t.Log(counts, "pipelines,", apart, "ended by the known difference")
}

// pair is a client that does everything twice: at the server itself and through Fencepost.
type pair struct {
	l               *Lab
	r               *rand.Rand
	client          string
	direct, through *Raw
	status          string // the server's last word before the pipeline
	log             []string
}

func (p *pair) close() {
	if p.direct != nil {
		p.direct.Terminate()
		p.through.Terminate()
	}
	p.direct, p.through, p.status, p.log = nil, nil, "", nil
}

// pipeline compares the answers to one pipeline. known: they differ as they may, and the next one begins on new connections.
func (p *pair) pipeline(last bool) (known bool, err error) {
	defer try.Catch(&err)
	if p.direct == nil {
		p.direct = try.Get(p.l.Direct().Login())
		p.through = try.Get(p.l.Transaction().Login())
	}
	msgs, ready := randomPipeline(p.r, p.client)
	if last { // what stays in a transaction would keep its server connection for ever
		msgs, ready = append(msgs, Sync, Query("ROLLBACK")), ready+2
	}
	want := try.Get(p.direct.Exchange(ready, msgs...))
	got, err := p.through.Exchange(ready, msgs...)
	before := p.status
	p.status = want[strings.LastIndex(want, " ")+1:]
	p.log = append(p.log, strings.Join(describe(msgs), " ")+"\n  -> "+want)
	switch {
	case err == nil && got == want:
		return false, nil
	case err == nil && refusedInBlock(got, want, before):
		p.close()
		return true, nil
	}
	return false, fmt.Errorf("got %s, %w; want %s; after\n%s", got, err, want, strings.Join(p.log[max(0, len(p.log)-4):], "\n"))
}

// refusedInBlock reports whether the first difference between two traces is the known one: in a failed block PostgreSQL looks
// at the statement of a Bind or Describe before it refuses it, while one that the server connection has not parsed yet is
// refused (25P02) at once.
func refusedInBlock(got, want, status string) bool {
	g, w := strings.Split(got, " "), strings.Split(want, " ")
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			return g[i] == "E[25P02]" && status == "Z[E]"
		}
		if strings.HasPrefix(w[i], "Z[") {
			status = w[i]
		}
	}
	return false
}

func describe(msgs []pgproto3.FrontendMessage) (out []string) {
	for _, m := range msgs {
		switch m := m.(type) {
		case *pgproto3.Parse:
			out = append(out, fmt.Sprintf("P(%s %q)", m.Name, m.Query))
		case *pgproto3.Bind:
			out = append(out, fmt.Sprintf("B(%s %d)", m.PreparedStatement, len(m.Parameters)))
		case *pgproto3.Describe:
			out = append(out, fmt.Sprintf("D(%c %s)", m.ObjectType, m.Name))
		case *pgproto3.Close:
			out = append(out, fmt.Sprintf("C(%c %s)", m.ObjectType, m.Name))
		case *pgproto3.Query:
			out = append(out, fmt.Sprintf("Q(%s)", m.String))
		case *pgproto3.Sync:
			out = append(out, "S")
		case *pgproto3.Flush:
			out = append(out, "H")
		case *pgproto3.Execute:
			out = append(out, fmt.Sprintf("E(%d)", m.MaxRows))
		}
	}
	return out
}
