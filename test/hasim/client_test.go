package hasim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/test/kit/fakepg"
	"fencepost/test/kit/memconn"
)

// client is one scripted client: it writes or reads again and again, and keeps what it was told of each write.
type client struct {
	w      *world
	id     int
	name   string
	target string // "" for the database's
	r      *rand.Rand
	nc     *memconn.Conn
	in     *fakepg.Incoming
	f      *pgproto3.Frontend
	seq    int

	inBlock bool
	ear     *ear // of its session; nil: it does not listen

	mu     sync.Mutex // guards what follows
	p      *process   // that it is connected to, or was last
	served time.Time  // when what was last done as asked began
	hint   string     // of the last error
	hinted time.Time  // … whose request began then
	doing  string     // the text of what it does, until that is over; "": nothing
	asked  time.Time  // since when it waits for an answer; zero: it does not
	told   map[string]belief
	ended  bool
}

// belief is what a client may believe of a write.
type belief uint8

const (
	unknown belief = iota
	done
	never
)

// someProcess is one that lives; nil if none does.
func (w *world) someProcess(r *rand.Rand) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := r.IntN(len(w.members))
	for i := range w.members {
		if p := w.members[(n+i)%len(w.members)]; !p.dead.Load() {
			return p
		}
	}
	return nil
}

func (w *world) newClient(id int) *client {
	c := &client{w: w, id: id, name: fmt.Sprintf("client %d", id), r: rand.New(rand.NewPCG(w.seed, 1000+uint64(id))), told: map[string]belief{}}
	if id > 0 && id < w.plan.clients && !w.plan.crowded && c.r.IntN(3) == 0 {
		c.target = pick(c.r, "standby", "prefer-standby", "any")
	}
	return c
}

// run lives until the history is over.
func (c *client) run() {
	pass(time.Duration(1+c.id) * time.Microsecond)
	for !c.w.over.Load() {
		if c.login() {
			for n := 1 + c.r.IntN(60); n > 0 && c.nc != nil && !c.w.over.Load(); n-- {
				c.act()
				c.think(150 * time.Millisecond)
			}
		}
		c.leave()
		c.think(300 * time.Millisecond)
	}
}

func (c *client) think(most time.Duration) { pass(1 + time.Duration(c.r.Int64N(int64(most)))) }

func (c *client) login() bool {
	began := time.Now()
	s := wire.Startup{Kind: wire.StartupMessage, Version: 3 << 16, User: "u", Database: "db"}
	if c.target != "" {
		s.Params = []wire.Param{{Name: "fencepost.target", Value: c.target}}
	}
	p := c.w.someProcess(c.r)
	if p == nil {
		return false
	}
	nc, err := p.admit(c.r.IntN(c.w.plan.loops), s)
	if err != nil {
		c.w.problem("%s: connect: %v", c.name, err)
		return false
	}
	c.mu.Lock()
	c.nc, c.p = nc, p
	if c.ended {
		nc.Close()
	}
	c.mu.Unlock()
	if c.id >= c.w.plan.clients {
		c.ear = newEar()
	}
	c.inBlock = false
	c.in = &fakepg.Incoming{From: nc}
	c.f = pgproto3.NewFrontend(c.in, nc)
	a := c.read()
	if e := a.err; e != nil {
		c.note(began, e)
		return false
	}
	return !a.over
}

func (c *client) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nc != nil {
		if c.r.IntN(2) == 0 {
			b, _ := (&pgproto3.Terminate{}).Encode(nil)
			c.nc.Write(b) //nolint:errcheck // whether anybody hears it does not matter
		}
		c.nc.Close()
		c.nc = nil
	}
}

// end closes the connection from outside: the history is over.
func (c *client) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	if c.nc != nil {
		c.nc.Close()
	}
}

func (c *client) isOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// at is the process that it is connected to, or was last.
func (c *client) at() *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.p
}

func (c *client) servedSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served.After(t)
}

func (c *client) lastHint() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hint
}

// answers is what came up to ReadyForQuery or the end.
type answers struct {
	rows, complete []string
	err            *pgproto3.ErrorResponse // the last
	over           bool                    // the session has ended
	status         byte
}

func (c *client) ask(messages ...pgproto3.FrontendMessage) answers {
	var b []byte
	for _, m := range messages {
		b, _ = m.Encode(b)
		c.w.trace(c.name, "> %T %+v", m, m)
	}
	if _, err := c.nc.Write(b); err != nil {
		c.w.trace(c.name, "write: %v", err)
	}
	c.locked(func() { c.asked = time.Now() })
	a := c.read()
	c.locked(func() { c.asked = time.Time{} })
	want := wire.TxIdle
	if q, ok := messages[0].(*pgproto3.Query); ok && (strings.HasPrefix(q.String, "BEGIN") && a.err == nil || c.inBlock && q.String != "COMMIT" && q.String != "ROLLBACK") {
		if want = wire.TxOpen; a.err != nil {
			want = wire.TxFailed
		}
	}
	if c.inBlock = !a.over && want != wire.TxIdle; !a.over && a.status != want {
		c.w.problem("%s: status %c instead of %c", c.name, a.status, want)
	}
	return a
}

