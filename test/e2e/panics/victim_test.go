package panics

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
	"fencepost/test/e2e/panics/trap"
)

const poolSize = 4

// victim is the member of a fleet of two that runs the instrumented program. Besides the shard main, it has the database "other" on a
// shard without roles, and "fresh", which reads on the standby.
type victim struct {
	*fleet.Member
	t     *testing.T
	fleet *fleet.Lab
	lab   *Lab
	sites []string
}

// start starts the fleet. change may be nil.
func start(t *testing.T, change func(product.Settings)) *victim {
	b, err := planted()
	Must(t, err)
	l := StartFleet(t, fleet.Config{Programs: []string{b.program}, Members: 2, State: true, Follows: true,
		Lines: []string{fmt.Sprint("default_pool_size = ", poolSize), `stats_period = "1s"`},
		Change: func(_ int, s product.Settings) {
			s["shards"]["other"] = product.Section{"hosts": product.AnyRole(firstHost(s))}
			s["databases"]["other"] = database("other")
			fresh := database("main")
			fresh["reads"] = "fresh"
			s["databases"]["fresh"] = fresh
			if change != nil {
				change(s)
			}
		}})
	m := l.Members[0]
	m.Tolerate(trap.Reason)
	return &victim{m, t, l, &Lab{T: t, Pooler: &Pooler{Fencepost: m.Fencepost, Addr: m.Addr}}, b.sites}
}

func firstHost(s product.Settings) string {
	return s["shards"]["main"].(product.Section)["hosts"].([]string)[0]
}

func database(shard string) product.Section {
	return product.Section{"shard": shard, "dbname": fleet.Database, "pool_mode": "transaction"}
}

// addLimitedPool adds the database "limited", whose pool takes the only connection that createLimitedRole allows.
func addLimitedPool(s product.Settings) {
	s["users"]["limited"] = product.Section{"password_command": []string{"echo", "any"}}
	s["databases"]["limited"] = product.Section{"shard": "other", "user": "limited", "pool_mode": "transaction", "pool_size": 1}
}

func (v *victim) createLimitedRole() {
	primary := v.fleet.Servers[0]
	Must(v.t, primary.Exec(v.t.Context(), "CREATE ROLE limited LOGIN CONNECTION LIMIT 1", "CREATE DATABASE limited OWNER limited"))
}

// order returns when a running process has read the order. No order may be given twice.
func (v *victim) order(word, argument string) {
	text := word + " " + argument
	Must(v.t, os.WriteFile(v.File+trap.OrderFile, []byte(text), 0o600))
	Await(v.t, "the order is read", func() bool { return !v.Running() || slices.Contains(v.journal(trap.Obeyed), text) })
}

// journal returns the subjects of the journal's lines that begin with a word.
func (v *victim) journal(word string) (subjects []string) {
	text, _ := os.ReadFile(v.File + trap.JournalFile) // There may be none yet.
	for line := range strings.Lines(string(text)) {
		if subject, ok := strings.CutPrefix(line, word+" "); ok {
			subjects = append(subjects, strings.TrimSpace(subject))
		}
	}
	return subjects
}

func (v *victim) awaitLog(parts ...string) {
	v.t.Helper()
	Await(v.t, fmt.Sprintf("the log has %q", parts), func() bool { return len(v.Lines(time.Time{}, parts...)) > 0 })
}

// write starts writers, and returns when each has written to the first primary.
func (v *victim) write(database string) *writer.Group {
	w := v.fleet.Write(database, 2, v.Addr)
	v.t.Cleanup(w.End)
	v.serves(w, 0)
	return w
}

func (v *victim) serves(w *writer.Group, server int) {
	v.t.Helper()
	Must(v.t, w.Await(v.t.Context(), v.fleet.Servers[server].Port, time.Now()))
}

// answered runs a request that may fail, but must not be left without an answer.
func (v *victim) answered(what string, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(v.t.Context(), Patience)
	defer cancel()
	err := request(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		v.t.Errorf("%s got no answer: %v", what, err)
	}
	return err
}

// run runs statements in a new session.
func (v *victim) run(database string, statements ...string) error {
	return v.answered(fmt.Sprint(statements, " in ", database), func(ctx context.Context) error {
		c, err := pgx.Connect(ctx, fmt.Sprintf("postgres://%s@%s/%s?sslmode=prefer", fleet.User, v.Addr, database))
		if err != nil {
			return err
		}
		defer writer.HangUp(c)
		for _, sql := range statements {
			if _, err := c.Exec(ctx, sql); err != nil {
				return err
			}
		}
		return nil
	})
}

// fill holds every connection of a pool, which shows that no permit is lost.
func (v *victim) fill(database string) (release func()) {
	var holders []*Raw
	for range poolSize {
		c := MustLogin(v.t, Place{Addr: v.Addr, Database: database}, "user", fleet.User)
		_, err := c.Query("BEGIN; SELECT 1")
		Must(v.t, err)
		holders = append(holders, c)
	}
	return func() {
		for _, c := range holders {
			c.Terminate()
		}
	}
}

// leaksNothing is called when all clients have left.
func (v *victim) leaksNothing() {
	v.fill("transaction")()
	v.lab.PoolsAtRest()
	Await(v.t, "no client is left", func() bool { return v.lab.Measured("clients") == 0 })
}
