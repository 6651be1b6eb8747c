package sessions

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// loginToCrowdedPool returns a client in session mode whose server connection has not logged in with its startup settings, because the pool
// has seen too many different ones.
func loginToCrowdedPool(t *testing.T, l *Lab) (c *Raw) {
	const tenants = 30
	for tenant := range tenants {
		if c != nil {
			c.Terminate()
		}
		c = MustLogin(t, l.Session(), "search_path", fmt.Sprintf("tenant%d,public", tenant))
		c.Does(t, "SELECT 1")
	}
	c.Asks(t, "SELECT source <> 'client' FROM pg_settings WHERE name = 'search_path'", "t")
	return c
}

func TestSessionInACrowdedPoolGetsNotificationsLikeADirectOne(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4")
	l.SQL("CREATE FUNCTION listens() RETURNS void LANGUAGE plpgsql AS 'BEGIN LISTEN by_code; END'")
	c := loginToCrowdedPool(t, l)
	c.Does(t, "LISTEN by_text", "SELECT listens()")
	// SET makes Fencepost query the session while notifications arrive.
	for i, sql := range []string{"NOTIFY by_text", "NOTIFY by_code", "SET work_mem = '5MB'; NOTIFY by_text", "NOTIFY by_code"} {
		got, err := c.Exchange(1, Query(sql+", 'n"+strconv.Itoa(i)+"'"))
		Must(t, err)
		if strings.Count(got, "A[") != 1 {
			t.Errorf("%s: got %s, want one notification before ReadyForQuery", sql, got)
		}
	}

	const sent = 200
	sender := MustLogin(t, l.Direct())
	Must(t, sender.Send(Query(fmt.Sprintf(
		"DO $$BEGIN FOR i IN 1..%d LOOP PERFORM pg_notify('by_text', i::text), pg_sleep(0.001); COMMIT; END LOOP; END$$", sent))))
	received := 0
	for i, deadline := 0, Deadline(); received < sent && time.Now().Before(deadline); i++ {
		got, err := c.Exchange(1, Query("SELECT set_config('app.turn', '"+strconv.Itoa(i)+"', false)"))
		Must(t, err)
		received += strings.Count(got, "A[")
	}
	Same(t, "notifications of another session", received, sent)
	c.Asks(t, "SELECT count(*) FROM pg_listening_channels()", "2")
	c.Terminate()
	MustLogin(t, l.Session()).Asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
}

func TestSessionInACrowdedPoolEndsWithItsServerConnection(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4")
	c := loginToCrowdedPool(t, l)
	c.Does(t, "SELECT pg_backend_pid()")
	l.Terminate()
	if pid, err := c.Query("SELECT pg_backend_pid()"); err == nil {
		t.Errorf("the session has moved to process %s", pid)
	}
}
