package trial

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unique"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
	"fencepost/soak/trial/report"
	"fencepost/soak/writer"
)

// retryEvery is the rest after a failure, of a client and of the end's search for a primary.
const retryEvery = 100 * time.Millisecond

// client is one connection of an application, and the writer.Workload of that connection. All of it belongs to its goroutine until that has ended.
type client struct {
	r        *run
	n        int // from 1
	member   *member
	requests context.Context // ends what is under way

	conn      *pgconn.PgConn // of the last login; nil if that failed
	name      string         // the application_name that the session has asked for
	zone      string         // its TimeZone; "" until it has set one
	cancelled bool           // the session has sent a cancel
	questions int

	interval time.Duration // from the start of one act to that of the next; 0: no pause
	due      time.Time     // when the next act starts
	next     act

	writes []write        // write n is at n-1
	doubts []report.Doubt // in the order of time
	server string         // who answered the present write

	rolledBack int // writes that it has given up on purpose
}

// write is what a report needs to name a write, beside the book's entry.
type write struct {
	ended time.Duration
	by    unique.Handle[string] // the server that acknowledged it, or the code that refused it
}

// errWrong ends a session that got something that is not its own: nothing that follows on it can be judged.
var errWrong = errors.New("wrong answer")

// live works until load ends. The clients' first acts are spread over one interval.
func (c *client) live(load context.Context) {
	if c.r.Rate > 0 {
		c.interval = time.Duration(float64(c.r.Clients) / c.r.Rate * float64(time.Second))
	}
	c.next = acts[0]
	c.due = time.Now().Add(c.interval / time.Duration(c.r.Clients) * time.Duration(c.n-1))
	poll.At(c.due, load.Done())
	writer.Work(load, c)
}

// Login implements writer.Workload.
func (c *client) Login() (*pgconn.PgConn, error) {
	err := c.perform(login)
	return c.conn, err
}

// Attempt implements writer.Workload. As an application's pool does, the client keeps a session that can go on after an error.
func (c *client) Attempt(conn *pgconn.PgConn) error {
	err := c.perform(c.next)
	unusable := err != nil && !c.recoverFrom(err)
	if unusable || c.cancelled {
		writer.HangUp(conn)
	}
	return err
}

// Next implements writer.Workload. After a failure the client soon writes again, whatever the rate, so that a pause is measured
// with its true length.
func (c *client) Next(err error) time.Time {
	if err != nil {
		c.next = acts[0]
		c.due = time.Now().Add(retryEvery/2 + rand.N(retryEvery))
		return c.due
	}
	c.next = pick()
	c.due = c.due.Add(c.interval)
	if time.Since(c.due) > c.interval {
		c.due = time.Now() // the client does not catch up on the acts that a pause has cost
	}
	return c.due
}

// perform does one act and enters it in the journal.
func (c *client) perform(a act) error {
	j := c.r.journal
	began := j.begin(c.member, a.kind)
	err := a.do(c)
	if err == nil {
		j.served(c.member, a.kind, began, c.server)
		return nil
	}
	code, text := describe(err)
	j.failed(c.member, began, code, text)
	if code == resolutionUnknown && a.kind != report.Write {
		c.doubt(0, err)
	}
	return err
}

// recoverFrom rolls back the transaction that an error has left open, and reports whether the session can go on.
func (c *client) recoverFrom(err error) bool {
	if errors.Is(err, errWrong) || c.conn.IsClosed() {
		return false
	}
	return c.conn.TxStatus() == 'I' || c.expect("ROLLBACK", "ROLLBACK") == nil
}

// tag is a text that no other question of any soak has.
func (c *client) tag() string {
	c.questions++
	return fmt.Sprintf("fencepost_soak_%s c%d.%d", c.r.id, c.n, c.questions)
}

// ask sends statements as one request, and so as one transaction outside a block. By the extended protocol they have no names, which a pooler
// need not support. The results are those that came before an error.
func (c *client) ask(extended bool, statements ...string) (results []*pgconn.Result, err error) {
	ctx, cancel := context.WithTimeout(c.requests, c.r.Timeout)
	defer cancel()
	began := time.Now()
	if extended {
		var batch pgconn.Batch
		for _, sql := range statements {
			batch.ExecParams(sql, nil, nil, nil, nil)
		}
		results, err = c.conn.ExecBatch(ctx, &batch).ReadAll()
	} else {
		results, err = c.conn.Exec(ctx, strings.Join(statements, "; ")).ReadAll()
	}
	if age := time.Since(began); hasCode(err, queryCanceled) && !c.cancelled {
		if age < youngRequest && !c.member.hasty {
			c.broke(report.Cancels, "a request was cancelled after %s, and its session had sent no cancel", report.Length(age))
		} else {
			c.r.journal.count(&c.r.journal.lateCancels)
		}
	}
	return results, err
}

func coin() bool { return rand.IntN(2) == 0 }

// expect sends one statement and compares its answer.
func (c *client) expect(sql, want string) error {
	results, err := c.ask(coin(), sql)
	if err != nil {
		return err
	}
	return c.compare(results, want)
}

// compare takes answers as spell has them.
func (c *client) compare(results []*pgconn.Result, want string) error {
	c.r.journal.checked(report.Answers)
	if got := spell(results); got != want {
		c.broke(report.Answers, "got %q, wanted %q", got, want)
		return errWrong
	}
	return nil
}

// spell writes results in one line: "a|b SELECT 1; COMMIT".
func spell(results []*pgconn.Result) string {
	var all []string
	for _, r := range results {
		var text string
		for _, row := range r.Rows[:min(len(r.Rows), 3)] {
			var values []string
			for _, v := range row {
				values = append(values, string(v))
			}
			text += strings.Join(values, "|") + " "
		}
		all = append(all, text+r.CommandTag.String())
	}
	return strings.Join(all, "; ")
}

func (c *client) broke(p report.Promise, format string, args ...any) {
	c.r.journal.broke(report.Finding{Promise: p, At: c.r.journal.now(), Member: c.member.name, Client: c.n, Count: 1,
		Text: report.Printable(fmt.Sprintf(format, args...))})
}

func (c *client) doubt(n int, err error) {
	code, _ := describe(err)
	d := report.Doubt{At: c.r.journal.now(), Member: c.member.name, Client: c.n, Write: n, Code: code, Outcome: report.NotRead}
	if n == 0 {
		d.Outcome = report.NoWrite
	}
	c.doubts = append(c.doubts, d)
}
