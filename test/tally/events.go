package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

// event is one line of go test -json. "go doc test2json" and "go help buildjson" describe it.
type event struct {
	Action      string
	Package     string
	Test        string
	Output      string
	OutputType  string
	Elapsed     float64
	ImportPath  string // of the package that the compiler's output is about
	FailedBuild string // the ImportPath whose build has kept this package from running
}

// The actions that matter here.
const (
	started         = "start" // of a package
	began           = "run"   // of a test
	paused          = "pause"
	continued       = "cont"
	printed         = "output"
	compilerPrinted = "build-output"
	passed          = "pass"
	failed          = "fail"
	skipped         = "skip"
)

// The types of output. What a test only logs has none.
const (
	frame          = "frame" // such as "=== RUN"
	errorBegins    = "error"
	errorContinues = "error-continue"
)

// test names a test or a subtest. Without a name it stands for the package.
type test struct {
	folder string
	name   string
}

func (t test) String() string { return strings.TrimSpace(t.folder + " " + t.name) }

// function is the test itself, or the one that a subtest belongs to.
func (t test) function() test {
	name, _, _ := strings.Cut(t.name, "/")
	return test{t.folder, name}
}

func (e event) test() test {
	return test{folderOf(e.Package), e.Test}
}

func folderOf(importPath string) string { return strings.TrimPrefix(importPath, "fencepost/") }

// readEvents calls handle for each line. A line that is no event becomes output of no package, so that nothing gets lost.
func readEvents(in io.Reader, handle func(event)) error {
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			handle(parseEvent(line))
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func parseEvent(line []byte) event {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		return event{Action: printed, Output: string(line)}
	}
	return e
}
