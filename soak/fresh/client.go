package fresh

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

const (
	// The ledger tells afterwards which commits a failover has lost. A write that arrives late sets no counter back.
	writeSQL = "WITH entered AS (INSERT INTO ledger VALUES ($1, $2)) UPDATE counters SET n = greatest(n, $2) WHERE id = $1 RETURNING inet_server_port()"
	readSQL  = "SELECT id, n FROM counters WHERE id = $1"
	heavySQL = "SELECT id, n, (SELECT sum(v) FROM ballast) FROM counters WHERE id = $1"

	readsPerWrite = 9
	answerLimit   = 30 * time.Second
	retryAfter    = 10 * time.Millisecond
	directly      = -1 // in place of a member's index
)

// plan is what the clients of a load do.
type plan struct {
	arm      string // the members' database
	members  []*product.Fencepost
	direct   bool // some clients write past the members
	async    bool
	blocks   bool // some reads are blocks that begin READ ONLY
	rechecks bool // a read that has shown an unacknowledged write is repeated on the primary
	sql      string
	every    time.Duration // mean time from one request of a client to its next; 0: at once
	timed    bool          // latencies are kept
}

// load is clients that each write their own counter on one connection, and read counters on another.
type load struct {
	plan
	book      *book
	sightings sightings
	clients   []*client
	primary   atomic.Pointer[pgcluster.Node] // where those write who write directly
	deposed   atomic.Pointer[pgcluster.Node] // … and half of them, while it is not nil
	reads     atomic.Int64
	end       func() // returns when the clients have ended; may be called again
}

// client belongs to its goroutine until the load has ended.
type client struct {
	*load
	id                int
	writesBy, readsBy int // indexes of members
	writer, reader    session
	errors            map[string]int
	wrong             []string
	took              []timing
}

// timing is that of one read.
type timing struct {
	began  time.Time
	length time.Duration
}

// startLoad returns when all clients have logged in and begun.
func (l *lab) startLoad(ctx context.Context, p plan) (*load, error) {
	ld := &load{plan: p, book: newBook(l.Clients)}
	ld.primary.Store(l.cluster.Primary())
	ways := len(p.members)
	if p.direct {
		ways++
	}
	var logins errgroup.Group
	logins.SetLimit(8)
	for id := range l.Clients {
		c := &client{load: ld, id: id, writesBy: id % ways, readsBy: id / ways % len(p.members), errors: map[string]int{}}
		if c.writesBy == len(p.members) {
			c.writesBy = directly
		}
		ld.clients = append(ld.clients, c)
		logins.Go(func() error { return errors.Join(c.openWriter(), c.openReader()) })
	}
	err := logins.Wait()
	going, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	ld.end = func() { stop(); running.Wait() }
	for _, c := range ld.clients {
		running.Go(func() { c.live(going) })
	}
	if err != nil {
		ld.end()
		return nil, fmt.Errorf("log in: %w", err)
	}
	return ld, nil
}

// await returns when the clients have made so many reads.
func (ld *load) await(ctx context.Context, reads int) error {
	last, since := int64(-1), time.Now()
	return poll.Until(ctx, 20*time.Millisecond, func() (bool, error) {
		if now := ld.reads.Load(); now != last {
			last, since = now, time.Now()
		} else if time.Since(since) > stillLimit {
			return false, fmt.Errorf("no read was answered for %s", stillLimit)
		}
		return last >= int64(reads), nil
	})
}

func (c *client) live(going context.Context) {
	defer c.writer.close()
	defer c.reader.close()
	due := time.Now()
	for step := c.id; ; step++ {
		if c.every > 0 {
			due = due.Add(time.Duration(rand.ExpFloat64() * float64(c.every)))
		}
		if !poll.At(due, going.Done()) || going.Err() != nil {
			return
		}
		var err error
		switch turn := step % (readsPerWrite + 1); {
		case turn == 0:
			err = c.write()
		case turn == 1:
			err = c.read(c.id)
		case turn%2 == 0:
			err = c.read(-1)
		default:
			err = c.read(rand.IntN(len(c.clients)))
		}
		if err != nil {
			c.errors[describe(step%(readsPerWrite+1) == 0, err)]++
			due = time.Now().Add(retryAfter)
		}
	}
}

func describe(write bool, err error) string {
	kind := map[bool]string{true: "write ", false: "read "}[write]
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return kind + e.Code
	}
	if pgconn.Timeout(err) {
		return kind + "timeout"
	}
	return kind + "lost"
}

func (c *client) openWriter() error {
	var to string
	switch deposed := c.deposed.Load(); {
	case c.writesBy != directly:
		to = url(c.members[c.writesBy].Addr, c.arm)
	case deposed != nil && c.id%2 == 0:
		to = url(deposed.Addr(), database)
	default:
		to = url(c.primary.Load().Addr(), database)
	}
	return c.writer.open(to, map[bool]string{true: "SET synchronous_commit = off"}[c.async], writeSQL)
}

func (c *client) openReader() error {
	return c.reader.open(url(c.members[c.readsBy].Addr, c.arm), "", c.sql)
}

func (c *client) write() error {
	if err := c.openWriter(); err != nil {
		return err
	}
	w := c.book.begin(c.id)
	row, err := c.writer.prepared(int64(w.id), w.n)
	switch {
	case err != nil:
		return err
	case len(row) != 1:
		c.wrong = append(c.wrong, fmt.Sprintf("write %d of counter %d was answered %v", w.n, w.id, row))
	default:
		c.book.acknowledged(w, int(row[0]), c.writesBy, time.Now())
	}
	return nil
}

// read reads a counter in one of the ways that drivers have; for a negative id, the one that anybody has written last.
func (c *client) read(id int) error {
	if err := c.openReader(); err != nil {
		return err
	}
	want := c.book.due(id)
	seen := c.sightings.due(want.id)
	began := time.Now()
	var row []int64
	var err error
	switch way := rand.IntN(10); {
	case way == 0 && c.blocks:
		row, err = c.reader.inBlock(int64(want.id))
	case way < 4:
		row, err = c.reader.simple(strings.Replace(c.sql, "$1", strconv.Itoa(want.id), 1))
	case way < 7:
		row, err = c.reader.unnamed(c.sql, int64(want.id))
	default:
		row, err = c.reader.prepared(int64(want.id))
	}
	if err != nil {
		return err
	}
	ended := time.Now()
	if c.reads.Add(1); c.timed {
		c.took = append(c.took, timing{began, ended.Sub(began)})
	}
	if len(row) < 2 || row[0] != int64(want.id) {
		c.wrong = append(c.wrong, fmt.Sprintf("a read of counter %d was answered %v", want.id, row))
		return nil
	}
	c.sightings.saw(seen, row[1], c.members[c.readsBy].Name)
	if c.rechecks && row[1] > want.n {
		return c.recheck(want.id)
	}
	if row[1] < want.n {
		c.book.missed(miss{id: want.id, saw: row[1], want: want.n, member: c.readsBy, began: began, ended: ended})
	}
	return nil
}
