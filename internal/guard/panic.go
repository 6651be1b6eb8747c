package guard

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/seldom"
)

// Panic is a panic that has been caught, logged and counted. To pass it on, panic with it; it is not counted again.
type Panic struct {
	Reason any
	Stack  []byte
}

// Error leaves out the stack, because the text may reach a client.
func (p *Panic) Error() string { return fmt.Sprint("panic: ", p.Reason) }

// Unwrap returns the reason if that is an error.
func (p *Panic) Unwrap() error {
	err, _ := p.Reason.(error)
	return err
}

// The record of panics belongs to the process, as the crash would that it replaces.
var (
	logger   atomic.Pointer[zerolog.Logger]
	caught   atomic.Uint64
	restarts atomic.Uint64

	sitesMu sync.Mutex // guards sites; nothing is logged while it is held
	sites   = map[string]seldom.Line{}
)

// SetLog says where panics are logged. Until it is called, they are printed on standard error.
func SetLog(log zerolog.Logger) { logger.Store(&log) }

// Count returns the number of panics since the process started.
func Count() uint64 { return caught.Load() }

// Restarts returns the number of times that an actor or a loop was restarted after a panic.
func Restarts() uint64 { return restarts.Load() }

// Caught logs and counts what recover has returned. It must be called by the deferred function, while the stack still exists.
// Only the event loops need it, because they cannot afford a closure for each call. Everything else uses Run.
func Caught(reason any) *Panic {
	if p, passedOn := reason.(*Panic); passedOn {
		return p
	}
	p := &Panic{Reason: reason, Stack: debug.Stack()}
	caught.Add(1)
	if count, due := isDue(panicSite()); due {
		p.log(count)
	}
	return p
}

// isDue counts each site by itself, so that a panic which repeats does not hide the stack of another.
func isDue(site string) (count int, due bool) {
	sitesMu.Lock()
	defer sitesMu.Unlock()
	line := sites[site]
	count, due = line.Due(time.Now())
	sites[site] = line
	return count, due
}

func (p *Panic) log(count int) {
	defer func() {
		if recover() != nil { // The log itself may be what panics.
			p.print()
		}
	}()
	log := logger.Load()
	if log == nil {
		p.print()
		return
	}
	log.Error().Str("reason", fmt.Sprint(p.Reason)).Int("count", count).Bytes("stack", p.Stack).Msg("panic recovered")
}

func (p *Panic) print() { fmt.Fprintf(os.Stderr, "%v, stack %q\n", p, p.Stack) }

// panicSite returns the first frame below the panic that is not the runtime's.
func panicSite() string {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	belowPanic := false
	for {
		frame, more := frames.Next()
		inRuntime := strings.HasPrefix(frame.Function, "runtime.")
		if !more || belowPanic && !inRuntime {
			return fmt.Sprint(frame.Function, ":", frame.Line)
		}
		belowPanic = belowPanic || frame.Function == "runtime.gopanic"
	}
}