func (c *client) read() (a answers) {
	for {
		m, err := c.f.Receive()
		if err != nil {
			c.w.trace(c.name, "end: %v", err)
			if c.in.AtBoundary() && !c.isOver() && !c.at().dead.Load() {
				c.w.problem("%s: the session ended without a word: %v", c.name, err)
			}
			a.over = true
			return a
		}
		switch m := m.(type) {
		case *pgproto3.DataRow:
			a.rows = append(a.rows, string(m.Values[0]))
		case *pgproto3.NotificationResponse:
			c.hear(m, c.inBlock && !slices.Contains(a.complete, "COMMIT") && !slices.Contains(a.complete, "ROLLBACK"))
		case *pgproto3.CommandComplete:
			a.complete = append(a.complete, string(m.CommandTag))
		case *pgproto3.ErrorResponse:
			e := *m
			a.err = &e
			c.w.trace(c.name, "< %s %s %s; %s; %s", e.Severity, e.Code, e.Message, e.Detail, e.Hint)
			if e.Severity == "FATAL" {
				a.over = true
				return a
			}
		case *pgproto3.ReadyForQuery:
			a.status = m.TxStatus
			c.w.trace(c.name, "< %v %v %c", a.rows, a.complete, a.status)
			return a
		}
	}
}

func (c *client) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *client) act() {
	defer c.locked(func() { c.doing = "" })
	switch began := time.Now(); {
	case c.ear != nil:
		c.listen()
	case c.target != "" && c.r.IntN(2) == 0:
		c.readOne(began)
	case c.r.IntN(40) == 0, c.w.isSevered() && c.r.IntN(4) == 0:
		c.vanish()
	case c.w.plan.mode == shared.TransactionMode && c.id%2 == 1 && c.r.IntN(6) == 0:
		c.pinned(began)
	case c.r.IntN(3) == 0:
		c.transaction(began)
	case c.w.fresh && c.target == "" && c.r.IntN(5) == 0:
		c.readInBlock(began)
	case c.seq%5 == 4, c.w.fresh && c.r.IntN(2) == 0:
		c.readOne(began)
	default:
		c.autocommit(began)
	}
}

func (c *client) text() string {
	c.seq++
	text := fmt.Sprintf("c%d.%d", c.id, c.seq)
	c.locked(func() { c.doing = text })
	return text
}

// textIn finds a client's text in what is sent to a server; "": there is none.
func textIn(b []byte) string {
	for {
		_, rest, ok := bytes.Cut(b, []byte("'c"))
		if !ok {
			return ""
		}
		if text, _, _ := bytes.Cut(rest, []byte("'")); len(text) > 0 && len(bytes.Trim(text, ".0123456789")) == 0 {
			return "c" + string(text)
		}
		b = rest
	}
}

func (c *client) readOne(began time.Time) {
	text := c.text()
	a := c.ask(&pgproto3.Query{String: "SELECT '" + text + "'"})
	c.hangs(began)
	if a.err != nil && a.err.Code == "25006" {
		c.w.problem("%s: a read was refused: %s", c.name, a.err.Message)
	}
	if a.err != nil || a.over {
		c.failed(began, a)
		return
	}
	if !slices.Equal(a.rows, []string{text}) {
		c.w.problem("%s: read %v, not %s", c.name, a.rows, text)
	}
	if c.target != "" {
		c.worked(began)
	} else if c.w.fresh {
		c.saw(text, began)
	}
}

func insert(text string) string { return "INSERT INTO w VALUES ('" + text + "')" }

func (c *client) autocommit(began time.Time) {
	text := c.text()
	sql := c.anyInsert(text)
	if c.seq%3 == 0 { // it looks like a read
		sql = "SELECT write('" + text + "')"
	}
	request := []pgproto3.FrontendMessage{&pgproto3.Query{String: sql}}
	if c.r.IntN(3) == 0 {
		request = []pgproto3.FrontendMessage{&pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}}
	}
	a := c.ask(request...)
	if a.err == nil && !a.over {
		if len(a.complete) != 1 {
			c.w.problem("%s: %s was answered with %v", c.name, text, a.complete)
		}
		c.believe(text, done)
		c.worked(began)
		return
	}
	c.believe(text, c.failed(began, a))
}

