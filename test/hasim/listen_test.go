package hasim

import (
	"flag"
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

var listenersFlag = flag.Bool("listeners", false, "as in TestListeners: transaction mode, and clients that listen")

// Clients that listen through shared connections hear what a direct connection would, or their session ends.
func TestListeners(t *testing.T) {
	t.Parallel()
	heard := 0
	for seed := range uint64(16) {
		r := play(t, setup{seed: seed, listeners: true}, false)
		r.report(t)
		heard += r.counts.heard
	}
	if heard < 500 {
		t.Errorf("only %d notifications were heard", heard)
	}
}

// listeners is how many clients listen beside the others, in a history that has any.
const listeners = 2

var channelNames = []string{"even", "odd"}

// notification is one that a server has sent. Its payload is its index in world.notified.
type notification struct {
	from *server
	at   time.Time
}

func channelOf(n int) string { return channelNames[n%len(channelNames)] }

// notify is a trigger on every write. With world.mu held.
func (w *world) notify(s *server) {
	n := len(w.notified)
	w.notified = append(w.notified, notification{s, time.Now()})
	s.pg.Notify(channelOf(n), strconv.Itoa(n))
}

// nextNotification is the number that the next one will have.
func (w *world) nextNotification() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.notified)
}

// ear is what a session may expect, in numbers of notifications.
type ear struct {
	owed  map[string]int // from which on it must hear a channel
	until map[string]int // from which on it must not
	next  map[string]int // behind the last one heard
	from  *server        // that it has heard since it last had no channels
}

func newEar() *ear {
	return &ear{owed: map[string]int{}, until: map[string]int{}, next: map[string]int{}}
}

// listen is what a client with an ear does instead of act.
func (c *client) listen() {
	e, channel := c.ear, pick(c.r, channelNames...)
	before := e.until[channel]
	switch n := c.r.IntN(12); {
	case n > 2 && len(e.owed) > 0:
		c.readOne(time.Now())
	case n == 0:
		if delete(e.owed, channel); len(e.owed) == 0 {
			e.from = nil
		}
		if c.does(`UNLISTEN "` + channel + `"`) {
			e.until[channel] = min(before, c.w.nextNotification())
		}
	case n == 1:
		_ = c.does("BEGIN") && c.does(`LISTEN "`+channel+`"`) && c.does("ROLLBACK")
	default:
		e.until[channel] = math.MaxInt
		block := n == 2
		if (!block || c.does("BEGIN")) && c.does(`LISTEN "`+channel+`"`) && (!block || c.does("COMMIT")) {
			if _, ok := e.owed[channel]; !ok {
				e.owed[channel] = c.w.nextNotification()
			}
		}
	}
}

// does runs a statement. After an error the client cannot know what it listens to, and leaves.
func (c *client) does(sql string) bool {
	began := time.Now()
	a := c.ask(&pgproto3.Query{String: sql})
	if a.err != nil {
		c.note(began, a.err)
	}
	if a.err != nil || a.over {
		c.leave()
		return false
	}
	c.think(50 * time.Millisecond)
	return true
}

// hear holds a notification against all that were sent. A listener counts as served when it hears one.
func (c *client) hear(m *pgproto3.NotificationResponse, inBlock bool) {
	c.w.trace(c.name, "< notification %s %s", m.Channel, m.Payload)
	c.w.mu.Lock()
	all := c.w.notified
	c.w.heard++
	c.w.mu.Unlock()
	n, err := strconv.Atoi(m.Payload)
	if c.ear == nil || err != nil || n >= len(all) || m.Channel != channelOf(n) {
		c.w.problem("%s: notification %s %s is not for it", c.name, m.Channel, m.Payload)
		return
	}
	if why := c.ear.objects(n, all); why != "" {
		c.w.problem("%s: notification %d %s", c.name, n, why)
	}
	if inBlock {
		c.w.problem("%s: notification %d came inside a transaction", c.name, n)
	}
	if c.ear.next[m.Channel] = n + 1; len(c.ear.owed) > 0 {
		c.ear.from = all[n].from
	}
	c.worked(all[n].at)
}

// objects says what is wrong with hearing a notification next; "": nothing.
func (e *ear) objects(n int, all []notification) string {
	_, listens := e.owed[channelOf(n)]
	switch {
	case n < e.next[channelOf(n)]:
		return "came twice or out of order"
	case n >= e.until[channelOf(n)]:
		return "is of a channel that it does not listen to"
	case e.from != nil && e.from != all[n].from:
		return "is from another server than the last one, and the session went on"
	case !listens: // until LISTEN is answered its channel may overtake the others (docs/dev/decisions/0012-listen-without-a-pin.md)
		return ""
	}
	for m := range n {
		if since, ok := e.owed[channelOf(m)]; ok && m >= max(since, e.next[channelOf(m)]) && all[m].from == all[n].from {
			return fmt.Sprintf("came, and %d did not", m)
		}
	}
	return ""
}
