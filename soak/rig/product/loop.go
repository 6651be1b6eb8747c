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

// ErrNoRing says that a Fencepost was told to use io_uring and does not.
var ErrNoRing = errors.New(`event_loop is "io_uring", but the process has no io_uring`)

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

// awaitRing keeps a run that is meant for io_uring from passing on epoll. It looks at the open files, since not every run has a console or
// a log with warnings; the log only shortens the wait.
func (f *Fencepost) awaitRing(ctx context.Context, p *program.Process) error {
	text, err := os.ReadFile(f.File)
	if err != nil || f.config.MayFallBack || !strings.Contains(string(text), `event_loop = "io_uring"`) {
		return err
	}
	var refused error
	err = p.Await(ctx, startLimit, func(context.Context) error {
		for line := range strings.Lines(f.Log()) {
			if strings.Contains(line, "io_uring is not available") {
				refused = fmt.Errorf("%s: %w: %s", f.Name, ErrNoRing, strings.TrimSpace(line))
			}
		}
		if refused != nil || hasUsedRing(p.PID()) {
			return nil //nolint:nilerr // the wait is over; refused is returned below
		}
		return ErrNoRing
	})
	return errors.Join(err, refused)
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
