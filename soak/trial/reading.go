package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/trial/report"
	"fencepost/soak/writer"
)

const (
	// piece is how many of a client's writes one statement reads: the ledger of a long soak fits no time limit.
	piece = 20000
	// stragglers is how long the other members may take once one has led to a primary.
	stragglers = 2 * time.Second
)

// primary is a session that has led to one.
type primary struct {
	server
	member *member
	conn   *pgconn.PgConn
}

// reach asks all members at once. It returns a session, which the caller closes, for each primary that they lead to: in a split brain there
// are several. The errors say why a member led to none.
func (r *run) reach(ctx context.Context) (primaries []primary, absent []error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	found, errs := make([]primary, len(r.members)), make([]error, len(r.members))
	var asking sync.WaitGroup
	for i, m := range r.members {
		asking.Go(func() {
			p := primary{member: m}
			var err error
			if p.conn, err = m.connect(ctx, r.schema.name); err == nil {
				p.server, _, err = onPrimary(ctx, p.conn, "")
			}
			if found[i], errs[i] = p, err; err == nil {
				time.AfterFunc(stragglers, cancel)
			}
		})
	}
	asking.Wait()
	for i, p := range found {
		if errs[i] != nil {
			absent = append(absent, p.member.failed("no primary", errs[i]))
		} else if !slices.ContainsFunc(primaries, func(o primary) bool { return o.server == p.server }) {
			primaries = append(primaries, p)
			continue
		}
		writer.HangUp(p.conn)
	}
	return primaries, absent
}

// read compares the book with the ledger of every primary, until that has succeeded for all that are there at one time. A standby is
// never read: it may be behind.
func (r *run) read(hurry context.Context, rep *report.Report) {
	r.say("Reading the ledger back; this waits up to %s for a primary. Press Ctrl-C twice to exit without a verdict.", r.Settle)
	patience, cancel := context.WithTimeout(hurry, r.Settle)
	defer cancel()
	var why error
	readings := map[server]*reading{}
	err := poll.Until(patience, retryEvery, func() (bool, error) {
		primaries, absent := r.reach(patience)
		var failed []error
		for _, p := range primaries {
			if readings[p.server] == nil || !readings[p.server].final {
				g := &reading{r: r, primary: p}
				if err := g.take(hurry, patience); err != nil {
					failed = append(failed, p.member.failed("read the ledger", err))
				}
				if g.whole || len(g.findings.List) > 0 {
					readings[p.server] = g
				}
			}
			writer.HangUp(p.conn)
		}
		if len(primaries) == 0 {
			failed = absent
		}
		if len(failed) == 0 {
			for _, err := range absent {
				rep.Note("The ledger was not read through %v.", err)
			}
		} else if why == nil || patience.Err() == nil {
			why = errors.Join(failed...)
		}
		return len(failed) == 0, nil
	})
	if err != nil && hurry.Err() != nil {
		rep.Unread = "interrupted before the ledger was read"
	} else if err != nil {
		rep.Unread = fmt.Sprintf("the ledger could not be read within %s (--settle): %s", r.Settle, oneLine(why))
	}
	enter(rep, readings)
	r.judgeReads(rep, readings)
}

// reading is the comparison of the book with one primary's ledger.
type reading struct {
	r *run
	primary
	whole     bool // every write was looked for
	final     bool // … and none was still running
	gone      bool // the server has no ledger
	findings  report.Findings
	committed map[ledger.Key]bool // of the writes with an unknown outcome
	present   map[ledger.Key]bool // of the writes that a read has missed
}

var errRunning = errors.New("writes are still running on the server; a commit may be waiting for a synchronous standby")

// take reads, also while writes still run: an acknowledged write that is missing then is lost all the same. Once it reads it is bound by
// hurry alone, since a long ledger takes its time.
func (g *reading) take(hurry, patience context.Context) error {
	_, err := g.ask(patience, g.r.schema.awaitWriters())
	running := hasCode(err, lockNotAvailable, queryCanceled)
	if err != nil && !running {
		return err
	}
	g.committed, g.present = map[ledger.Key]bool{}, map[ledger.Key]bool{}
	for _, c := range g.r.clients {
		if err := g.client(hurry, c); err != nil {
			return err
		}
	}
	if g.whole, g.final = true, !running; running {
		return errRunning
	}
	return nil
}