func (c *client) transaction(began time.Time) {
	a := c.ask(&pgproto3.Query{String: "BEGIN"})
	if a.err != nil || a.over {
		c.failed(began, a)
		return
	}
	text := c.text()
	if c.r.IntN(2) == 0 {
		c.think(200 * time.Millisecond)
	}
	a = c.writeInTransaction(text)
	if a.err != nil || a.over {
		c.failed(began, a)
		c.believe(text, never)
		if !a.over && c.ask(&pgproto3.Query{String: "ROLLBACK"}).over {
			c.leave()
		}
		return
	}
	if c.r.IntN(2) == 0 {
		c.think(300 * time.Millisecond)
	}
	a = c.ask(c.commitRequest()...)
	if a.err == nil && !a.over {
		if !slices.Equal(a.complete, []string{"COMMIT"}) {
			c.w.problem("%s: COMMIT of %s was answered with %v", c.name, text, a.complete)
		}
		c.believe(text, done)
		c.worked(began)
		return
	}
	c.believe(text, c.failed(began, a))
}

// pinned writes under an advisory lock. A session that goes on still has the lock, and had none before.
func (c *client) pinned(began time.Time) {
	says := func(sql, want string) bool {
		a := c.ask(&pgproto3.Query{String: sql})
		if a.err != nil || a.over {
			c.failed(began, a)
			c.leave()
			return false
		}
		if !slices.Equal(a.rows, []string{want}) {
			c.w.problem("%s: %s was answered with %v, not %s", c.name, sql, a.rows, want)
		}
		return true
	}
	const unlock = "SELECT pg_advisory_unlock(1)"
	if !says(unlock, "f") || !says("SELECT pg_try_advisory_lock(1)", "t") {
		return
	}
	for n := 1 + c.r.IntN(3); n > 0 && c.nc != nil; n-- {
		c.think(200 * time.Millisecond)
		c.autocommit(time.Now())
	}
	if c.nc == nil || c.r.IntN(8) == 0 {
		c.leave()
		return
	}
	says(unlock, "t")
}

// vanish leaves in the middle of a request.
func (c *client) vanish() {
	text := c.text()
	b, _ := (&pgproto3.Query{String: insert(text)}).Encode(nil)
	c.w.trace(c.name, "> %s, and vanishes", text)
	p := c.at()
	c.w.mu.Lock()
	c.w.left[text] = p
	c.w.mu.Unlock()
	c.nc.Write(b) //nolint:errcheck // nobody waits for what becomes of it
	c.believe(text, unknown)
	c.think(20 * time.Millisecond)
	c.leave()
}

func (c *client) worked(began time.Time) {
	c.mu.Lock()
	c.served = began
	c.mu.Unlock()
}

func (c *client) believe(text string, o belief) {
	c.w.mu.Lock()
	c.w.answers[text] = o
	if o == done && c.w.plan.synchronous && !c.w.copied[text] {
		c.w.problem("%s: %s was acknowledged, and no synchronous standby has it", c.name, text)
	}
	c.w.mu.Unlock()
	if o == done {
		c.w.told(text)
		c.at().acknowledged(text, c.target)
		c.at().serve(c, text)
	}
	c.mu.Lock()
	c.told[text] = o
	c.mu.Unlock()
}

// certain are the codes after which nothing was done: nothing was sent, the server refused it, or the transaction was not
// committed. pgerr says so in its hints.
var certain = []string{"57P03", "53300", "08006", "57P01", "25006", "40001", "57014", "25P03", "25P04", "57P05"}

// failed says what is known of a request that failed, and ends a session that is over.
func (c *client) failed(began time.Time, a answers) belief {
	if a.over {
		defer c.leave()
	}
	if a.err == nil {
		return unknown
	}
	c.note(began, a.err)
	c.suffered(began, a.err)
	if slices.Contains(certain, a.err.Code) {
		return never
	}
	return unknown
}

// note looks at an error.
func (c *client) note(began time.Time, e *pgproto3.ErrorResponse) {
	c.mu.Lock()
	c.hint, c.hinted = e.Hint, began
	c.mu.Unlock()
	isCommitNotFound := c.w.resolves && e.Message == pgerr.CommitNotFound("").Message
	if !c.w.plan.explains(e.Code) && !isCommitNotFound {
		c.w.problem("%s: %s %s %s", c.name, e.Severity, e.Code, e.Message)
	}
}

// explains reports whether a history of this plan can have a reason for an error.
func (p *plan) explains(code string) bool {
	switch code {
	case "57014":
		return p.limits.Query > 0
	case "25P03":
		return p.limits.IdleTransaction > 0
	case "25P04":
		return p.limits.Transaction > 0
	case "57P05":
		return p.limits.Idle > 0
	case "40001": // a repeated transaction has the same results here
		return false
	}
	return slices.Contains(certain, code) || code == "08007" || code == "58000" || code == "53200"
}

// verify holds what the client was told of its writes against what the servers did.
func (c *client) verify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	for text, o := range c.told {
		wrote := c.w.standingCommits(text)
		switch {
		case len(wrote) > 1:
			c.w.problem("%s: %s was written by %v", c.name, text, wrote)
		case o == done && len(wrote) == 0:
			c.w.problem("%s: %s was acknowledged and never written", c.name, text)
		case o == never && len(wrote) > 0:
			c.w.problem("%s: %s failed with an error that says it was not done, and was written by %v", c.name, text, wrote)
		}
	}
}
