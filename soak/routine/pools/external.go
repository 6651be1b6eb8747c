package pools

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// This file runs the applications in other languages, a process for each pool. Each reads lines of the form "ACTION CLIENT N",
// serves them concurrently, and prints one of these lines for each:
//
//	N ok
//	N failed [SQLSTATE] MESSAGE
//
// The brackets are empty if the error has no SQLSTATE.
var answerLine = regexp.MustCompile(`^(\d+) (?:ok|failed \[(\w*)\] (.+))$`)

//go:embed apps
var sources embed.FS

// leastHikariLifetime is the shortest maxLifetime that HikariCP accepts.
const leastHikariLifetime = 30 * time.Second

// Fetch downloads the libraries of all kinds, for a caller that will open them without a network.
func Fetch() (err error) {
	defer try.Catch(&err)
	try.Get(fetch.HikariCP())
	try.Get(fetchPython())
	try.Get(fetch.NodePostgres())
	try.Get(fetch.NSSWrapper())
	return nil
}

func fetchPython() (string, error) {
	return fetch.Python(fetch.Psycopg, "psycopg-pool==3.3.4", fetch.Psycopg2, "SQLAlchemy==2.1.11")
}

func openHikariCP(c Config) (Pool, error) {
	classPath, err := fetch.HikariCP()
	if err != nil {
		return nil, err
	}
	java := []string{"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", classPath}
	switch {
	case c.Configured && c.Lifetime >= leastHikariLifetime:
		java = append(java, fmt.Sprint("-DmaxLifetime=", c.Lifetime.Milliseconds()))
	case c.Configured: // It checks each checkout instead.
		java = append(java, "-Dcom.zaxxer.hikari.aliveBypassWindowMs=0")
	}
	return startExternal(c, java, "App.java", "JDBC_URL="+c.jdbcURL())
}

func openPython(library string, env ...string) func(Config) (Pool, error) {
	return func(c Config) (Pool, error) {
		python, err := fetchPython()
		if err != nil {
			return nil, err
		}
		return startExternal(c, []string{python}, "with_"+library+".py", env...)
	}
}

func openNodePostgres(c Config) (Pool, error) {
	modules, err := fetch.NodePostgres()
	if err != nil {
		return nil, err
	}
	return startExternal(c, []string{"node"}, "app.js", "NODE_PATH="+modules, fmt.Sprint("LIFETIME_SECONDS=", c.Lifetime.Seconds()))
}

type external struct {
	process  *program.Process
	requests *os.File
	waiting  sync.Map // from Request.N to chan error
}

func startExternal(c Config, interpreter []string, source string, env ...string) (_ Pool, err error) {
	defer try.Catch(&err)
	dir := try.Get(os.MkdirTemp(c.Dir, "application-"))
	try.To(os.CopyFS(dir, sources))
	input, requests, err := os.Pipe()
	try.To(err)
	defer input.Close()
	env = append(env, fmt.Sprint("CONFIGURED=", c.Configured), fmt.Sprint("WORK_MS=", c.WorkTime.Milliseconds()), "SLOW_SQL="+c.SlowSQL)
	e := &external{requests: requests}
	e.process, err = program.Start(program.Command{
		Name:    c.Application,
		Argv:    append(interpreter, filepath.Join(dir, "apps", source)),
		Env:     slices.Concat(program.Environ("PG"), c.environment(), env),
		In:      input,
		Line:    e.deliver,
		Session: true,
	})
	if err != nil {
		requests.Close()
		return nil, err
	}
	return e, nil
}

// deliver passes an answer to its request. Any other line is from the library's own log.
func (e *external) deliver(line string) {
	fields := answerLine.FindStringSubmatch(line)
	if fields == nil {
		return
	}
	n, _ := strconv.Atoi(fields[1])
	sqlstate, message := fields[2], fields[3]
	var answer error
	switch {
	case sqlstate != "":
		answer = &pgconn.PgError{Severity: "driver", Code: sqlstate, Message: message}
	case message != "":
		answer = errors.New(message)
	}
	if request, ok := e.waiting.LoadAndDelete(n); ok {
		request.(chan error) <- answer
	}
}

func (e *external) Serve(ctx context.Context, r Request) error {
	answered := make(chan error, 1)
	e.waiting.Store(r.N, answered)
	defer e.waiting.Delete(r.N)
	if _, err := fmt.Fprintln(e.requests, r.Action, r.Client, r.N); err != nil {
		return e.process.Failed(err)
	}
	select {
	case err := <-answered:
		return err
	case <-e.process.Done():
		return e.process.Alive()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e *external) Close() {
	e.requests.Close()
	_ = e.process.Kill() // The kernel ends it with this process anyway.
}
