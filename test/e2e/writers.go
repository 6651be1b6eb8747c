package e2e

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// Writers are clients that write all the time, pgx's and psycopg's, and what they saw. The first statement of each of
// their transactions asks the server what it is.
type Writers struct {
	writer.Group
	g     *Group
	wrong figures.List[string] // fresh transactions on a server that could not write
}

// StartWriters starts n clients of each driver in the pool mode and returns when each has written.
func (g *Group) StartWriters(mode string, n int) *Writers {
	g.T.Helper()
	python, err := PythonWithPsycopg() // which it may have to install
	Must(g.T, err)
	began := time.Now()
	w := &Writers{g: g}
	g.T.Cleanup(w.End)
	at := g.Mode(mode)
	var psycopgNames []string
	for i := range n {
		w.Start(writer.Client{Name: fmt.Sprint("pgx ", i), Connect: at.Pgx, Transaction: w.askAndInsert, Pause: writer.Every(writePace), Limit: Patience})
		psycopgNames = append(psycopgNames, fmt.Sprint("psycopg ", i))
	}
	w.StartOther(psycopgNames, func(ctx context.Context) {
		Should(g.T, w.psycopg(ctx, python, at, n), "psycopg")
	})
	w.All("from the start", began, g.Node)
	return w
}

// All waits until every client has had a transaction on n committed after since, and returns how long after since the
// first and the last of them had.
func (w *Writers) All(what string, since time.Time, n *pgcluster.Node) (first, last time.Duration) {
	w.g.T.Helper()
	if err := w.Await(w.g.T.Context(), n.Port, since); err != nil {
		w.g.T.Fatalf("%s: %v\nerrors %v\n%s", what, err, w.Codes(), w.g.Said())
	}
	served := map[string]bool{}
	for _, a := range w.Acks() {
		if a.Port == n.Port && a.At.After(since) && !served[a.Who] {
			served[a.Who] = true
			last = a.At.Sub(since)
			first = cmp.Or(first, last)
		}
	}
	return first, last
}

// Verdict ends the writers and checks that none was bound wrongly and that all errors are of these SQLSTATEs.
func (w *Writers) Verdict(codes string) {
	w.g.T.Helper()
	w.End()
	if wrong := w.wrong.All(); len(wrong) > 0 {
		w.g.T.Errorf("%d transactions began on a server that takes no writes: %v", len(wrong), wrong)
	}
	counts := w.Codes()
	lastOfCode := map[string]writer.Failure{}
	for _, f := range w.Failures() {
		lastOfCode[f.Code] = f
	}
	for code, f := range lastOfCode {
		if !slices.Contains(strings.Fields(codes), code) {
			w.g.T.Errorf("%d errors %q, want only %s; the last at %s, of %s: %s", counts[code], code, codes, f.At.UTC().Format("15:04:05.000"), f.Who, f.Text)
		}
	}
	w.g.T.Logf("%d transactions, errors %v", len(w.Acks()), counts)
}

// Unheard is what psycopg makes of a connection whose end it sees before it has read the last error: now and then, and of a
// server's own connection as well.
const Unheard = "unheard"

// Statements of the clients that write through a failover.
const (
	askRole   = "SELECT inet_server_port(), pg_is_in_recovery(), current_setting('transaction_read_only')"
	writePace = 5 * time.Millisecond
)

// askAndInsert is the transaction of pgx's clients.
func (w *Writers) askAndInsert(ctx context.Context, conn *pgx.Conn, who string, n int) (port int, err error) {
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		var standby bool
		var readOnly string
		if err := tx.QueryRow(ctx, askRole).Scan(&port, &standby, &readOnly); err != nil {
			return err
		}
		if standby || readOnly != "off" {
			w.wrong.Add(fmt.Sprintf("%s: port %d, in recovery %t, read only %s", who, port, standby, readOnly))
		}
		_, err := tx.Exec(ctx, "INSERT INTO written VALUES ($1, $2)", who, n)
		return err
	})
	return port, err
}

// psycopgFailed records an error of psycopg, whose code is "none" if it has no SQLSTATE.
func (w *Writers) psycopgFailed(who, code, text string) {
	closed := strings.Contains(text, "server closed the connection unexpectedly") || strings.Contains(text, "SSL connection has been closed unexpectedly")
	if code == "none" && closed {
		code = Unheard
	}
	w.Failed(writer.Failure{Who: who, At: time.Now(), Code: code, Text: text})
}

// psycopg runs testdata/drivers/psycopg_writers.py, which says what it sees line by line, until ctx ends.
func (w *Writers) psycopg(ctx context.Context, python string, at Place, n int) (err error) {
	defer try.Catch(&err)
	cmd := exec.Command(python, "testdata/drivers/psycopg_writers.py", fmt.Sprint(n), askRole)
	cmd.Env = append(at.Environ(), "PYTHONUTF8=1")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	in := try.Get(cmd.StdinPipe())
	out := try.Get(cmd.StdoutPipe())
	try.To(cmd.Start())
	stop := context.AfterFunc(ctx, func() { in.Close() })
	defer stop()
	ended := make(chan struct{})
	defer close(ended)
	go func() { // ends with the process, at the latest some time after it was told to
		<-ctx.Done()
		select {
		case <-ended:
		case <-time.After(Patience):
			cmd.Process.Kill() //nolint:errcheck // it may be gone
		}
	}()
	w.listen(out)
	if err := cmd.Wait(); err != nil || stderr.Len() > 0 {
		return fmt.Errorf("%w: %s", err, stderr.String())
	}
	return nil
}

func (w *Writers) listen(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		f := strings.SplitN(lines.Text(), "\t", 4)
		if len(f) != 4 {
			w.psycopgFailed("psycopg", "none", lines.Text())
			continue
		}
		who := "psycopg " + f[1]
		switch f[0] {
		case "commit":
			var port int
			var at float64
			fmt.Sscan(f[2], &port) //nolint:errcheck // 0 is no server's
			fmt.Sscan(f[3], &at)   //nolint:errcheck // likewise
			committed := time.UnixMicro(int64(at * 1e6))
			w.Acknowledged(writer.Ack{Who: who, Port: port, Began: committed, At: committed})
		case "wrong":
			w.wrong.Add(who + ": " + f[2] + " " + f[3])
		default:
			w.psycopgFailed(who, f[2], f[3])
		}
	}
}
