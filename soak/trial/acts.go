package trial

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unique"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/trial/report"
	"fencepost/soak/writer"
)

// act is one thing that a client does.
type act struct {
	weight int // of 100
	kind   report.Kind
	do     func(*client) error
}

// acts is the load. The first one is what a client begins with, and tries after a failure.
//
// A further check is a row here and a promise in package report: the act counts itself by journal.checked, and tells what it finds
// by client.broke.
var acts = []act{
	{35, report.Write, (*client).writeAtOnce},
	{20, report.Write, (*client).writeInBlock},
	{4, report.Other, (*client).rollBack},
	{15, report.Read, (*client).readNewest},
	{5, report.Read, (*client).readTag},
	{10, report.Read, (*client).readSettings},
	{4, report.Other, (*client).changeSettings},
	{5, report.Other, (*client).linger},
	{2, report.Other, (*client).cancel},
}

var login = act{kind: report.Login, do: (*client).login}

func pick() act {
	n := rand.IntN(100)
	for _, a := range acts {
		if n -= a.weight; n < 0 {
			return a
		}
	}
	return acts[0]
}

func (c *client) login() (err error) {
	ctx, cancel := context.WithTimeout(c.requests, c.r.Timeout)
	defer cancel()
	c.name, c.zone = c.tag(), ""
	c.cancelled = false
	c.conn, err = c.member.connect(ctx, c.name)
	return err
}

// begin enters a write in the book, as absent.
func (c *client) begin(parts int) ledger.Key {
	c.writes = append(c.writes, write{c.r.journal.now(), unique.Make("no COMMIT was sent")})
	return c.r.book.Begin(0, c.n, parts)
}

// insert writes one part, behind the question what the server is: an error alone would not tell a standby from a read-only primary.
func (c *client) insert(k ledger.Key, part int) error {
	results, err := c.ask(coin(), whoSQL, fmt.Sprintf("INSERT INTO %s VALUES (%d, %d, %d) RETURNING '%s', client, n, part", c.r.schema.table(), k.Client, k.N, part, c.r.id))
	s, known := serverOf(results)
	if known {
		c.server = s.addr
		c.r.journal.checked(report.Primary)
		if s.standby {
			c.broke(report.Primary, "write %d reached the standby %s", k.N, s.addr)
		}
		results = results[1:]
	}
	switch {
	case err != nil:
		return err
	case !known:
		return c.compare(results, "what the server is, and the new row")
	}
	return c.compare(results, fmt.Sprintf("%s|%d|%d|%d INSERT 0 1", c.r.id, k.Client, k.N, part))
}

// ended notes what the answer to a request that may commit says of its write.
func (c *client) ended(k ledger.Key, err error) error {
	outcome := writer.OutcomeAtAnyServer(err, !c.conn.IsClosed())
	if outcome == ledger.Unknown {
		c.doubt(k.N, err)
	}
	by := c.server
	if err != nil {
		by, _ = describe(err)
	}
	c.r.book.Set(k, outcome)
	c.writes[k.N-1] = write{c.r.journal.now(), unique.Make(by)}
	if err == nil {
		c.r.fresh.acknowledged(k)
	}
	return err
}

func (c *client) writeAtOnce() error {
	k := c.begin(1)
	return c.ended(k, c.insert(k, 1))
}

func (c *client) writeInBlock() error {
	if c.member.noBlocks {
		return c.writeAtOnce()
	}
	k, err := c.openBlock()
	if err != nil {
		return err
	}
	return c.ended(k, c.expect("COMMIT", "COMMIT"))
}

func (c *client) rollBack() error {
	if c.member.noBlocks {
		return c.readTag()
	}
	if _, err := c.openBlock(); err != nil {
		return err
	}
	c.rolledBack++
	return c.expect("ROLLBACK", "ROLLBACK")
}

// openBlock writes two parts and leaves the transaction open.
func (c *client) openBlock() (ledger.Key, error) {
	k := c.begin(2)
	err := c.expect("BEGIN", "BEGIN")
	for part := 1; part <= 2 && err == nil; part++ {
		err = c.insert(k, part)
	}
	return k, err
}

func (c *client) readTag() error {
	tag := c.tag()
	return c.expect("SELECT '"+tag+"'", tag+" SELECT 1")
}

// readSettings looks at the settings that every pooler carries from one server connection to the next. Any other one would, behind
// PgBouncer, reach the sessions of real applications.
func (c *client) readSettings() error {
	tag := c.tag()
	results, err := c.ask(coin(), "SELECT '"+tag+"', current_setting('application_name'), current_setting('TimeZone')")
	if err != nil {
		return err
	}
	row := onlyRow(results)
	if len(row) != 3 || string(row[0]) != tag {
		return c.compare(results, tag+" and two settings")
	}
	c.r.journal.checked(report.Settings)
	name, _, _ := strings.Cut(string(row[1]), " - ") // application_name_add_host appends the client's address
	if name != c.name || c.zone != "" && string(row[2]) != c.zone {
		c.broke(report.Settings, "application_name and TimeZone are %q and %q; the session has set %q and %q", row[1], row[2], c.name, c.zone)
		return errWrong
	}
	return nil
}

func onlyRow(results []*pgconn.Result) [][]byte {
	if len(results) != 1 || len(results[0].Rows) != 1 {
		return nil
	}
	return results[0].Rows[0]
}

func (c *client) changeSettings() error {
	c.name, c.zone = c.tag(), fmt.Sprintf("UTC+%d", 1+rand.IntN(12))
	err := c.expect("SET application_name = '"+c.name+"'", "SET")
	if err == nil {
		err = c.expect("SET TimeZone = '"+c.zone+"'", "SET")
	}
	if err != nil {
		writer.HangUp(c.conn) // nobody knows which values it has
	}
	return err
}

// lingering is how long the statements run that cancels aim at, and those that stray cancels may hit.
const lingering = 10 * time.Millisecond

func (c *client) linger() error {
	tag := c.tag()
	return c.expect(fmt.Sprintf("SELECT '%s', pg_sleep(%g)", tag, lingering.Seconds()), tag+"| SELECT 1")
}

// cancel aims at about the end of a statement, when the server connection goes to its next client. It is the session's last act, so that a
// cancel in any other act is certainly not the session's own.
func (c *client) cancel() error {
	ctx, stop := context.WithTimeout(c.requests, c.r.Timeout)
	defer stop()
	c.cancelled = true
	conn, sent := c.conn, make(chan error, 1)
	go func() {
		poll.At(time.Now().Add(rand.N(2*lingering)), ctx.Done())
		sent <- conn.CancelRequest(ctx)
	}()
	err := c.linger()
	if <-sent == nil && !c.member.hasty {
		c.r.journal.checked(report.Cancels)
	}
	if hasCode(err, queryCanceled) {
		return nil
	}
	return err
}
