package reads

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// Without its statement cache, asyncpg describes a statement, parses it again, and decodes the rows by that first description.
func TestRowsFitTheDescriptionBeforeASecondParse(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	c := g.warm(t, g.Transaction(), "options", mayLag)
	g.replays(t, g.Nodes[1], false)
	g.SQL("ALTER TABLE counter ALTER n TYPE float4")
	describe := func(t *testing.T, sql string) {
		t.Helper()
		c.Says(t, "1 t T", Parse("", sql), DescribeStatement(""), Flush)
	}
	answer := "2 " + g.row(atPrimary) + " C[SELECT 1] Z[I]"

	t.Run("with the Bind", func(t *testing.T) {
		describe(t, readCounter)
		c.Says(t, "1 "+answer, Script(Run(readCounter), Sync)...)
	})
	t.Run("before the Bind", func(t *testing.T) {
		describe(t, readCounter)
		c.Says(t, "1", Parse("", readCounter), Flush)
		c.Says(t, answer, Script(RunNamed(""), Sync)...)
	})
	t.Run("described by a standby", func(t *testing.T) {
		Must(t, g.Node.Kill())
		Await(t, "no primary is elected", func() bool { return g.Shard()["elected"] == "NULL" })
		describe(t, readCounter)
		c.Says(t, "1 2 "+g.row(atStandby)+" C[SELECT 1] Z[I]", Script(Run(readCounter), Sync)...)

		const needsPrimary = "SELECT n, pg_is_in_recovery() FROM counter"
		describe(t, needsPrimary)
		Must(t, c.Send(Script(Run(needsPrimary), Sync)...))
		g.Waiting(1)
		Must(t, g.Node.Start(t.Context()))
		Must(t, c.Expect("1 E[0A000] Z[I]"))
	})
}

// The primary describes a float4, while the standby still has an int of the same size.
func TestRowsFitADescriptionOfAnEarlierTransaction(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1, Lines: []string{"prepare_unnamed = true"}})
	g.warm(t, g.Transaction(), "options", mayLag)
	g.replays(t, g.Nodes[1], false)
	g.SQL("ALTER TABLE counter ALTER n TYPE float4")
	for kind, name := range map[string]string{"unnamed": "", "named": "s"} {
		describe := func(t *testing.T, sql string) *Raw {
			t.Helper()
			c := MustLogin(t, g.Transaction(), "options", mayLag)
			c.Says(t, "1 t T Z[I]", Parse(name, sql), DescribeStatement(name), Sync)
			return c
		}
		t.Run(kind+"/parsed once", func(t *testing.T) {
			refusedByStandby(t, describe(t, readCounter), Script(RunNamed(name), Sync))
		})
		t.Run(kind+"/parsed again", func(t *testing.T) {
			c := describe(t, readCounter)
			c.Says(t, "1 t T Z[I]", Parse("", "SELECT 1"), DescribeStatement(""), Sync)
			again := Script(Parse(name, readCounter), RunNamed(name), Sync)
			if name != "" {
				again = Script(CloseStatement(name), again)
			}
			for range 3 { // prepare_unnamed applies to a text that is repeated.
				refusedByStandby(t, c, again)
			}
			g.inBlock(t, c)
			refusedByStandby(t, c, again)
		})
		t.Run(kind+"/portal described", func(t *testing.T) {
			g.diverted(t, describe(t, readCounter), "3 1 2 T %s C[SELECT 1] Z[I]",
				CloseStatement(name), Parse(name, readCounter), Bind("", name), DescribePortal(""), Execute("", 0), Sync)
		})
		t.Run(kind+"/parameter", func(t *testing.T) {
			const sql = "SELECT public.server(), 0 FROM counter WHERE n + $1 = 1"
			floatOne := &pgproto3.Bind{PreparedStatement: name, ParameterFormatCodes: []int16{1}, Parameters: [][]byte{{0x3f, 0x80, 0, 0}}}
			g.diverted(t, describe(t, sql), "3 1 2 %s C[SELECT 1] Z[I]", CloseStatement(name), Parse(name, sql), floatOne, Execute("", 0), Sync)
		})
	}
}

func TestRowsFitAForgottenDescription(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	c := g.warm(t, g.Transaction(), "options", mayLag)
	g.replays(t, g.Nodes[1], false)
	g.SQL("ALTER TABLE counter ALTER n TYPE float4")
	c.Says(t, "1 t T Z[I]", Parse("", readCounter), DescribeStatement(""), Sync)
	var latest string
	for i := range 600 {
		latest = fmt.Sprintf("SELECT public.server(), 0 AS n%d", i)
		c.Says(t, "1 t T Z[I]", Parse("", latest), DescribeStatement(""), Sync)
	}
	again := Script(Run(readCounter), Sync)
	c.Says(t, "1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[I]", again...)
	Same(t, "reads without a description", g.stayed("undescribed"), 1)
	c.Does(t, "BEGIN READ ONLY")
	c.Says(t, "1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[T]", again...)
	c.Does(t, "COMMIT")
	g.inBlock(t, c)
	c.Says(t, "1 E[0A000] Z[E]", again...)
	c.Does(t, "ROLLBACK")

	g.diverted(t, c, "1 2 %s C[SELECT 1] Z[I]", Script(Run(latest), Sync)...)
	g.diverted(t, c, "1 2 T %s C[SELECT 1] Z[I]", Parse("", readCounter), Bind("", ""), DescribePortal(""), Execute("", 0), Sync)
}

// refusedByStandby repeats a request while the primary answers it. It must then fail with 0A000.
func refusedByStandby(t *testing.T, c *Raw, request []pgproto3.FrontendMessage) {
	t.Helper()
	Await(t, "a standby gets the read", func() bool {
		got, err := c.Exchange(1, request...)
		Must(t, err)
		if strings.Contains(got, atPrimary) {
			return false
		}
		Mentions(t, "the standby's answer", got, "E[0A000]")
		return true
	})
}

func TestDriverDecodesRowsOfALaggingStandby(t *testing.T) {
	if !Full {
		t.Skip("needs asyncpg: make test-drivers")
	}
	t.Parallel()
	python, err := PythonWithAsyncpg()
	Must(t, err)
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE TYPE mood AS ENUM ('fine')", "CREATE TABLE moods AS SELECT 7 AS n, ARRAY['fine'::mood] AS felt", "GRANT SELECT ON moods TO PUBLIC")
	})
	g.warm(t, g.Transaction(), "options", mayLag)
	g.replays(t, g.Nodes[1], false)
	g.SQL("ALTER TABLE moods ALTER n TYPE float4")
	got, err := g.Transaction().Command(t, nil, python, "testdata/drivers/reads/asyncpg_descriptions.py")
	Must(t, err, Short(got))
	Same(t, "the values", got, strings.Repeat("7.0\n", 3))
}
