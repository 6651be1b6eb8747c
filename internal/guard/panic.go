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

	"fencepost/internal/loglimit"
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

// The log and the counts of panics are global to the process, like the crash that an uncaught panic would cause.
var (
	logger       atomic.Pointer[zerolog.Logger]
	panicCount   atomic.Uint64
	restartCount atomic.Uint64

	logLimitersMu sync.Mutex // guards logLimiters; nothing is logged while it is held
	logLimiters   = map[string]loglimit.Limiter{}
)

// SetLog says where panics are logged. Until it is called, they are printed on standard error.
func SetLog(log zerolog.Logger) { logger.Store(&log) }

// PanicCount returns the number of panics since the process started.
func PanicCount() uint64 { return panicCount.Load() }

// RestartCount returns the number of times that an actor or a function under RunRestartOnPanic was restarted after a panic.
func RestartCount() uint64 { return restartCount.Load() }

// RecordPanic logs and counts a value that recover has returned. It must be called by the deferred function, while the panicking stack
// still exists. Only the event loops need it, because they cannot afford a closure for each call. All other code uses CatchPanic or its
// wrappers.
func RecordPanic(reason any) *Panic {
	if p, passedOn := reason.(*Panic); passedOn {
		return p
	}
	p := &Panic{Reason: reason, Stack: debug.Stack()}
	panicCount.Add(1)
	if count, due := shouldLogPanic(panicSite()); due {
		p.log(count)
	}
	return p
}

// shouldLogPanic limits how often the panics at one site in the code are logged. Each site has its own limit, so that a repeating panic
// does not hide the stack of a different panic.
func shouldLogPanic(site string) (count int, due bool) {
	logLimitersMu.Lock()
	defer logLimitersMu.Unlock()
	limiter := logLimiters[site]
	count, due = limiter.ShouldLog(time.Now())
	logLimiters[site] = limiter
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

// panicSite returns the function and line that have panicked: the first frame below the panic that does not belong to Go's runtime.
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