// ask returns rows of the very server that the reading began with. It has none if the failover has taken the whole ledger.
func (g *reading) ask(ctx context.Context, sql string) ([][][]byte, error) {
	if g.gone {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.r.Timeout+time.Second)
	defer cancel()
	s, results, err := onPrimary(ctx, g.conn, sql)
	switch {
	case s != g.server && (err == nil || s != server{}):
		return nil, errors.New("the primary has changed")
	case s == g.server && hasCode(err, undefinedTable, undefinedSchema):
		g.gone = true
		return nil, nil
	case err != nil:
		return nil, err
	case len(results) == 0:
		return nil, errWrong
	}
	return results[len(results)-1].Rows, nil
}

// client judges one client's writes.
func (g *reading) client(ctx context.Context, c *client) error {
	doubted := map[int]bool{}
	for _, d := range c.doubts {
		doubted[d.Write] = true
	}
	var open span
	defer func() { g.name(c, open) }()
	for from := 1; from <= len(c.writes); from += piece {
		to := min(from+piece-1, len(c.writes))
		rows, err := g.ask(ctx, fmt.Sprintf("SELECT n, count(*), count(DISTINCT part) FROM %s WHERE client = %d AND n BETWEEN %d AND %d GROUP BY n",
			g.r.schema.table(), c.n, from, to))
		if err != nil {
			return err
		}
		found, err := parseRows(rows)
		if err != nil {
			return err
		}
		for n := from; n <= to; n++ {
			k := ledger.Key{Client: c.n, N: n}
			if doubted[n] && found[n].Count > 0 {
				g.committed[k] = true
			}
			if g.r.fresh.missed[k] != nil && found[n].Count > 0 {
				g.present[k] = true
			}
			if fault := g.r.book.Judge(k, found[n]); fault == "" {
				continue
			} else if fault == open.fault && n == open.last+1 && c.writes[n-1].by == c.writes[n-2].by {
				open.last = n
			} else {
				g.name(c, open)
				open = span{fault, n, n}
			}
		}
	}
	return nil
}

func parseRows(rows [][][]byte) (map[int]ledger.Rows, error) {
	found := make(map[int]ledger.Rows, len(rows))
	for _, row := range rows {
		var v [3]int
		if len(row) != len(v) {
			return nil, errWrong
		}
		for i := range v {
			var err error
			if v[i], err = strconv.Atoi(string(row[i])); err != nil {
				return nil, errWrong
			}
		}
		found[v[0]] = ledger.Rows{Count: v[1], Of: v[2]}
	}
	return found, nil
}

// span is neighbouring writes of a client with the same fault.
type span struct {
	fault       ledger.Fault
	first, last int
}

func (g *reading) name(c *client, s span) {
	if s.fault == "" {
		return
	}
	w := c.writes[s.first-1]
	f := report.Finding{Promise: report.Once, At: w.ended, Member: c.member.name, Client: c.n, FirstWrite: s.first, LastWrite: s.last, Count: s.last - s.first + 1}
	f.Text = fmt.Sprintf("write %d", s.first)
	if f.Count > 1 {
		f.Text = fmt.Sprintf("writes %d to %d", s.first, s.last)
	}
	switch s.fault {
	case ledger.Lost:
		f.Text += fmt.Sprintf(": acknowledged by %s, missing on %s", w.by.Value(), g.addr)
	case ledger.Revived:
		f.Promise = report.Absent
		f.Text += fmt.Sprintf(": refused (%s), present on %s", w.by.Value(), g.addr)
	default:
		f.Text += fmt.Sprintf(": %s on %s", s.fault, g.addr)
	}
	g.findings.Add(f)
}

// enter puts the readings into the report.
func enter(rep *report.Report, readings map[server]*reading) {
	for _, g := range readings {
		rep.Findings.Merge(g.findings)
		if !g.whole {
			continue
		}
		rep.ReadFrom = append(rep.ReadFrom, g.addr)
		if g.gone {
			rep.Note("%s has no ledger: the schema did not reach that server, or was dropped.", g.addr)
		}
		for i := range rep.Doubts {
			switch d := &rep.Doubts[i]; {
			case d.Outcome == report.NoWrite || d.Outcome == report.Committed:
			case g.committed[ledger.Key{Client: d.Client, N: d.Write}]:
				d.Outcome = report.Committed
			case g.final:
				d.Outcome = report.NotCommitted
			case d.Outcome == report.NotRead:
				d.Outcome = report.NotYet
			}
		}
	}
	if slices.Sort(rep.ReadFrom); len(slices.Compact(slices.Clone(rep.ReadFrom))) > 1 {
		rep.Note("The members led to more than one primary at the end. The ledger of each was judged.")
	}
}
