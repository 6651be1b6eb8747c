package sessions

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// keptKinds are what a client of TestStateAtRandom has, by kind; the order is that of keptQuery.
var keptKinds = []string{"work_mem", "lock_timeout", "app.x", "lock", "table", "statement", "cursor", "role", "others"}

var nothingKept = map[string]string{"work_mem": "4MB", "lock_timeout": "0", "app.x": "", "lock": "0", "table": "0", "statement": "0", "cursor": "0",
	"role": "none", "others": "0"}

const keptQuery = `SELECT concat_ws('|', current_setting('work_mem'), current_setting('lock_timeout'), coalesce(current_setting('app.x', true), ''),
	(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()),
	(SELECT count(*) FROM pg_class WHERE relkind = 'r' AND relnamespace = pg_my_temp_schema()),
	(SELECT count(*) FROM pg_prepared_statements WHERE from_sql), (SELECT count(*) FROM pg_cursors WHERE is_holdable), current_setting('role'),
	(SELECT count(*) FROM pg_settings WHERE source = 'session' AND name NOT IN ('work_mem', 'lock_timeout') AND setting <> reset_val) +
	(SELECT count(*) FROM pg_listening_channels() AS c WHERE c LIKE 'of%' AND c <> 'of' || CLIENT))`

// things are what pins a client: how it comes and goes.
var things = map[string][2]string{
	"lock": {"SELECT pg_advisory_lock_shared(1)", "SELECT pg_advisory_unlock_shared(1)"}, "table": {"CREATE TEMP TABLE mine (a int)", "DROP TABLE mine"},
	"statement": {"PREPARE mine AS SELECT 1", "DEALLOCATE mine"}, "cursor": {"BEGIN; DECLARE mine CURSOR WITH HOLD FOR SELECT 1; COMMIT", "CLOSE mine"},
}

type stateClient struct {
	*Raw
	has   map[string]string
	began map[string]string // what it had after its login
}

// begin logs in, half of the times with settings of its own.
func (c *stateClient) begin(t *testing.T, r *rand.Rand, at Place) {
	var packet []string
	c.began = maps.Clone(nothingKept)
	for _, setting := range keptKinds[:3] {
		if r.IntN(6) == 0 {
			c.began[setting] = map[string]string{"work_mem": "9MB", "lock_timeout": "9s", "app.x": "it's 9"}[setting]
			packet = append(packet, setting, c.began[setting])
		}
	}
	c.Raw, c.has = MustLogin(t, at, packet...), maps.Clone(c.began)
}

func (c *stateClient) pinned() bool {
	for _, kind := range keptKinds[3:7] {
		if c.has[kind] != "0" {
			return true
		}
	}
	return false
}

// step does something at random that changes the session or, in a block that is rolled back, does not.
func (c *stateClient) step(t *testing.T, r *rand.Rand, mayPin bool) {
	t.Helper()
	query := func(sql string) {
		t.Helper()
		_, err := c.Query(sql)
		Must(t, err)
	}
	setting, value := keptKinds[r.IntN(3)], []string{"5MB", "6MB", "7MB"}[r.IntN(3)]
	if setting == "lock_timeout" {
		value = value[:1] + "s"
	}
	switch n := r.IntN(18); {
	case n < 3:
		query("SET " + setting + " = '" + value + "'")
		c.has[setting] = value
	case n == 3:
		query("SELECT set_config('" + setting + "', '" + value + "', false)")
		c.has[setting] = value
	case n == 4:
		query("BEGIN; SET " + setting + " = '" + value + "'; ROLLBACK")
	case n == 5:
		query([]string{"RESET " + setting, "SET " + setting + " TO DEFAULT", "RESET " + setting + "; SELECT 1"}[r.IntN(3)])
		c.has[setting] = c.began[setting]
	case n == 6:
		query([]string{"RESET ALL", "BEGIN; RESET ALL; COMMIT", "SELECT 1; RESET ALL"}[r.IntN(3)])
		for _, kind := range keptKinds[:3] {
			c.has[kind] = c.began[kind]
		}
	case n == 7:
		query("DISCARD ALL")
		c.has = maps.Clone(c.began)
	case n == 8:
		query("BEGIN")
		query("SET " + setting + " = '" + value + "'")
		query("RESET ALL")
		query("ROLLBACK")
	case n == 9:
		_, err := c.Exchange(1, Script(Run("RESET "+setting), Sync)...)
		Must(t, err)
		c.has[setting] = c.began[setting]
	case n == 10:
		query(fmt.Sprint("LISTEN of", c.PID)) // keeps no connection
	case n == 11 && c.has["table"] == "0": // only its owner drops it
		c.has["role"] = []string{"none", "pg_read_all_settings"}[r.IntN(2)]
		query("SET ROLE " + c.has["role"])
	case n == 12:
		c.Says(t, "1 2 D["+value+"] C[SELECT 1] Z[I]", Script(Run("SELECT set_config($1, $2, false)", setting, value), Sync)...)
		c.has[setting] = value
	case n == 13:
		query("DO $$BEGIN SET " + setting + " = '" + value + "'; END$$")
		c.has[setting] = value
	case n == 14:
		query("BEGIN; SET LOCAL enable_sort = off; SET " + setting + " = '" + value + "'; SAVEPOINT s; RESET ALL; ROLLBACK TO s; COMMIT")
		c.has[setting] = value
	case mayPin || c.pinned():
		kind := keptKinds[3+r.IntN(4)]
		if c.has[kind] == "0" {
			query(things[kind][0])
			c.has[kind] = "1"
		} else {
			query(things[kind][1])
			c.has[kind] = "0"
		}
	}
}

// Clients change their sessions at random and vanish at random; what each finds is what it has set itself, and nothing else.
// FENCEPOST_COMPARISONS is how often it looks, with another seed each time; without it 800 times, or 100 000 in a full run.
func TestStateAtRandom(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 4")
	l.SQL("GRANT pg_read_all_settings TO " + AnyUser)
	comparisons, seed := 800, uint64(1)
	if Full {
		comparisons = 100_000
	}
	if n, err := strconv.Atoi(os.Getenv("FENCEPOST_COMPARISONS")); err == nil {
		comparisons, seed = n, uint64(time.Now().UnixNano())
	}
	r := rand.New(rand.NewPCG(seed, 2))
	clients := make([]*stateClient, min(200, max(10, comparisons/100)))
	for n := range comparisons {
		i := r.IntN(len(clients))
		if r.IntN(2) == 0 {
			i %= 10 // a few are busy, so that pins come and go
		}
		if c := clients[i]; c != nil && r.IntN(20) == 0 {
			if r.IntN(2) == 0 { // in the middle of a change
				Must(t, c.Send(Query("SET enable_sort = off; SET app.x = gone; "+things[keptKinds[3+r.IntN(4)]][0])))
			}
			c.Socket.Close()
			clients[i] = nil
		}
		if clients[i] == nil {
			clients[i] = new(stateClient)
			clients[i].begin(t, r, l.Transaction())
		}
		pins := 0
		for _, c := range clients {
			if c != nil && c.pinned() {
				pins++
			}
		}
		c := clients[i]
		c.step(t, r, pins < 2 || pins < 3 && i < 10)
		want := ""
		for _, kind := range keptKinds {
			want += "|" + c.has[kind]
		}
		got, err := c.Query(strings.Replace(keptQuery, "CLIENT", fmt.Sprint(c.PID), 1))
		Check(t, "what a client has", got, err, want[1:])
		if t.Failed() {
			t.Logf("seed %d, comparison %d", seed, n)
			return
		}
	}
}
