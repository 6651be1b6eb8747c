package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// goTest returns the events of a real go test that fails. It runs in a copy of testdata/failing whose files have lost the suffix .txt,
// which hides them from the audit and from the linters.
func goTest(t *testing.T, args ...string) string {
	t.Helper()
	module := t.TempDir()
	if err := os.CopyFS(module, os.DirFS("testdata/failing")); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(module, func(name string, _ fs.DirEntry, err error) error {
		if plain, ok := strings.CutSuffix(name, ".txt"); ok {
			return os.Rename(name, plain)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "go", append([]string{"test", "-json", "-vet=off", "-count=1"}, args...)...)
	cmd.Dir = module
	if slices.Contains(args, "-race") {
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=1")
	}
	events, err := cmd.Output()
	if _, hasFailed := errors.AsType[*exec.ExitError](err); !hasFailed || len(events) == 0 {
		t.Fatalf("go test %s: %v\n%s", args, err, events)
	}
	return string(events)
}

// summaryOf returns the summary of a folder of results with these files.
func summaryOf(t *testing.T, files map[string]string) string {
	t.Helper()
	results := fstest.MapFS{}
	for name, text := range files {
		results[name] = &fstest.MapFile{Data: []byte(text)}
	}
	var out strings.Builder
	if err := summarize(results, &out); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out.String(), "\n"); n > 38 {
		t.Errorf("the summary has %d lines:\n%s", n, &out)
	}
	return out.String()
}

func expectParts(t *testing.T, summary string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(summary, part) {
			t.Errorf("%q is missing:\n%s", part, summary)
		}
	}
}

func TestSummaryNamesEachKindOfFailure(t *testing.T) {
	for name, c := range map[string]struct {
		args    []string
		count   int      // of the failures
		oneLine string   // an expression for the line that remains among many other failures
		details []string // for a summary with room to spare
	}{
		"an error between long logs": {
			args: []string{"-run=TestError|TestPasses", "./kinds"}, count: 1,
			oneLine: `kinds TestError: kinds_test.go:\d+: got 2`, details: []string{"want 1", "the second error", "the last log"},
		},
		"subtests": {
			args: []string{"-run=TestSubtests", "./kinds"}, count: 1,
			oneLine: `kinds TestSubtests/first: kinds_test.go:\d+: first is wrong`, details: []string{"TestSubtests/second: ", "second is wrong"},
		},
		"a panic in a test": {
			args: []string{"-run=TestPanics", "./kinds"}, count: 1,
			oneLine: `kinds TestPanics: panic: boom`, details: []string{"kinds_test.go:"},
		},
		"a panic in a goroutine": {
			args: []string{"-run=TestGoroutinePanics", "./kinds"}, count: 1,
			oneLine: `kinds ended during TestGoroutinePanics: panic: boom`, details: []string{"kinds_test.go:"},
		},
		"a timeout after an error": {
			args: []string{"-run=TestError|TestWaitsForItsTurn|TestHangs", "-timeout=3s", "./kinds"}, count: 2,
			oneLine: `kinds ended during TestHangs: panic: test timed out after 3s`, details: []string{"got 2"},
		},
		"a signal": {
			args: []string{"-run=TestIsKilled", "./kinds"}, count: 1,
			oneLine: `kinds ended during TestIsKilled: signal: killed`,
		},
		"a data race": {
			args: []string{"-race", "-run=TestRaces", "./kinds"}, count: 1,
			oneLine: `kinds TestRaces: WARNING: DATA RACE`, details: []string{"Previous write", "kinds_test.go:"},
		},
		"TestMain": {
			args: []string{"./leaks"}, count: 1,
			oneLine: `leaks: a goroutine is left`,
		},
		"a package that two tests need does not build": {
			args: []string{"./broken", "./importer"}, count: 1,
			oneLine: `broken does not build: broken/broken.go:\d+:\d+: undefined: missing`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			events := goTest(t, c.args...)
			alone := summaryOf(t, map[string]string{"test.failed": "", "test.json": events})
			expectParts(t, alone, c.details...)
			if n := strings.Count(alone, "\nFAIL "); n != c.count {
				t.Errorf("%d failures, want %d:\n%s", n, c.count, alone)
			}

			crowded := summaryOf(t, map[string]string{"test.failed": "", "test.json": events + failedTestEvents(50)})
			if !regexp.MustCompile("(?m)^FAIL make test: " + c.oneLine).MatchString(crowded) {
				t.Errorf("no line matches %q:\n%s", c.oneLine, crowded)
			}
		})
	}
}

// failedTestEvents returns the events of so many failed tests, each with a message of two lines.
func failedTestEvents(count int) string {
	var events strings.Builder
	for i := range count {
		for _, e := range []event{
			{Action: printed, OutputType: errorBegins, Output: fmt.Sprintf("got %d\n", i)},
			{Action: printed, OutputType: errorContinues, Output: strings.Repeat("long ", 1000)},
			{Action: failed},
		} {
			e.Package = "fencepost/many"
			e.Test = fmt.Sprintf("Test%d", i)
			json.NewEncoder(&events).Encode(e)
		}
	}
	return events.String()
}

func TestSummaryCountsWhatDoesNotFit(t *testing.T) {
	for _, count := range []int{1, 12, 18, 19, 36, 37, 38, 200} {
		summary := summaryOf(t, map[string]string{"test.failed": "", "test.json": failedTestEvents(count)})
		named := count
		if count > 37 {
			named = 36
			expectParts(t, summary, fmt.Sprintf("... and %d more failures\n", count-named))
		}
		for i := range named {
			expectParts(t, summary, fmt.Sprintf("many Test%d", i), fmt.Sprintf("got %d\n", i))
		}
		if strings.Contains(summary, strings.Repeat("long ", 100)) {
			t.Errorf("a long line is not cut:\n%s", summary)
		}
	}
}

func TestSummaryOfStepsWithoutAFailedTest(t *testing.T) {
	progress := strings.Repeat("still working\n", 100)
	const makeGivesUp = "exit status 1\nmake[1]: *** [Makefile:72: lint] Error 1\n"
	files := map[string]string{
		"lint.failed":     "",
		"lint.log":        "a/a.go:3:2: x is unused (unused)\n" + progress + makeGivesUp,
		"test-pam.failed": "",
		"test-pam.json":   `{"Action":"pass","Package":"fencepost/a"}`,
		"test-pam.log":    progress + "E: Unable to locate package\n\n" + makeGivesUp,
		"vet.log":         "this step has passed",
	}
	expectParts(t, summaryOf(t, files), "FAIL make lint\n    a/a.go:3:2: x is unused", "FAIL make test-pam\n", "    E: Unable to locate package\n")

	files["race-actors.failed"] = ""
	files["race-actors.json"] = failedTestEvents(50)
	expectParts(t, summaryOf(t, files), "FAIL make lint: a/a.go:3:2: x is unused", "FAIL make test-pam: E: Unable to locate package\n", "and 16 more")

	if summary := summaryOf(t, map[string]string{"vet.log": "this step has passed"}); summary != "" {
		t.Errorf("nothing has failed:\n%s", summary)
	}
}
