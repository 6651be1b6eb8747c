package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// longestSilence is how long the report waits before it says what is still running.
const longestSilence = 10 * time.Second

// maxRepeatedMessages is how many messages of a failed test the summary repeats. In its output, the logs of servers bury them.
const maxRepeatedMessages = 10

var firstLineOfMessage = regexp.MustCompile(`(?m)^ +\w+\.go:\d+: .*\n`)

// progress is the state of one run of go test.
type progress struct {
	out      io.Writer
	verbose  bool
	began    time.Time
	spoke    time.Time
	running  map[string]bool // packages, by folder
	output   map[test]string // of what has not ended yet
	counts   map[string]int  // of test functions, by action
	failed   []test
	messages map[test]string // the last ones of each test function that failed
}

// report follows a run of go test. It returns an error if something failed, or if no test ran.
func report(in io.Reader, out io.Writer, verbose bool) error {
	p := &progress{
		out:      out,
		verbose:  verbose,
		began:    time.Now(),
		spoke:    time.Now(),
		running:  map[string]bool{},
		output:   map[test]string{},
		counts:   map[string]int{},
		messages: map[test]string{},
	}
	events := make(chan event)
	ended := make(chan error, 1)
	go func() { ended <- readEvents(in, func(e event) { events <- e }) }()

	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case e := <-events:
			p.handle(e)
		case <-ticker.C:
			p.breakSilence()
		case err := <-ended:
			return errors.Join(err, p.summarize())
		}
	}
}

func (p *progress) handle(e event) {
	t := e.test()
	switch {
	case e.Output != "" && (p.verbose || e.Package == ""): // The compiler's errors belong to no package.
		p.print(e.Output)
	case e.Action == printed:
		p.output[t] += e.Output
	case e.Action == started:
		p.running[t.folder] = true
	case !slices.Contains([]string{passed, failed, skipped}, e.Action):
	case t.name == "":
		p.endPackage(t, e)
	default:
		p.endTest(t, e.Action)
	}
}

func (p *progress) endTest(t test, action string) {
	if action == failed {
		p.print(p.output[t])
		messages := firstLineOfMessage.FindAllString(p.output[t], -1)
		p.messages[t.function()] += strings.Join(messages[max(0, len(messages)-maxRepeatedMessages):], "")
	}
	delete(p.output, t)
	if t != t.function() {
		return
	}
	p.counts[action]++
	if action == failed {
		p.failed = append(p.failed, t)
	}
}

func (p *progress) endPackage(pkg test, e event) {
	delete(p.running, pkg.folder)
	switch e.Action {
	case passed:
		p.line("ok    %-32s %6.1f s", pkg, e.Elapsed)
	case failed:
		p.printUnfinished(pkg.folder)
		p.line("FAIL  %-32s %6.1f s", pkg, e.Elapsed)
		p.blame(pkg)
	}
}

// printUnfinished shows what a package printed outside of the tests that have ended. A crash or a timeout is reported there.
func (p *progress) printUnfinished(folder string) {
	byName := func(a, b test) int { return strings.Compare(a.name, b.name) }
	for _, t := range slices.SortedFunc(maps.Keys(p.output), byName) {
		if t.folder == folder {
			p.print(p.output[t])
		}
	}
}

// blame counts a package as one failure if none of its tests has reported one, as when it does not compile.
func (p *progress) blame(pkg test) {
	if slices.ContainsFunc(p.failed, func(t test) bool { return t.folder == pkg.folder }) {
		return
	}
	p.failed = append(p.failed, pkg)
}

func (p *progress) breakSilence() {
	if time.Since(p.spoke) < longestSilence {
		return
	}
	if len(p.running) == 0 {
		p.line("...   compiling")
		return
	}
	folders := slices.Sorted(maps.Keys(p.running))
	p.line("...   %d passed so far; running %s", p.counts[passed], strings.Join(folders, ", "))
}

func (p *progress) summarize() error {
	for _, t := range p.failed {
		p.line("FAIL  %s", t)
		p.print(p.messages[t])
	}
	p.print(fmt.Sprintf("%d passed, %d failed, %d skipped\n", p.counts[passed], len(p.failed), p.counts[skipped]))
	switch {
	case len(p.failed) > 0:
		return errors.New("the output of the failed tests is above")
	case p.counts[passed] == 0:
		return errors.New("no test has run")
	}
	return nil
}

func (p *progress) line(format string, args ...any) {
	p.print(fmt.Sprintf("%4.0f s  %s\n", time.Since(p.began).Seconds(), fmt.Sprintf(format, args...)))
}

func (p *progress) print(text string) {
	fmt.Fprint(p.out, text)
	p.spoke = time.Now()
}
