package product

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"fencepost/soak/rig/program"
)

// LoopVariable names the environment variable with the event_loop of all settings that name none.
const LoopVariable = "FENCEPOST_E2E_LOOP"

// ErrFellBack says that a Fencepost was told to use io_uring or aio and does not.
var ErrFellBack = errors.New("the process does not use the event_loop of its settings")

func (s Settings) withLoop() Settings {
	kind := os.Getenv(LoopVariable)
	if kind == "" {
		return s
	}
	own := Section{"event_loop": kind}
	maps.Copy(own, s["fencepost"])
	s = maps.Clone(s)
	s["fencepost"] = own
	return s
}

// kindThatMayFallBack finds such an event_loop in a settings file.
var kindThatMayFallBack = regexp.MustCompile(`event_loop = "(io_uring|aio)"`)

// awaitLoopKind keeps a run that is meant for io_uring or aio from passing on epoll. It looks at the process, since not every run has a
// console or a log with warnings; the log only shortens the wait.
func (f *Fencepost) awaitLoopKind(ctx context.Context, p *program.Process) error {
	text, err := os.ReadFile(f.File)
	match := kindThatMayFallBack.FindSubmatch(text)
	if err != nil || f.config.MayFallBack || match == nil {
		return err
	}
	kind := string(match[1])
	var refused error
	err = p.Await(ctx, startLimit, func(context.Context) error {
		for line := range strings.Lines(f.Log()) {
			if strings.Contains(line, kind+" is not available") {
				refused = fmt.Errorf("%s: %w: %s", f.Name, ErrFellBack, strings.TrimSpace(line))
			}
		}
		if refused != nil || LoopKind(p.PID()) == kind {
			return nil //nolint:nilerr // the wait is over; refused is returned below
		}
		return ErrFellBack
	})
	return errors.Join(err, refused)
}

// LoopKind is "io_uring" or "aio" if the kernel shows that a process uses it, and otherwise "epoll".
func LoopKind(pid int) string {
	if hasUsedRing(pid) {
		return "io_uring"
	}
	mappings, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid)) // A process that has ended has none.
	if strings.Contains(string(mappings), "/[aio]") {
		return "aio"
	}
	return "epoll"
}

// takenSubmissions matches what the kernel says about a ring from which it has taken a submission.
var takenSubmissions = regexp.MustCompile(`(?m)^SqHead:\s+[1-9]`)

// hasUsedRing asks for more than an open ring, because a process that may not use its ring has one for a moment too.
func hasUsedRing(pid int) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
	return slices.ContainsFunc(files, func(file string) bool {
		text, _ := os.ReadFile(file) // The process may have closed the file since.
		return takenSubmissions.Match(text)
	})
}
