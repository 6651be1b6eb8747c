// Command mutants draws one-line changes in the code that keeps the invariants and guards the logins, and reports those that no test
// notices. It runs in the root of the repository, and changes no file there: go's flag -overlay brings the changes in.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"fencepost/soak/rig/try"
	"fencepost/test/mutants/active"
)

const outFolder = "out/mutants"

var started = time.Now()

func main() {
	seed := flag.Uint64("seed", 1, "the same seed draws the same mutants from the same source")
	count := flag.Int("count", 50, "draw this `number` of mutants")
	flag.Parse()

	if err := run(*seed, *count); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(seed uint64, count int) (err error) {
	defer try.Catch(&err)
	if count < 1 || count > active.MaxNumber {
		return fmt.Errorf("the count must be from 1 to %d", active.MaxNumber)
	}
	mutants := try.Get(draw(os.DirFS("."), areas, seed, count))

	out := try.Get(filepath.Abs(outFolder))
	try.To(os.RemoveAll(out))
	overlay := try.Get(writeOverlay(out, mutants))
	for _, m := range mutants {
		fmt.Println(m)
	}
	logf("compiling the program with these %d mutants of seed %d", count, seed)
	program := filepath.Join(out, "fencepost")
	try.Get(runGo("build", "-overlay", overlay, "-buildvcs=false", "-ldflags=-w", "-o", program, "./cmd/fencepost"))
	try.To(os.Setenv("FENCEPOST_E2E_PROGRAM", program))
	try.To(os.Setenv("FENCEPOST_E2E_OVERLAY", overlay))

	// A test that is killed leaves its files behind. The servers need access to this folder under their own account.
	temporary := try.Get(os.MkdirTemp("", "m"))
	defer os.RemoveAll(temporary)
	try.To(os.Chmod(temporary, os.ModeSticky|0o777))
	try.To(os.Setenv("TMPDIR", temporary))

	packages := try.Get(listTestPackages(overlay, out))
	try.To(tryNearest(packages, mutants))
	try.To(tryEverywhere(packages, mutants))
	report(mutants)
	return nil
}

func report(mutants []*mutant) {
	left := survivors(mutants)
	fmt.Println("\n== survivors")
	for _, m := range left {
		fmt.Printf("%s  (%s)\n", m, m.area)
	}
	caught := len(mutants) - len(left)
	fmt.Printf("== the tests caught %d of %d mutants (%.0f %%)\n", caught, len(mutants), 100*float64(caught)/float64(len(mutants)))
}

// logf prints a line of progress behind the seconds since the start.
func logf(format string, args ...any) {
	fmt.Printf("%5.0f s %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
}
