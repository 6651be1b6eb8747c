package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/fetch"
	process "fencepost/soak/rig/program"
)

// Difference shows the first line that differs, with what is around it.
func Difference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	i := 0
	for i < len(w) && i < len(g) && w[i] == g[i] {
		i++
	}
	part := func(lines []string) string {
		return Short(strings.Join(lines[max(0, min(i-5, len(lines))):min(i+10, len(lines))], "\n"))
	}
	return fmt.Sprintf("line %d\n--- direct\n%s\n--- through Fencepost\n%s", i+1, part(w), part(g))
}

// Environ is our environment with libpq's variables for the place.
func (p Place) Environ() []string {
	return append(process.Environ("PG", "LC_", "LANG"), "LC_ALL=C.UTF-8", "PGHOST="+p.Host(), fmt.Sprintf("PGPORT=%d", p.Port()), "PGDATABASE="+p.Database,
		"PGUSER="+AppUser, "PGPASSWORD="+AppPassword, "PGSSLMODE="+p.sslmode(), "PGGSSENCMODE=disable", "PGCLIENTENCODING=UTF8",
		"PYTHONPATH=testdata/drivers/site")
}

// Command runs a client program and returns what it prints, and whether it succeeded. The environment is ours and
// libpq's variables for the place.
func (p Place) Command(t *testing.T, env []string, name string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(p.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Fatalf("%s at %s hangs; so far:\n%s", name, p.Name, Short(string(out)))
	}
	return string(out), err
}

// Config is that of AppUser, with statements that need nothing from one round to the next.
func (p Place) Config() (*pgx.ConnConfig, error) {
	cfg, err := pgx.ParseConfig(fmt.Sprintf("host=%s port=%d dbname=%s user=%s sslmode=%s", p.Host(), p.Port(), p.Database, AppUser, p.sslmode()))
	if err != nil {
		return nil, err
	}
	cfg.Password, cfg.DefaultQueryExecMode = AppPassword, pgx.QueryExecModeExec
	return cfg, nil
}

// Pgx connects with the pgx driver.
func (p Place) Pgx(ctx context.Context) (*pgx.Conn, error) {
	cfg, err := p.Config()
	if err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, cfg)
}

// PythonWithAsyncpg returns a Python that has psycopg2 and asyncpg, in a virtual environment that is made when it is not there yet.
var PythonWithAsyncpg = sync.OnceValues(func() (string, error) {
	return fetch.Python(fetch.Psycopg2, "asyncpg==0.32.0")
})

// PythonWithPsycopg returns a Python that has psycopg: one with the pinned version, in a virtual environment that is made
// when it is not there yet, or else the operating system's. It fails, and says what to do, where there is neither.
var PythonWithPsycopg = sync.OnceValues(func() (string, error) {
	python, err := fetch.Python(fetch.Psycopg)
	if err == nil {
		return python, nil
	}
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(python, "-c", "import psycopg; psycopg.pq.version()").Run() == nil {
			return python, nil
		}
	}
	return "", fmt.Errorf("no Python with psycopg 3 (Debian: apt-get install python3-psycopg), and %w", err)
})
