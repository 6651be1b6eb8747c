package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// Django's test runner makes a database, copies it for each process, and drops them all.
func TestDriverDjango(t *testing.T) {
	if !full {
		t.Skip("needs Django: make test-drivers")
	}
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		l := newOpenLab(t, "18", mode)
		env := []string{"PGUSER=" + pgcluster.Superuser, "PYTHONPATH=testdata/drivers/django", "PYTHONDONTWRITEBYTECODE=1"}
		for _, processes := range []string{"1", "2"} {
			out, err := l.mode(l.db).command(t, env, "/usr/bin/python3", "-m", "django", "test", "shop", "--settings=shop.settings", "--noinput", "--parallel", processes)
			if err != nil || !strings.Contains(out, "Ran 2 tests") {
				t.Errorf("%s mode, %s processes: %v\n%s", mode, processes, err, short(out))
			}
			same(t, "databases left", l.value("SELECT count(*)::text FROM pg_database WHERE datname ~ '^test_"+l.db+"(_|$)'"), "0")
		}
	}
}

// PDO's lastInsertId(), with 40 clients on 4 connections.
func TestDriverPDO(t *testing.T) {
	if !full {
		t.Skip("needs PHP: make test-drivers")
	}
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 4")
	l.each(40, func(who int) error {
		if out, err := l.transaction().command(t, nil, "php", "testdata/drivers/last_insert_id.php", strconv.Itoa(who)); err != nil || out != "ok\n" {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	same(t, "rows", l.value("SELECT count(*)::text FROM a"), "800")
}
