// Package trap is compiled into a Fencepost whose sources a test has instrumented. It panics where that test says.
//
// The test writes an order into a file beside the settings file, and reads in another file what has happened.
package trap

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// The suffixes of the two files.
const (
	OrderFile   = ".order"
	JournalFile = ".journal"
)

// An order is one of these words, a space, and an argument.
const (
	Everywhere = "everywhere" // each site panics once; the argument only tells one order from another
	Always     = "always"     // the site that the argument names panics each time
	Nowhere    = "nowhere"
)

// A line of the journal is one of these words, a space, and an order or a site.
const (
	Obeyed   = "obeyed"
	Sprung   = "sprung"
	RanAgain = "again"
)

// Reason begins the text of each panic.
const Reason = "planted at "

var (
	settingsFile = os.Args[len(os.Args)-1]
	watching     sync.Once

	mu     sync.Mutex // guards what follows
	order  string
	visits map[string]int // since the order
)

func watchOrders() {
	readOrder()
	go func() {
		for range time.Tick(10 * time.Millisecond) {
			readOrder()
		}
	}()
}

func readOrder() {
	text, _ := os.ReadFile(settingsFile + OrderFile) // There may be none yet.
	mu.Lock()
	defer mu.Unlock()
	if len(text) > 0 && string(text) != order {
		order = string(text)
		visits = map[string]int{}
		note(Obeyed, order)
	}
}

func note(word, subject string) {
	journal, err := os.OpenFile(settingsFile+JournalFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil { // Otherwise the test misses the line, and fails.
		defer journal.Close()
		fmt.Fprintln(journal, word, subject)
	}
}

// At panics if the present order says so.
func At(site string) {
	watching.Do(watchOrders)
	mu.Lock()
	defer mu.Unlock()
	isAlways := order == Always+" "+site
	if !isAlways && !strings.HasPrefix(order, Everywhere) {
		return
	}
	visits[site]++
	if isAlways || visits[site] == 1 {
		note(Sprung, site)
		panic(Reason + site)
	}
	if visits[site] == 2 {
		note(RanAgain, site)
	}
}

// Before returns work with a site at its beginning.
func Before(site string, work func()) func() {
	return func() {
		At(site)
		work()
	}
}

// Receive is called at the beginning of an actor's Receive, and its result at the end. Started panics before it is handled, and all other
// messages afterwards.
func Receive(name string, ctx actor.Context) (atEnd func()) {
	kind := "message"
	switch ctx.Message().(type) {
	case *actor.Started:
		At("Started " + name)
		return func() {}
	case *actor.Restarting, *actor.Stopping, *actor.Stopped, *actor.Terminated:
		kind = strings.TrimPrefix(fmt.Sprintf("%T", ctx.Message()), "*actor.")
	}
	return func() { At(kind + " " + name) }
}

// LongestPause shortens the backoff while every site panics, because one actor then fails dozens of times in a row.
func LongestPause(usual time.Duration) time.Duration {
	mu.Lock()
	defer mu.Unlock()
	if strings.HasPrefix(order, Everywhere) {
		return 100 * time.Millisecond
	}
	return usual
}
