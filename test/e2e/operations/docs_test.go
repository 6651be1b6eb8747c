package operations

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

var (
	testFunc   = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	testName   = regexp.MustCompile(`\b(Test[A-Z]\w+)(…?)`)
	makeTarget = regexp.MustCompile("(?m)(?:^    |`)make ([a-z-]+)")
	link       = regexp.MustCompile(`\]\(([^)#:]+)[^):]*\)`)
)

// The tests, targets of make and pages that a page names are there. A test's name may be the beginning of several: TestX….
func TestPages(t *testing.T) {
	t.Parallel()
	var tests []string
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, "_test.go") {
			for _, m := range testFunc.FindAllStringSubmatch(File(t, path), -1) {
				tests = append(tests, m[1])
			}
		}
		return err
	})
	Must(t, err)
	pages, err := filepath.Glob("../../docs/*.md")
	Must(t, err)
	decisions, err := filepath.Glob("../../docs/dev/decisions/*.md")
	Must(t, err)
	for _, path := range decisions {
		if name := filepath.Base(path); name != "index.md" && !strings.Contains(File(t, "../../docs/dev/decisions/index.md"), "("+name+")") {
			t.Errorf("docs/dev/decisions/index.md lacks %s", name)
		}
	}
	forContributors, err := filepath.Glob("../../docs/dev/*.md")
	Must(t, err)
	pages = slices.Concat(pages, forContributors, decisions)
	targets, named := makeTargets(t), 0
	for _, path := range append(pages, "../../README.md", "../../ARCHITECTURE.md", "../../CHANGELOG.md", "../../CONTRIBUTING.md") {
		page := File(t, path)
		if name := testName.FindString(page); name != "" && !slices.Contains([]string{"testing.md", "CONTRIBUTING.md"}, filepath.Base(path)) {
			t.Errorf("%s names %s: names of tests belong to docs/dev/testing.md", path, name)
		}
		for _, m := range testName.FindAllStringSubmatch(page, -1) {
			named++
			if !slices.ContainsFunc(tests, func(n string) bool { return n == m[1] || m[2] != "" && strings.HasPrefix(n, m[1]) }) {
				t.Errorf("%s: there is no test %s", path, m[0])
			}
		}
		for _, m := range makeTarget.FindAllStringSubmatch(page, -1) {
			named++
			if !slices.Contains(targets, m[1]) {
				t.Errorf("%s: there is no make %s", path, m[1])
			}
		}
		for _, m := range link.FindAllStringSubmatch(page, -1) {
			named++
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), m[1])); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
	if named < 100 {
		t.Errorf("they name %d things", named)
	}
}

// makeTargets lists the targets of the Makefile and of the files that it includes.
func makeTargets(t *testing.T) (targets []string) {
	included, err := filepath.Glob("../../*/targets.mk")
	Must(t, err)
	for _, path := range append(included, "../../Makefile") {
		for line := range strings.Lines(File(t, path)) {
			if names, ok := strings.CutPrefix(line, ".PHONY:"); ok {
				targets = append(targets, strings.Fields(names)...)
			}
		}
	}
	return targets
}

// Each alert links to its own entry in the runbook.
func TestRunbookPage(t *testing.T) {
	t.Parallel()
	runbook := File(t, "../../docs/runbook.md")
	rules := strings.Split(File(t, "../../packaging/monitoring/alerts.yml"), "- alert: ")[1:]
	Same(t, "entries in docs/runbook.md", strings.Count(runbook, "\n### Fencepost"), len(rules))
	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		Mentions(t, "the rule of "+name, rule, "runbook: docs/runbook.md#"+strings.ToLower(name)+"\n")
		Mentions(t, "docs/runbook.md", runbook, "\n### "+name+"\n")
	}
}

// docs/dev/testing.md names the tests of what docs/failover.md says.
func TestFailoverPage(t *testing.T) {
	t.Parallel()
	_, tests, _ := strings.Cut(File(t, "../../docs/dev/testing.md"), "\n### Failover\n")
	tests, _, _ = strings.Cut(tests, "\n#")
	if n := len(testName.FindAllString(tests, -1)); n < 20 {
		t.Errorf("docs/dev/testing.md names %d tests for it", n)
	}
}
