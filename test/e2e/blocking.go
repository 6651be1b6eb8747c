package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

// Shared is how many words two lists have in common.
func Shared(a, b string) (n int) {
	for word := range strings.FieldsSeq(a) {
		if strings.Contains(" "+b+" ", " "+word+" ") {
			n++
		}
	}
	return n
}

// Sleepy is a statement that says when it begins and runs for so long. The tag makes it unique.
func Sleepy(tag string, runs time.Duration) string {
	return fmt.Sprintf("DO $$BEGIN RAISE NOTICE '%s'; PERFORM pg_sleep(%f); END$$", tag, runs.Seconds())
}

// Blocked sends a statement that ends when no hold is left on the test's database, and waits until it runs.
func (c *Raw) Blocked(tag string) error {
	if err := c.Send(Query(fmt.Sprintf("DO $$BEGIN RAISE NOTICE '%s'; PERFORM pg_advisory_xact_lock_shared(1); END$$", tag))); err != nil {
		return err
	}
	return c.Expect("N[" + tag + "]")
}

// Hold keeps blocked statements from ending until it is released.
func (l *Lab) Hold() (release func()) {
	l.T.Helper()
	conn := l.Admin()
	_, err := conn.Exec(l.T.Context(), "SELECT pg_advisory_lock(1)")
	Must(l.T, err)
	release = sync.OnceFunc(func() { conn.Close(context.WithoutCancel(l.T.Context())) }) //nolint:errcheck // the server sees its end
	l.T.Cleanup(release)
	return release
}

// Begun sends a sleepy statement and waits until it runs.
func (c *Raw) Begun(tag string, runs time.Duration) error {
	if err := c.Send(Query(Sleepy(tag, runs))); err != nil {
		return err
	}
	return c.Expect("N[" + tag + "]")
}

// WaitsAtCommit makes each commit of a row of said wait for Lab.Hold, and finish even if it is cancelled meanwhile.
var WaitsAtCommit = []string{
	`CREATE FUNCTION waits() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
		LOOP BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; EXCEPTION WHEN query_canceled THEN END; END LOOP; END$$`,
	"CREATE CONSTRAINT TRIGGER waits AFTER INSERT ON said INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION waits()",
}

// Administrator is the answer of a session that an administrator has ended.
const Administrator = "E[57P01] EOF"

// Terminate ends all backends and returns when they are gone: one that has its signal and not yet acted on it may be given
// a query, which nobody can help.
func (l *Lab) Terminate() {
	l.T.Helper()
	pids := l.Value(fmt.Sprintf(`SELECT coalesce(string_agg(pid::text, ','), '0') FROM
		(SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '%s' AND usename <> 'postgres') t`, l.DB))
	l.Eventually(0, "pid IN ("+pids+")")
}
