package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	process "fencepost/soak/rig/program"
)

// Drivers that take a JVM or a Node to run are for a full run.

// The JDBC driver is pinned: a newer one is for a person to look at.
const (
	jdbcVersion = "42.7.8"
	jdbcDigest  = "2a32a9dcbc42d67a50ad3a0de5efd102c8d2be46720045f2cbd6689f160ab7c7" // SHA-256
)

// mavenCopy is the plugin that fetches an artifact.
const mavenCopy = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy"

// JDBC returns the driver's archive, fetched with Maven when it is not there yet.
var JDBC = sync.OnceValues(func() (string, error) { return Archive("org.postgresql", "postgresql", jdbcVersion, jdbcDigest) })

// Archive returns one that is pinned by its SHA-256, fetched with Maven when it is not there yet.
func Archive(group, name, version, digest string) (string, error) {
	dir, err := Cached(name+"-"+version, func(dir string) error {
		return RunIn(dir, "mvn", "-q", "-B", mavenCopy, "-Dartifact="+group+":"+name+":"+version, "-DoutputDirectory="+dir)
	})
	if err != nil {
		return "", err
	}
	jar := filepath.Join(dir, name+"-"+version+".jar")
	b, err := os.ReadFile(jar)
	if err != nil {
		return "", err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != digest {
		return "", fmt.Errorf("%s is not the archive that was pinned", jar)
	}
	return jar, nil
}

// NodePostgres returns a folder with the script and what it needs, fetched with npm when it is not there yet. The lock
// file pins every package by its digest.
var NodePostgres = sync.OnceValues(func() (string, error) {
	files := []string{"package.json", "package-lock.json", "cancel.js", "logins.js"}
	lay := func(dir string) error {
		for _, name := range files {
			b, err := os.ReadFile(filepath.Join("testdata/drivers/node", name))
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
				return err
			}
		}
		return nil
	}
	dir, err := Cached("node-postgres-8.16.3", func(dir string) error {
		if err := lay(dir); err != nil {
			return err
		}
		return RunIn(dir, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	})
	if err != nil {
		return "", err
	}
	return dir, lay(dir) // the script may be newer than what was kept
})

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
	const psycopg2, asyncpg = "2.9.10", "0.32.0"
	dir, err := Cached("psycopg2-"+psycopg2+"-asyncpg-"+asyncpg, func(dir string) error {
		if err := RunIn(dir, "python3", "-m", "venv", "env"); err != nil {
			return err
		}
		return RunIn(dir, "env/bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "psycopg2-binary=="+psycopg2, "asyncpg=="+asyncpg)
	})
	return filepath.Join(dir, "env/bin/python"), err
})

// psycopgVersion is pinned: a newer one is for a person to look at.
const psycopgVersion = "3.3.9"

// PythonWithPsycopg returns a Python that has psycopg: one with the pinned version, in a virtual environment that is made
// when it is not there yet, or else the operating system's. It fails, and says what to do, where there is neither.
var PythonWithPsycopg = sync.OnceValues(func() (string, error) {
	python, err := virtualEnvironment()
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

// virtualEnvironment is in the user's cache folder, or in FENCEPOST_E2E_CACHE.
func virtualEnvironment() (python string, err error) {
	dir, unlock, err := cacheFolder("psycopg-" + psycopgVersion)
	if err != nil {
		return "", err
	}
	defer unlock()
	python = filepath.Join(dir, "bin", "python")
	if exec.Command(python, "-c", "import psycopg; psycopg.pq.version()").Run() == nil {
		return python, nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"python3", "-m", "venv", dir},
		{python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "psycopg[binary]==" + psycopgVersion},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			os.RemoveAll(dir)
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	return python, nil
}
