package drivers

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	. "fencepost/test/e2e"
)

const connectsToEither = `
import asyncio, asyncpg, psycopg2
psycopg2.connect("").cursor().execute("SELECT 1")
async def main():
    await (await asyncpg.connect()).close()
asyncio.run(main())`

func TestDriversPassADrainingProcess(t *testing.T) {
	t.Parallel()
	python, err := PythonWithAsyncpg()
	Must(t, err)
	draining, next := NewLab(t, "18"), NewLab(t, "18")
	at := draining.Transaction()
	holder := MustLogin(t, at)
	defer holder.Terminate()
	holder.Does(t, "BEGIN")
	Must(t, draining.Pooler.Signal(syscall.SIGTERM))
	Await(t, "logins are refused", func() bool { return at.With(func(*Raw) error { return nil }) != nil })

	out, _ := at.Command(t, nil, "pg_isready", "--timeout=45")
	Mentions(t, "pg_isready", out, "rejecting connections")
	both := []string{"PGHOST=127.0.0.1,127.0.0.1", fmt.Sprintf("PGPORT=%d,%d", at.Port(), next.Transaction().Port())}
	out, err = at.Command(t, both, "psql", "-Xc", "SELECT 1")
	Should(t, err, out)
	out, err = at.Command(t, both, python, "-c", connectsToEither)
	Should(t, err, out)
}

// Sixteen clients are inside a transaction when the drain begins. Each commits, and goes on at once.
const busyAtADrain = `
import os, select, signal, sys, psycopg
idle = psycopg.connect("")
busy = [psycopg.connect("") for _ in range(16)]
for c in busy:
    c.cursor().execute("SELECT 2")
os.kill(int(sys.argv[1]), signal.SIGTERM)
select.select([idle], [], [])
for c in busy:
    c.commit()
    try:
        c.cursor().execute("SELECT 2")
    except psycopg.Error as e:
        print(e.diag.sqlstate or repr(e))`

func TestBusyDriversGetTheCodeOfADrain(t *testing.T) {
	t.Parallel()
	python, err := PythonWithPsycopg()
	Must(t, err)
	l := NewLab(t, "18", "default_pool_size = 16", "event_loops = 1")
	out, err := l.Transaction().Command(t, nil, python, "-c", busyAtADrain, fmt.Sprint(l.Pooler.Process().PID()))
	Must(t, err, out)
	Same(t, "the errors", out, strings.Repeat("57P01\n", 16))
}
