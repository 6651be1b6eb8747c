package drivers

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// Django's test runner makes a database, copies it for each process, and drops them all.
func TestDriverDjango(t *testing.T) {
	if !Full {
		t.Skip("needs Django: make test-drivers")
	}
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		l := NewOpenLab(t, "18", mode)
		env := []string{"PGUSER=" + pgcluster.Superuser, "PYTHONPATH=testdata/drivers/django", "PYTHONDONTWRITEBYTECODE=1"}
		for _, processes := range []string{"1", "2"} {
			out, err := l.Mode(l.DB).Command(t, env, "/usr/bin/python3", "-m", "django", "test", "shop", "--settings=shop.settings", "--noinput", "--parallel", processes)
			if err != nil || !strings.Contains(out, "Ran 2 tests") {
				t.Errorf("%s mode, %s processes: %v\n%s", mode, processes, err, Short(out))
			}
			Same(t, "databases left", l.Value("SELECT count(*)::text FROM pg_database WHERE datname ~ '^test_"+l.DB+"(_|$)'"), "0")
		}
	}
}

// PDO's lastInsertId(), with 40 clients on 4 connections.
func TestDriverPDO(t *testing.T) {
	if !Full {
		t.Skip("needs PHP: make test-drivers")
	}
	t.Parallel()
	// Forty processes that start together can stall one of them for longer than the default wait.
	l := NewNumbersLab(t, 1, "default_pool_size = 4", `lastval_wait = "10s"`)
	l.Each(40, func(who int) error {
		if out, err := l.Transaction().Command(t, nil, "php", "testdata/drivers/last_insert_id.php", strconv.Itoa(who)); err != nil || out != "ok\n" {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	Same(t, "rows", l.Value("SELECT count(*)::text FROM a"), "800")
}
