package main

import (
	"cmp"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// failure is something that has failed: a test function with its subtests, a package, or a step that names no test.
type failure struct {
	title string
	lines []line // in the order in which they were printed
}

// line is one line of output. If a failure has more lines than there is room for, those with the lowest ranks are shown.
type line struct {
	text string
	rank int
}

// The first line of a message has one of these ranks, and each further line has the next higher one. So a long message cannot hide
// the beginning of another.
const (
	rankOfCrash = -1
	rankOfError = 0
	rankOfRest  = 1 << 30 // for what a test has only logged, counted from its end
)

// crashBegins matches what Go's runtime and the race detector print. The logs of a test are indented, so they do not match.
var crashBegins = regexp.MustCompile(`^(panic: |fatal error: |SIG[A-Z]+: |WARNING: DATA RACE|(FATAL: )?ThreadSanitizer|signal: )`)

// failureReader collects the failures in the events of go test.
type failureReader struct {
	failures    []*failure
	functions   map[test]*failure   // of the packages that are running
	output      map[string][]event  // by folder, of the package and of its tests that have not ended
	running     map[test]bool       // without the tests that wait for their turn
	buildOutput map[string][]string // by import path; a failed build is removed once it has been reported
}

func readFailures(run io.Reader) ([]*failure, error) {
	r := &failureReader{
		functions:   map[test]*failure{},
		output:      map[string][]event{},
		running:     map[test]bool{},
		buildOutput: map[string][]string{},
	}
	err := readEvents(run, r.handle)
	return r.failures, err
}

func (r *failureReader) handle(e event) {
	t := e.test()
	switch e.Action {
	case compilerPrinted:
		r.buildOutput[e.ImportPath] = append(r.buildOutput[e.ImportPath], e.Output)
	case printed:
		if e.OutputType != frame {
			r.output[t.folder] = append(r.output[t.folder], e)
		}
	case began, continued:
		r.running[t] = true
	case paused:
		delete(r.running, t)
	case passed, failed, skipped:
		if t.name == "" {
			r.endPackage(t, e)
		} else {
			r.endTest(t, e.Action)
		}
	}
}

func (r *failureReader) endTest(t test, action string) {
	delete(r.running, t)
	var own, others []event
	for _, e := range r.output[t.folder] {
		if e.Test == t.name {
			own = append(own, e)
		} else {
			others = append(others, e)
		}
	}
	r.output[t.folder] = others
	if action != failed {
		return
	}

	// Subtests end before their function, so the title names the first subtest that has failed.
	lines := rankOutput(own)
	f := r.functions[t.function()]
	if f == nil {
		r.functions[t.function()] = r.add(t.String(), lines)
		return
	}
	for _, l := range lines {
		if l.rank == rankOfError {
			l.text = t.name + ": " + l.text
		}
		f.lines = append(f.lines, l)
	}
}

func (r *failureReader) endPackage(pkg test, e event) {
	switch {
	case e.FailedBuild != "":
		r.blameBuild(e.FailedBuild)
	case e.Action == failed:
		r.blamePackage(pkg)
	}
	delete(r.output, pkg.folder)
	maps.DeleteFunc(r.running, func(t test, _ bool) bool { return t.folder == pkg.folder })
	maps.DeleteFunc(r.functions, func(t test, _ *failure) bool { return t.folder == pkg.folder })
}

// blameBuild reports a package that does not compile. It does so once, however many packages import it.
func (r *failureReader) blameBuild(importPath string) {
	output, isNew := r.buildOutput[importPath]
	if !isNew {
		return
	}
	delete(r.buildOutput, importPath)
	name, _, _ := strings.Cut(importPath, " ") // The name of the test program may follow.
	r.add(folderOf(name)+" does not build", rankLog(strings.Join(output, "")))
}

// blamePackage reports what the failed tests of a package do not explain: a crash, a timeout, or a failure in TestMain.
func (r *failureReader) blamePackage(pkg test) {
	lines := rankOutput(r.output[pkg.folder])
	unfinished := namesIn(r.running, pkg)
	hasCrashed := slices.ContainsFunc(lines, func(l line) bool { return l.rank == rankOfCrash })
	switch {
	case len(unfinished) > 0:
		r.add(pkg.folder+" ended during "+strings.Join(unfinished, ", "), lines)
	case hasCrashed || len(namesIn(r.functions, pkg)) == 0:
		r.add(pkg.folder, lines)
	}
}

func (r *failureReader) add(title string, lines []line) *failure {
	f := &failure{title, lines}
	r.failures = append(r.failures, f)
	return f
}

// namesIn returns the names of the test functions of one package among the keys of a map.
func namesIn[V any](tests map[test]V, pkg test) []string {
	var names []string
	for t := range tests {
		if t.folder == pkg.folder {
			names = append(names, t.function().name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rankOutput ranks what tests have printed: a crash first, then their errors, and then their logs.
func rankOutput(output []event) []line {
	var lines []line
	next, inCrash := 0, false
	for i, e := range output {
		text := strings.TrimSpace(e.Output)
		switch {
		case text == "":
			continue
		case crashBegins.MatchString(e.Output) && !inCrash:
			next, inCrash = rankOfCrash, true
		case e.OutputType == errorBegins:
			next, inCrash = rankOfError, false
		case e.OutputType != errorContinues && !inCrash:
			next = rankOfRest + len(output) - i
		}
		lines = append(lines, line{text, next})
		next++
	}
	return lines
}

var (
	// diagnostic matches a finding of the compiler, of vet or of the linters.
	diagnostic = regexp.MustCompile(`^(vet: )?\S+\.go:\d+:\d+: `)

	// onlyExitCode matches the lines with which make and go run say no more than that a command has failed.
	onlyExitCode = regexp.MustCompile(`^(make(\[\d+\])?: \*\*\* .* Error \d+|exit status \d+)$`)
)

// rankLog ranks the output of a command that is no test: its diagnostics first, and then the rest from the end.
func rankLog(log string) []line {
	var lines []line
	texts := strings.Split(log, "\n")
	for i, text := range texts {
		switch {
		case strings.TrimSpace(text) == "" || onlyExitCode.MatchString(text):
		case diagnostic.MatchString(text):
			lines = append(lines, line{text, rankOfError})
		default:
			lines = append(lines, line{text, rankOfRest + len(texts) - i})
		}
	}
	return lines
}

// best returns the texts of the count lines with the lowest ranks, in their original order.
func (f *failure) best(count int) []string {
	indexes := make([]int, len(f.lines))
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(f.lines[a].rank, f.lines[b].rank) })

	var texts []string
	for _, i := range slices.Sorted(slices.Values(indexes[:min(count, len(indexes))])) {
		texts = append(texts, f.lines[i].text)
	}
	return texts
}
