package trial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/trial/report"
)

// soak is a run under way, and the server on which a test watches it.
type soak struct {
	*testing.T
	node   *pgcluster.Node
	db     string
	stop   context.CancelFunc
	result func() (*report.Report, error)
	table  string
}

var databases atomic.Int64

// lay makes a database in which the user app may create schemas.
func lay(t *testing.T, node *pgcluster.Node) *soak {
	s := &soak{T: t, node: node, db: fmt.Sprint("db", databases.Add(1))}
	try.Must(t, node.Exec(t.Context(), node.CreateDatabase(s.db), "GRANT CREATE ON DATABASE "+s.db+" TO app"))
	return s
}

func (s *soak) url(addr string) string {
	return "postgres://app@" + addr + "/" + s.db + "?sslmode=disable"
}

func (s *soak) start(settle time.Duration, urls ...string) {
	load, stop := context.WithCancel(s.Context())
	s.stop = stop
	s.result = sync.OnceValues(func() (*report.Report, error) {
		return Run(load, s.Context(), Options{URLs: urls, Clients: 4, Rate: 200, Timeout: time.Minute, Settle: settle, Say: io.Discard, ParseURL: parseQuietly})
	})
	go s.result()
}

// run starts, and returns when writes have been made.
func (s *soak) run(settle time.Duration, urls ...string) {
	s.start(settle, urls...)
	s.await("SELECT count(*) > 0 FROM pg_tables WHERE tablename = 'ledger'")
	s.ask("SELECT schemaname || '.ledger' FROM pg_tables WHERE tablename = 'ledger'", &s.table)
	s.await("SELECT count(*) > 50 FROM " + s.table)
}

func (s *soak) ask(sql string, into ...any) {
	s.Helper()
	conn, err := s.node.Connect(s.Context(), s.db)
	try.Must(s, err)
	defer pgcluster.HangUp(conn)
	try.Must(s, conn.QueryRow(s.Context(), sql).Scan(into...))
}

func (s *soak) until(what string, so func() bool) {
	s.Helper()
	poll.Await(s, what, so)
}

func (s *soak) await(sql string) {
	s.Helper()
	s.until(sql, func() (so bool) { s.ask(sql, &so); return so })
}

// end stops the load and wants the status, exactly these promises broken, and the texts in the report.
func (s *soak) end(status int, broken []report.Promise, texts ...string) *report.Report {
	s.Helper()
	s.stop()
	rep, err := s.result()
	try.Must(s, err)
	var got []report.Promise
	for _, p := range rep.Promises {
		if p.Verdict == report.Broken {
			got = append(got, p.Promise)
		}
	}
	text := rep.Text()
	if rep.ExitCode() != status || !slices.Equal(got, broken) || slices.ContainsFunc(texts, func(t string) bool { return !strings.Contains(text, t) }) {
		s.Errorf("status %d with %v; want %d with %v and %q:\n%s", rep.ExitCode(), got, status, broken, texts, text)
	}
	if page, err := rep.HTML(); err != nil || strings.Contains(text, "\x1b") || bytes.Contains(page, []byte("<b>made")) || bytes.Contains(page, []byte("ZgotmplZ")) {
		s.Errorf("a server's text did not stay text: %v\n%s", err, page)
	}
	if rep.LeftBehind == "" {
		s.clean()
	}
	return rep
}

func (s *soak) clean() {
	s.Helper()
	var left int
	if s.ask("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'fencepost%'", &left); left > 0 {
		s.Error("the schema is left behind")
	}
}

func only(p report.Promise) []report.Promise { return []report.Promise{p} }

func cluster(t *testing.T, standbys int) *pgcluster.Cluster {
	return pgcluster.New(t, pgcluster.Options{Standbys: standbys, Roles: []pgcluster.Role{{Name: "app"}}})
}

func isCommit(msg []byte) bool { return bytes.HasSuffix(msg, []byte("COMMIT\x00")) }

