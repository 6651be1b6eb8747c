//go:build linux

package troubles

import (
	"os"
	"strings"
	"sync"
	"testing"

	"fencepost/soak/rig/try"
)

// trouble is a row of the table.
type trouble struct {
	name      string
	pgbouncer outcome
	// iniOnly says why the row is not played with TOML; "": it is.
	iniOnly string
	// play applies the trouble. Its verdict is the first failure of run.start or of a method whose name begins with "serves".
	// Any other failure is one of the test itself, whatever the row expects.
	play func(r *run)
}

// outcome is what a row expects. A text must be in the client's error or in the pooler's log. "" expects that clients are served.
type outcome struct{ ofPgBouncer, ofFencepost string }

// serves says that PgBouncer serves its clients, so that Fencepost must.
var serves = outcome{}

// fails says that PgBouncer does not survive the trouble. Fencepost does, and must stay better.
func fails(text string) outcome { return outcome{ofPgBouncer: text} }

// refuses says that PgBouncer is right not to serve, so that Fencepost must not either.
func refuses(theirs, ours string) outcome { return outcome{theirs, ours} }

// pooler is one of the three that play each row.
type pooler string

const (
	pgBouncer pooler = "pgbouncer"
	withINI   pooler = "ini"
	withTOML  pooler = "toml"
)

// rowsAtOnce bounds the processes. The rows mostly wait, so it is far above what t.Parallel allows on a small machine.
const rowsAtOnce = 12

func TestTroubles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("namespaces and other accounts need root")
	}
	shared := newServer(t, map[string]string{"max_connections": "300"})
	turns := make(chan struct{}, rowsAtOnce)
	var rows sync.WaitGroup
	for _, row := range table {
		turns <- struct{}{}
		rows.Go(func() {
			defer func() { <-turns }()
			t.Run(row.name, func(t *testing.T) { row.playAll(t, shared) })
		})
	}
	rows.Wait()
}

func (row trouble) playAll(t *testing.T, shared server) {
	expected := map[pooler]string{pgBouncer: row.pgbouncer.ofPgBouncer, withINI: row.pgbouncer.ofFencepost}
	if row.iniOnly == "" {
		expected[withTOML] = row.pgbouncer.ofFencepost
	}
	var runs sync.WaitGroup
	for who, failure := range expected {
		runs.Go(func() {
			t.Run(string(who), func(t *testing.T) { row.judge(newRun(t, who, shared, failure)) })
		})
	}
	runs.Wait()
}

func (row trouble) judge(r *run) {
	failure := r.failure
	err := row.verdict(r)
	switch {
	case failure == "" && err != nil:
		r.t.Errorf("clients were not served: %v", err)
	case failure == "" && !r.judged:
		r.t.Error("the row has not tried a client")
	case failure != "" && err == nil:
		r.t.Errorf("clients were served, but the row expects a failure with %q", failure)
	case failure != "" && !strings.Contains(err.Error()+r.log(), failure):
		r.t.Errorf("the row expects a failure with %q, but the failure was: %v", failure, err)
	}
}

func (row trouble) verdict(r *run) (err error) {
	defer try.Catch(&err)
	row.play(r)
	return nil
}
