package main

import (
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// stream turns lines of the form "action folder test output" into events. A dash stands for no test.
func stream(lines ...string) io.Reader {
	var text strings.Builder
	for _, line := range lines {
		words := strings.SplitN(line+" ", " ", 4)
		e := event{Action: words[0], Package: "fencepost/" + words[1], Test: strings.TrimPrefix(words[2], "-"), Output: words[3]}
		json.NewEncoder(&text).Encode(e)
	}
	return strings.NewReader(text.String())
}

func TestReport(t *testing.T) {
	for name, c := range map[string]struct {
		events       io.Reader
		shows, hides string
		counts       string
		fails        bool
	}{
		"passed": {
			events: stream("output a TestA chatter", "pass a TestA/sub", "pass a TestA", "skip a TestB", "pass a -"),
			shows:  "ok    a", hides: "chatter", counts: "1 passed, 0 failed, 1 skipped",
		},
		"a subtest failed": {
			events: stream("output a TestB chatter", "pass a TestB", "output a TestA/sub got 2", "fail a TestA/sub", "fail a TestA", "fail a -"),
			shows:  "got 2", hides: "chatter", counts: "1 passed, 1 failed, 0 skipped", fails: true,
		},
		"a log follows the failure": {
			events: stream("output a TestA/sub     a_test.go:7: got 2\n        a log\n", "fail a TestA/sub", "fail a TestA", "fail a -"),
			shows:  "FAIL  a TestA\n    a_test.go:7: got 2\n0 passed", hides: "ok", counts: "0 passed, 1 failed, 0 skipped", fails: true,
		},
		"a crash": {
			events: stream("output b TestC chatter", "pass a TestB", "output a TestA panic: boom", "fail a -"),
			shows:  "panic: boom", hides: "chatter", counts: "1 passed, 1 failed, 0 skipped", fails: true,
		},
		"a compiler error": {
			events: io.MultiReader(strings.NewReader(`{"Action":"build-output","Output":"x.go:1: undefined"}`+"\n"), stream("fail a -")),
			shows:  "x.go:1: undefined", hides: "build-output", counts: "0 passed, 1 failed, 0 skipped", fails: true,
		},
		"no test": {
			events: strings.NewReader("go: no such package\n"),
			shows:  "go: no such package", hides: "ok", counts: "0 passed, 0 failed, 0 skipped", fails: true,
		},
	} {
		var out strings.Builder
		err := report(c.events, &out, false)
		got := out.String()
		if (err != nil) != c.fails || !strings.Contains(got, c.shows) || strings.Contains(got, c.hides) || !strings.HasSuffix(got, c.counts+"\n") {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

func TestReportBreaksItsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, feed := io.Pipe()
		go func() {
			io.Copy(feed, stream("start a -", "pass a TestA"))
			time.Sleep(25 * time.Second)
			feed.Close()
		}()
		var out strings.Builder
		report(in, &out, false)
		if n := strings.Count(out.String(), "1 passed so far; running a"); n != 2 {
			t.Errorf("%d signs of life in 25 s:\n%s", n, &out)
		}
	})
}

func TestAudit(t *testing.T) {
	source := "//go:build rare\nfunc TestMain(m *testing.M) {}\nfunc TestA(t *testing.T) {}\nfunc FuzzB(f *testing.F) {}\n"
	skipsSubtest := []string{"pass a FuzzB", "output a TestA/sub no tool here", "skip a TestA/sub", "pass a TestA"}
	for name, c := range map[string]struct {
		events  []string
		list    string
		problem string
	}{
		"all passed":              {events: []string{"pass a TestA", "pass a FuzzB"}},
		"never run":               {events: []string{"pass a TestA"}, problem: "a FuzzB has not passed"},
		"run in another package":  {events: []string{"pass a TestA", "pass b FuzzB"}, problem: "a FuzzB has not passed"},
		"failed":                  {events: []string{"pass a TestA", "fail a FuzzB"}, problem: "a FuzzB has not passed"},
		"listed":                  {events: []string{"pass a TestA"}, list: "# comment\na FuzzB | make b | It is long."},
		"skipped, and then run":   {events: []string{"pass a TestA", "skip a FuzzB", "pass a FuzzB"}},
		"skipped subtest":         {events: skipsSubtest, problem: "a TestA/sub has not passed"},
		"listed message":          {events: skipsSubtest, list: `"no tool" | a machine with it | It is rare.`},
		"another listed message":  {events: skipsSubtest, list: `"no ring" | a machine with it | It is rare.`, problem: "no tool here"},
		"listed test is gone":     {events: []string{"pass a TestA", "pass a FuzzB"}, list: "a TestC | make c | It is long.", problem: "no such test"},
		"listed without a reason": {events: []string{"pass a TestA"}, list: "a FuzzB | make b | ", problem: "list:1"},
	} {
		tree := fstest.MapFS{"a/a_test.go": {Data: []byte(source)}, "list": {Data: []byte(c.list)}}
		err := audit(stream(c.events...), io.Discard, tree, "list", nil)
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %v, want %q", name, err, c.problem)
		}
	}
}

func TestAuditExcusesOnlyTheTimedTests(t *testing.T) {
	source := "func TestTimedA(t *testing.T) {}\nfunc TestB(t *testing.T) {}\n"
	tree := fstest.MapFS{"a/a_test.go": {Data: []byte(source)}, "list": {}}
	timed := regexp.MustCompile(" TestTimed")
	for name, c := range map[string]struct {
		events  []string
		excused *regexp.Regexp
		problem string
	}{
		"a timed test in CI":       {events: []string{"pass a TestB"}, excused: timed},
		"a timed test in test-all": {events: []string{"pass a TestB"}, problem: "a TestTimedA has not passed"},
		"another test in CI":       {events: []string{"pass a TestTimedA"}, excused: timed, problem: "a TestB has not passed"},
		"a subtest in CI":          {events: []string{"skip a TestB/TestTimed", "pass a TestB"}, excused: timed, problem: "a TestB/TestTimed has not"},
	} {
		err := audit(stream(c.events...), io.Discard, tree, "list", c.excused)
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %v, want %q", name, err, c.problem)
		}
	}
}

func TestSlowestAddsUpTheRuns(t *testing.T) {
	const runs = `{"Action":"pass","Package":"fencepost/a","Test":"TestA","Elapsed":2}
{"Action":"pass","Package":"fencepost/a","Test":"TestB","Elapsed":3}
{"Action":"pass","Package":"fencepost/a","Elapsed":5}
{"Action":"fail","Package":"fencepost/a","Test":"TestA","Elapsed":2}
{"Action":"fail","Package":"fencepost/a","Elapsed":2}
`
	const want = `seconds  runs  package
      7     2  a
seconds  runs  test
      4     2  a TestA
`
	var out strings.Builder
	if err := slowest(strings.NewReader(runs), &out, 1); err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}
}

// In a worktree of Git, .git is a file.
func TestAuditInAWorktree(t *testing.T) {
	tree := fstest.MapFS{".git": {}, "a/a_test.go": {Data: []byte("func TestA(t *testing.T) {}\n")}, "list": {}}
	if err := audit(stream(), io.Discard, tree, "list", nil); err == nil {
		t.Error("TestA has not run, and the audit has passed")
	}
}