// Each check finds its fault, and no other.
func TestWrongPoolers(t *testing.T) {
	t.Parallel()
	node := cluster(t, 0).Primary()
	// afterCommit answers a COMMIT that has succeeded by an error.
	afterCommit := func(severity, code, file string) func(*passage, []byte) []byte {
		return func(_ *passage, msg []byte) []byte {
			if isCommit(msg) {
				return errorMessage(severity, code, file)
			}
			return msg
		}
	}
	// otherClient changes the client's number in the last tag of a row with so many.
	otherClient := func(tags int) func(*passage, []byte) []byte {
		return func(_ *passage, msg []byte) []byte {
			if msg[0] == 'D' && bytes.Count(msg, []byte("fencepost_soak")) == tags {
				msg[bytes.LastIndex(msg, []byte(" c"))+2] = '9'
			}
			return msg
		}
	}
	cancelled := func(_ *passage, msg []byte) []byte {
		if msg[0] == 'D' && bytes.Contains(msg, []byte("UTC")) {
			return errorMessage("ERROR", queryCanceled, "postgres.c")
		}
		return msg
	}
	behind := func(_ *passage, msg []byte) []byte {
		if msg[0] == 'D' && bytes.Contains(msg, []byte("fencepost_soak")) && bytes.HasSuffix(msg, []byte("\x01t")) {
			msg[len(msg)-1] = 'f'
		}
		return msg
	}
	for name, c := range map[string]struct {
		down   func(*passage, []byte) []byte
		broken []report.Promise
		text   string
	}{
		"an error for a commit":       {afterCommit("ERROR", "08006", ""), only(report.Absent), "refused (08006), present on"},
		"a pooler's end for a commit": {afterCommit("FATAL", "57P01", ""), only(report.Absent), "refused (57P01)"},
		"a server's end after one":    {afterCommit("FATAL", "57P01", "postgres.c"), nil, "57P01  committed"},
		"PgBouncer's end after one":   {afterCommit("FATAL", "08P01", ""), nil, "08P01  committed"},
		"08007":                       {afterCommit("ERROR", "08007", ""), nil, "08007  committed"},
		"another's answer":            {otherClient(1), only(report.Answers), " c9."},
		"another's setting":           {otherClient(2), only(report.Settings), "the session has set"},
		"a stale read":                {behind, only(report.Fresh), "missed write"},
		"another's cancel":            {cancelled, only(report.Cancels), "had sent no cancel"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := lay(t, node)
			var changed atomic.Int64
			s.run(time.Minute, s.url(node.Addr()), s.url(middle{down: func(p *passage, msg []byte) []byte {
				was := string(msg)
				if msg = c.down(p, msg); string(msg) != was {
					changed.Add(1)
				}
				return msg
			}}.start(t, node.Addr())))
			s.until("the fault", func() bool { return changed.Load() >= 3 })
			s.end(len(c.broken), c.broken, c.text)
		})
	}
}

func TestOneServer(t *testing.T) {
	t.Parallel()
	node := cluster(t, 0).Primary()
	for name, test := range map[string]func(*soak){
		"two soaks at once": func(s *soak) {
			other := *s
			s.run(time.Minute, s.url(node.Addr()))
			other.start(time.Minute, s.url(node.Addr()))
			s.await("SELECT count(*) = 2 FROM pg_tables WHERE tablename = 'ledger'")
			s.ask("SELECT schemaname || '.ledger' FROM pg_tables WHERE tablename = 'ledger' AND schemaname || '.ledger' <> '"+s.table+"'", &other.table)
			other.await("SELECT count(*) > 50 FROM " + other.table)
			other.stop()
			if rep, err := other.result(); err != nil || rep.ExitCode() != 0 {
				s.Errorf("the other soak: %v %+v", err, rep)
			}
			s.end(0, nil, "The promises held.", " 0 refused, ")
		},
		"ends by itself": func(s *soak) {
			rep, err := Run(s.Context(), s.Context(), Options{URLs: []string{s.url(node.Addr())}, For: time.Second, Clients: 1, Timeout: time.Minute, Settle: time.Minute, Say: io.Discard, ParseURL: parseQuietly})
			if err != nil || rep.ExitCode() != 0 {
				s.Errorf("%v %+v", err, rep)
			}
			s.clean()
		},
		"lost and doubled": func(s *soak) {
			s.run(time.Minute, s.url(node.Addr()))
			s.await("SELECT count(*) = 2 FROM " + s.table + " WHERE n = 1 AND client < 3")
			try.Must(s, node.ExecIn(s.Context(), s.db, "DELETE FROM "+s.table+" WHERE client = 1 AND n = 1", "INSERT INTO "+s.table+" VALUES (2, 1, 1)"))
			s.end(1, only(report.Once), "write 1: acknowledged by "+node.Addr()+", missing on", "more than once", "exactly once (×2).\n")
		},
		"no ledger": func(s *soak) {
			s.run(time.Minute, s.url(node.Addr()))
			try.Must(s, node.ExecIn(s.Context(), s.db, "DROP TABLE "+s.table))
			s.end(1, only(report.Once), "has no ledger")
		},
		"a time limit is no stray cancel": func(s *soak) {
			s.run(time.Minute, s.url(node.Addr())+"&options=-c%20statement_timeout%3D300")
			try.Must(s, node.ExecIn(s.Context(), s.db, "LOCK TABLE "+s.table+"; SELECT pg_sleep(1)"))
			s.end(0, nil, "cancels were not judged", "57014 ×")
		},
		"a commit that still runs": func(s *soak) { commitStillRuns(s, true) },
		"and never ends":           func(s *soak) { commitStillRuns(s, false) },
		"another database": func(s *soak) {
			s.start(time.Minute, s.url(node.Addr()), lay(s.T, node).url(node.Addr()))
			if _, err := s.result(); err == nil || !strings.Contains(err.Error(), "the same database") {
				s.Error(err)
			}
			s.clean()
		},
		"no privilege": func(s *soak) {
			s.db = "postgres"
			s.start(time.Minute, s.url(node.Addr()))
			if _, err := s.result(); err == nil || !strings.Contains(err.Error(), "GRANT CREATE") || strings.Contains(err.Error(), "left behind") {
				s.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(lay(t, node)) })
	}
}

