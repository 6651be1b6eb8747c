// Package debian takes single programs from a newer Debian than the machine's, without touching the machine's packages:
// apt runs with folders of its own on the mirror the machine is set up for, and fetches the package and the shared
// libraries it names, which start under their own dynamic loader. What was fetched stays in the user's cache folder.
package debian

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// suites are asked in this order: the newest first.
var suites = []string{"unstable", "testing", "stable"}

// PgBouncer is one that is worth comparing with: 1.21 brought prepared statements in transaction mode.
var PgBouncer = Program{Name: "pgbouncer", Path: "usr/sbin/pgbouncer", Version: "-V", Oldest: [2]int{1, 21}}

// HAProxy is the load balancer.
var HAProxy = Program{Name: "haproxy", Path: "usr/sbin/haproxy", Version: "-v", Oldest: [2]int{2, 4}}

// Prometheus evaluates alert rules.
var Prometheus = Program{Name: "prometheus", Path: "usr/bin/prometheus", Version: "--version", Oldest: [2]int{2, 26}}

// Program is a program of a package that is named like it.
type Program struct {
	Name    string // of the package and of the file
	Path    string // in the package, without the leading slash
	Version string // the argument that has it print its version and end
	Oldest  [2]int // the first version, major and minor, that will do
}

// Find returns the command line of a program, and where it is from: the machine's own ("installed") if it is recent
// enough, else one from a newer Debian ("Debian" and the suite), a copy in dir, which any account may run if it may enter
// dir. That one is fetched unless an earlier call did, blocking on the mirror until ctx ends.
func Find(ctx context.Context, dir string, p Program) (argv []string, source string, err error) {
	for _, file := range []string{p.Name, "/" + p.Path} {
		path, err := exec.LookPath(file)
		if err != nil {
			continue
		}
		if out, err := exec.Command(path, p.Version).CombinedOutput(); err == nil && p.recent(string(out)) {
			return []string{path}, "installed", nil
		}
	}
	argv, suite, err := p.get(ctx, dir, p.Name, suites...)
	if err != nil {
		return nil, "", fmt.Errorf("get Debian's newest %s: %w", p.Name, err)
	}
	return argv, "Debian " + suite, nil
}

// From returns the command line of a program of one suite, whatever its version: a copy in dir, fetched as Find does.
func From(ctx context.Context, dir string, p Program, suite string) ([]string, error) {
	argv, _, err := p.get(ctx, dir, p.Name+"-"+suite, suite)
	return argv, err
}

var versionNumber = regexp.MustCompile(`(\d+)\.(\d+)`)

// recent reports whether what a program says of its version is that of one that will do.
func (p Program) recent(says string) bool {
	m := versionNumber.FindStringSubmatch(says)
	if m == nil {
		return false
	}
	major, _ := strconv.Atoi(m[1])
	minor, _ := strconv.Atoi(m[2])
	return slices.Compare([]int{major, minor}, p.Oldest[:]) >= 0
}

func (p Program) get(ctx context.Context, dir, cached string, suites ...string) (argv []string, suite string, err error) {
	defer try.Catch(&err)
	cache := try.Get(os.UserCacheDir())
	cache = filepath.Join(cache, "fencepost-bench", cached)
	try.To(pgcluster.Once(ctx, cache, func(tmp string) error { return p.fetch(ctx, tmp, suites) }))
	// The server account cannot read the home folder of root, hence the copy.
	to := filepath.Join(dir, p.Name+"-debian")
	try.To(os.CopyFS(to, os.DirFS(cache)))
	b, _ := os.ReadFile(filepath.Join(cache, "suite"))
	return p.loaded(to), strings.TrimSpace(string(b)), p.runs(to)
}

//go:embed fetch.sh
var script string

func (p Program) fetch(ctx context.Context, to string, suites []string) error {
	var errs []error
	for _, suite := range suites {
		out, err := exec.CommandContext(ctx, "bash", "-c", script, "fetch", p.Name, p.Path, p.Version, suite, to).CombinedOutput()
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w: %s", suite, err, out))
	}
	return errors.Join(errs...)
}

// loaded is the command line that runs the program of a folder made by fetch.
func (p Program) loaded(dir string) []string {
	return []string{filepath.Join(dir, "ld.so"), "--library-path", dir, filepath.Join(dir, p.Name)}
}

// runs starts the program of such a folder to see whether it can.
func (p Program) runs(dir string) error {
	argv := append(p.loaded(dir), p.Version)
	return program.Run(exec.Command(argv[0], argv[1:]...))
}
