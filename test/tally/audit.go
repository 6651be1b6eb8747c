package main

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// results are what all runs together have reported.
type results struct {
	passed  map[test]bool
	skipped map[test]string // with the output, which gives the reason
}

// audit checks that each test function in the tree has passed in one of the runs, and so has each subtest that another run skipped.
// The list names the exceptions. Unless excused is nil, the functions whose folder and name it matches need not have run either.
func audit(runs io.Reader, out io.Writer, tree fs.FS, listFile string, excused *regexp.Regexp) error {
	list, err := readList(tree, listFile)
	if err != nil {
		return err
	}
	functions, err := findTests(tree)
	if err != nil {
		return err
	}
	r, err := readResults(runs)
	if err != nil {
		return err
	}

	var problems, leftOut []string
	for _, e := range list {
		if e.message == "" && !slices.Contains(functions, e.test.function()) {
			problems = append(problems, fmt.Sprintf("%s is listed, but there is no such test", e.test))
		}
	}
	for _, t := range r.missing(functions) {
		if e, ok := list.find(t, r.skipped[t]); ok {
			leftOut = append(leftOut, fmt.Sprintf("%s (%s)", t, e.runBy))
			continue
		}
		if excused != nil && excused.MatchString(t.function().String()) {
			leftOut = append(leftOut, fmt.Sprintf("%s (matches %s)", t, excused))
			continue
		}
		problems = append(problems, strings.TrimSpace(fmt.Sprintf("%s has not passed in any run\n%s", t, r.skipped[t])))
	}
	notPassed := slices.DeleteFunc(slices.Clone(functions), func(t test) bool { return r.passed[t] })
	fmt.Fprintf(out, "%d of %d test functions have passed\n", len(functions)-len(notPassed), len(functions))
	if len(problems) > 0 {
		return fmt.Errorf("make these tests run and pass, or correct %s (%d in all):\n%s", listFile, len(problems), strings.Join(problems, "\n"))
	}
	for _, line := range leftOut { // After a failure, these lines would bury it.
		fmt.Fprintln(out, "left out:", line)
	}
	return nil
}

func readResults(runs io.Reader) (results, error) {
	r := results{passed: map[test]bool{}, skipped: map[test]string{}}
	output := map[test]string{}
	err := readEvents(runs, func(e event) {
		t := e.test()
		if t.name == "" {
			return
		}
		switch e.Action {
		case printed:
			if e.OutputType != frame {
				output[t] += e.Output
			}
			return
		case passed:
			r.passed[t] = true
		case skipped:
			r.skipped[t] = output[t]
		}
		delete(output, t)
	})
	return r, err
}

// missing returns the functions and the skipped subtests that have not passed in any run.
func (r results) missing(functions []test) []test {
	all := slices.AppendSeq(slices.Clone(functions), maps.Keys(r.skipped))
	all = slices.DeleteFunc(all, func(t test) bool { return r.passed[t] })
	slices.SortFunc(all, func(a, b test) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(all)
}

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// findTests reads the files themselves, because go list would miss those with a build tag and those of other modules.
func findTests(tree fs.FS) ([]test, error) {
	var found []test
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "out" || name == ".git"):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		for _, match := range testFunction.FindAllStringSubmatch(string(text), -1) {
			if match[1] != "TestMain" {
				found = append(found, test{path.Dir(name), match[1]})
			}
		}
		return err
	})
	return found, err
}