// commitStillRuns answers one COMMIT by 08007 and holds it back, until the soak waits for it or for good.
func commitStillRuns(s *soak, ends bool) {
	var held atomic.Bool
	release := make(chan struct{})
	free := sync.OnceFunc(func() { close(release) })
	defer free()
	settle := map[bool]time.Duration{true: time.Minute, false: 3 * time.Second}[ends]
	s.run(settle, s.url(middle{up: func(p *passage, msg []byte) []byte {
		if msg[0] == 'Q' && isCommit(msg) && !held.Swap(true) {
			p.client.Write(errorMessage("FATAL", resolutionUnknown, ""))
			<-release
		}
		return msg
	}}.start(s.T, s.node.Addr())))
	s.until("a COMMIT", held.Load)
	if !ends {
		s.end(2, nil, "NO VERDICT", "DROP SCHEMA IF EXISTS fencepost_soak_")
		return
	}
	s.stop()
	s.await("SELECT count(*) > 0 FROM pg_locks WHERE NOT granted AND relation = '" + s.table + "'::regclass")
	free()
	s.end(0, nil, "08007  committed")
}

// A standby is behind, and its ledger says nothing.
func TestStandby(t *testing.T) {
	t.Parallel()
	c := cluster(t, 1)
	old, standby := c.Nodes[0], c.Nodes[1]
	s := lay(t, old)
	try.Must(t, c.CatchUp(t.Context()))
	// A client may read on the standby before it writes there: that read is not the fault looked for.
	try.Must(t, old.Configure(map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "remote_apply"}))
	s.start(time.Minute, s.url(standby.Addr()))
	if _, err := s.result(); err == nil || !strings.Contains(err.Error(), "leads to a standby") {
		t.Error(err)
	}

	var met atomic.Int64
	reads, stray := *s, *lay(t, old)
	reads.run(time.Second, s.url(old.Addr()))
	stray.run(time.Minute, stray.url(old.Addr()+","+middle{down: func(_ *passage, msg []byte) []byte {
		if msg[0] == 'E' && bytes.Contains(msg, []byte("C25006\x00")) {
			met.Add(1)
		}
		return msg
	}}.start(t, standby.Addr())))
	try.Must(t, old.Stop(t.Context(), pgcluster.Fast))
	reads.end(2, nil, "NO VERDICT: the ledger could not be read", "may be left behind")
	stray.until("a write on the standby", func() bool { return met.Load() > 0 })
	stray.stop()
	try.Must(t, standby.Promote(t.Context()))
	stray.node = standby
	stray.end(1, only(report.Primary), "reached the standby "+standby.Addr())
}

// Each of two primaries lacks the writes of the other.
func TestSplitBrain(t *testing.T) {
	t.Parallel()
	c := cluster(t, 1)
	s := lay(t, c.Nodes[0])
	try.Must(t, c.CatchUp(t.Context()))
	var split atomic.Bool
	first := middle{up: func(p *passage, msg []byte) []byte {
		if split.Load() {
			p.server.Close()
		}
		return msg
	}}.start(t, c.Nodes[0].Addr())
	s.run(time.Minute, s.url(c.Nodes[0].Addr()), s.url(c.Nodes[1].Addr()+","+first)+"&target_session_attrs=read-write")
	try.Must(t, errors.Join(c.CatchUp(t.Context()), c.Nodes[1].Promote(t.Context())))
	split.Store(true)
	s.node = c.Nodes[1]
	var rows int
	s.ask("SELECT count(*) FROM "+s.table, &rows)
	s.await(fmt.Sprintf("SELECT count(*) > %d FROM %s", rows+20, s.table))
	s.end(1, only(report.Once), "more than one primary", "missing on "+c.Nodes[0].Addr(), "missing on "+c.Nodes[1].Addr())
	s.node = c.Nodes[0]
	s.clean()
}
