package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

const module = "fencepost/"

// testedPackages are the packages whose tests try the mutants. Those that are quicker, or fail sooner, come first.
var testedPackages = []string{
	"./test/e2e/quick", "./internal/...", "./actors/...", "./cluster/...", "./supervisor/...", "./cmd/...", "./test/e2e/...", "./test/twins", "./test/hasim",
}

// testPackage is a package that has tests.
type testPackage struct {
	folder  string
	imports []string               // These are the import paths of all that its tests link.
	binary  func() (string, error) // It compiles the tests with the mutants at the first call.
}

// listTestPackages returns the testedPackages in their order. Their binaries will be in the folder out.
func listTestPackages(overlay, out string) ([]*testPackage, error) {
	var packages []*testPackage
	for _, pattern := range testedPackages {
		listed, err := runGo("list", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, pattern)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(listed) {
			fields := strings.Fields(line)
			folder, isTest := strings.CutSuffix(strings.TrimPrefix(fields[0], module), ".test")
			if isTest && withFolder(packages, folder) == nil {
				binary := sync.OnceValues(func() (string, error) { return compileTests(folder, overlay, out) })
				packages = append(packages, &testPackage{folder: folder, imports: fields[1:], binary: binary})
			}
		}
	}
	return packages, nil
}

func compileTests(folder, overlay, out string) (string, error) {
	binary := filepath.Join(out, "tests", folder+".test")
	_, err := runGo("test", "-c", "-vet=off", "-overlay", overlay, "-ldflags=-s -w", "-gcflags="+module+"test/e2e/...=-l -dwarf=false", "-o", binary, "./"+folder)
	return binary, err
}

func withFolder(packages []*testPackage, folder string) *testPackage {
	for _, p := range packages {
		if p.folder == folder {
			return p
		}
	}
	return nil
}

// nearest returns the mutant's own package, or the first one above it that has tests. It returns nil if there is none.
func nearest(packages []*testPackage, m *mutant) *testPackage {
	for folder := path.Dir(m.file); folder != "."; folder = path.Dir(folder) {
		if p := withFolder(packages, folder); p != nil {
			return p
		}
	}
	return nil
}

// reachable returns the mutants that the package's tests can run.
func (p *testPackage) reachable(mutants []*mutant) []*mutant {
	if runsTheProgram := slices.Contains(p.imports, module+"soak/rig/product"); runsTheProgram {
		return mutants
	}
	return slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return !slices.Contains(p.imports, module+path.Dir(m.file)) })
}

// runGo returns what the go command prints. Its errors go to ours.
func runGo(args ...string) (string, error) {
	command := exec.Command("go", args...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return string(output), nil
}
