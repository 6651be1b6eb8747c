package drivers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A script is a database and then its steps, with semicolons between them. A driver runs BEGIN, COMMIT and ROLLBACK in its own way.
// The result of a script is the SQLSTATEs of the steps that have failed.
type scriptRunner struct {
	name string
	run  func(at Place, scripts []string) (results []string, err error)
}

func scriptRunners(t *testing.T) []scriptRunner {
	if !Full {
		t.Skip("needs Java, Maven and Node: make test-drivers")
	}
	jar, err := fetch.JDBC()
	Must(t, err)
	modules, err := fetch.NodePostgres()
	Must(t, err)
	withPsycopg, err := PythonWithPsycopg()
	Must(t, err)
	withPsycopg2, err := PythonWithAsyncpg()
	Must(t, err)

	program := func(name string, args ...string) func(Place, []string) ([]string, error) {
		return func(at Place, scripts []string) ([]string, error) {
			out, err := at.Command(t, []string{"NODE_PATH=" + modules}, name, slices.Concat(args, scripts)...)
			results := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
			if err != nil || len(results) != len(scripts) {
				return nil, errors.Join(err, errors.New(out))
			}
			return results, nil
		}
	}
	const folder = "testdata/drivers/losses/"
	java := func(options string) func(Place, []string) ([]string, error) {
		return program("java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Doptions="+options, "-cp", jar, folder+"Losses.java")
	}
	return []scriptRunner{
		{"pgjdbc", java("autosave=never")},
		// The scripts begin with a statement that gets a name and is then evicted, so that a Close precedes the BEGIN.
		{"pgjdbc with a small cache", java("prepareThreshold=2&preparedStatementCacheQueries=1")},
		{"pgjdbc with autosave", java("autosave=always")},
		{"psycopg 3", program(withPsycopg, folder+"losses.py", "psycopg")},
		{"psycopg 2", program(withPsycopg2, folder+"losses.py", "psycopg2")},
		{"node-postgres", program("node", folder+"losses.js")},
		{"pgx", func(at Place, scripts []string) ([]string, error) { return runWithPgx(t, at, scripts) }},
	}
}

func runWithPgx(t *testing.T, at Place, scripts []string) ([]string, error) {
	results := make([]string, len(scripts))
	return results, Together(len(scripts), func(i int) error {
		parts := strings.Split(scripts[i], ";")
		conn, err := Place{Addr: at.Addr, Database: parts[0]}.Pgx(t.Context())
		if err != nil {
			return err
		}
		defer pgcluster.HangUp(conn)
		for _, step := range parts[1:] {
			_, err := conn.Exec(t.Context(), step)
			if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
				results[i] = strings.TrimSpace(results[i] + " " + refusal.Code)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// losses are the rows of "What clients see" in docs/failover.md, and of docs/resolve-commits.md. Each waits for a lock in one step.
var losses = []struct{ name, steps, plain, resolved string }{
	{"an autocommit read", "SELECT mark FROM locked", "", ""},
	{"an autocommit write", "INSERT INTO locked VALUES ('@')", "08007", ""},
	{"the first statement", "BEGIN;INSERT INTO locked VALUES ('@');ROLLBACK", "57P01", "57P01"},
	{"the second statement", "BEGIN;SELECT 2;INSERT INTO locked VALUES ('@');ROLLBACK", "57P01", "57P01"},
	{"COMMIT", "BEGIN;INSERT INTO children VALUES ('@', 1);COMMIT", "08007", "40001"},
}

// The server crashes while every driver is in each of these steps. All sessions must go on.
func TestDriversLoseTheirServer(t *testing.T) {
	runners := scriptRunners(t)
	t.Parallel()
	g := NewGroup(t, Front{
		Version:  "18",
		Conf:     map[string]string{"max_connections": "200"},
		Lines:    []string{"default_pool_size = 40", `failover_max_reconnect = "2m"`, CatalogStaysKnown},
		Sections: "[databases.resolved]\nshard = 'main'\ndbname = 'e2e'\nresolve_commits = true",
	})
	g.SQL("SET ROLE "+AppUser, "CREATE TABLE locked (mark text)", "CREATE TABLE parents (n int PRIMARY KEY)", "INSERT INTO parents VALUES (1)",
		"CREATE TABLE children (mark text, n int REFERENCES parents INITIALLY DEFERRED)", "RESET ROLE")
	g.KnowsCatalog(MustLogin(t, g.Transaction()))
	locker := g.Admin()
	defer pgcluster.HangUp(locker)
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK locked; SELECT FROM parents FOR UPDATE")
	Must(t, err)

	databases := []string{"transaction", "resolved"}
	results := make([][]string, len(runners))
	ended := make(chan error)
	go func() { // It ends with the drivers.
		ended <- Together(len(runners), func(i int) (err error) {
			var scripts []string
			for _, database := range databases {
				for _, loss := range losses {
					mark := runners[i].name + ", " + database + ", " + loss.name
					scripts = append(scripts, database+";SELECT 3;SELECT 3;SELECT 4;"+strings.ReplaceAll(loss.steps, "@", mark)+";SELECT 1")
				}
			}
			results[i], err = runners[i].run(g.Transaction(), scripts)
			return err
		})
	}()
	g.Eventually(len(runners)*len(databases)*len(losses), "wait_event_type = 'Lock'")
	Must(t, g.Node.Kill())
	Must(t, g.Node.Start(t.Context()))
	Must(t, <-ended)

	for i, runner := range runners {
		for j, loss := range losses {
			Same(t, runner.name+", "+loss.name, results[i][j], loss.plain)
			Same(t, runner.name+" with resolve_commits, "+loss.name, results[i][len(losses)+j], loss.resolved)
		}
	}
	const written = `SELECT concat_ws(' ', count(*), count(DISTINCT mark) FILTER (WHERE mark LIKE '%resolved, an autocommit write'))
		FROM (SELECT mark FROM locked UNION ALL SELECT mark FROM children) marks`
	Same(t, "all rows, and those of the writes that have succeeded", g.Value(written), fmt.Sprint(len(runners), len(runners)))
}

// A server that hangs does not even answer a BEGIN that the driver has sent in front of the statement.
func TestDriversLoseASilentServer(t *testing.T) {
	runners := scriptRunners(t)
	t.Parallel()
	l, snare := SnaredLab(t, "18")
	for _, runner := range runners {
		snare.Set("'here'")
		results, err := runner.run(l.Transaction(), []string{"transaction;SELECT 3;SELECT 3;SELECT 4;BEGIN;SELECT 'here';ROLLBACK;SELECT 1"})
		Must(t, err, runner.name)
		Same(t, runner.name, results[0], "57P01")
	}
}
