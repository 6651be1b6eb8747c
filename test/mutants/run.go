package main

import (
	"bufio"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/test/mutants/active"
)

// longestSilence is the time without an event after which the package's tests count as hanging.
func (p *testPackage) longestSilence() time.Duration {
	if p.folder == "test/twins" || p.folder == "test/hasim" { // One test runs hundreds of scripts or histories.
		return 10 * time.Minute
	}
	return 2 * poll.Patience
}

// testEvent matches a line in which a test binary reports on a test or subtest. The flag -test.v=test2json marks these lines with ^V.
var testEvent = regexp.MustCompile(`\x16(?:===|---) (RUN|PAUSE|CONT|PASS|SKIP|FAIL):? +(\S+)`)

// result is the outcome of one run of a test binary.
type result struct {
	ok     bool
	passed []string // These test functions have passed or were skipped.
	// suspects are the tests to repeat after a failure: the subtest that failed and its function, or the functions that
	// were running when the process crashed or hung.
	suspects []string
}

// run runs the package's tests with these mutants switched on, until the first failure.
func (p *testPackage) run(mutants []*mutant, flags ...string) (_ result, err error) {
	defer try.Catch(&err)
	command := exec.Command(try.Get(p.binary()), append(flags, "-test.v=test2json")...)
	command.Dir = p.folder
	command.Env = append(os.Environ(), active.Variable+"="+numbers(mutants))
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output := try.Get(command.StdoutPipe())
	try.To(command.Start())

	// The servers and programs that a test has started end with its process.
	kill := func() { _ = command.Process.Kill() }
	silence := time.AfterFunc(p.longestSilence(), func() {
		kill()
		output.Close()
	})
	defer silence.Stop()

	progress := testProgress{running: map[string]bool{}}
	lines := bufio.NewReader(output)
	for progress.failed == "" {
		line, err := lines.ReadString('\n')
		if err != nil {
			break
		}
		if progress.read(line) {
			silence.Reset(p.longestSilence())
		}
	}
	if progress.failed != "" {
		kill()
	}
	exitErr := command.Wait()
	return result{ok: exitErr == nil && progress.failed == "", passed: progress.passed, suspects: progress.suspects()}, nil
}

func numbers(mutants []*mutant) string {
	var list []string
	for _, m := range mutants {
		list = append(list, strconv.Itoa(m.number))
	}
	return strings.Join(list, ",")
}

// testProgress follows the output of a test binary.
type testProgress struct {
	running map[string]bool // Its keys are test functions.
	passed  []string
	failed  string // It may be a subtest.
	// hasTimedOut says that -test.timeout has passed. The tests were then slow as a whole, and none of them is a suspect.
	hasTimedOut bool
}

// read reports whether the line is an event of a test.
func (p *testProgress) read(line string) bool {
	if strings.HasPrefix(line, "panic: test timed out") {
		p.hasTimedOut = true
	}
	match := testEvent.FindStringSubmatch(line)
	if match == nil {
		return false
	}
	action, name := match[1], match[2]
	switch {
	case action == "FAIL":
		p.failed = name
	case name != functionOf(name):
	case action == "RUN" || action == "CONT":
		p.running[name] = true
	case action == "PAUSE":
		delete(p.running, name)
	default:
		delete(p.running, name)
		p.passed = append(p.passed, name)
	}
	return true
}

func (p *testProgress) suspects() []string {
	if p.hasTimedOut {
		return nil
	}
	if p.failed != "" {
		return slices.Compact([]string{p.failed, functionOf(p.failed)})
	}
	return slices.Sorted(maps.Keys(p.running))
}

// functionOf returns the test itself, or the one that a subtest belongs to.
func functionOf(test string) string {
	function, _, _ := strings.Cut(test, "/")
	return function
}

// only is the flag that selects one test or subtest.
func only(test string) string {
	return "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

// without is the flag that skips these test functions.
func without(functions []string) string {
	return "-test.skip=^(" + strings.Join(functions, "|") + ")$"
}
