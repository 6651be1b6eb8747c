package twins

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

var (
	scripts  = flag.Int("scripts", 0, "how many scripts to run, with progress; 0: the quick run")
	first    = flag.Uint64("first", 0, "the seed of the first of them")
	version  = flag.String("pg", "", "their major version of PostgreSQL")
	switches = flag.String("on", "", "settings to turn on in all scripts, whatever their seeds choose, with spaces between them; also "+withoutCatalog)
	standby  = flag.Bool("standby", false, "give them a standby, and reads = \"fresh\"")
	failures = flag.Int("failures", 1, "after how many scripts with a difference a run ends")
	shrink   = flag.Duration("shrink", time.Minute, "how long to shorten each of these")
	patience = flag.Duration("patience", 20*time.Second, "how long an answer may take")
)

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1) // one thing happens at a time, so further threads would only spin
	dir, err := os.MkdirTemp("", "fencepost-twins-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	build = sync.OnceValues(func() (string, error) {
		return program.Binary(context.Background(), os.Getenv("FENCEPOST_E2E_PROGRAM"), dir, "fencepost/cmd/fencepost")
	})
	m.Run()
}

// build returns the program under test.
var build func() (string, error)

func start(t *testing.T, version string, standby bool) *Rig {
	t.Helper()
	path, err := build()
	try.Must(t, err)
	r, err := Start(t.Context(), version, path, t.TempDir(), standby, strings.Fields(*switches)...)
	try.Must(t, err)
	r.Patience = *patience
	t.Cleanup(func() { try.Must(t, r.Stop()) })
	return r
}

func TestTwins(t *testing.T) {
	if *scripts > 0 {
		run(t, cmp.Or(*version, pgcluster.ForTest(t, pgcluster.DefaultVersion)), *first, *scripts, *standby)
		return
	}
	quick := 130
	if testing.Short() {
		quick = 20
	}
	for i, version := range []string{pgcluster.DefaultVersion, "18"} {
		run(t, pgcluster.ForTest(t, version), uint64(i*quick), quick, false)
	}
	run(t, pgcluster.ForTest(t, pgcluster.DefaultVersion), 0, 20, true)
}

func run(t *testing.T, version string, first uint64, n int, standby bool) {
	r, generate, again := start(t, version, standby), Generate, ""
	if standby {
		generate, again = GenerateReads, " STANDBY=true"
	}
	if *switches != "" {
		again += fmt.Sprintf(" ON='%s'", *switches)
	}
	sum := Outcome{Accepted: Tally{}}
	began, told, failed := time.Now(), time.Now(), 0
	for i := range n {
		seed := first + uint64(i)
		o, err := r.Compare(t.Context(), generate(seed))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		sum.Steps, sum.Readings, sum.Replays = sum.Steps+o.Steps, sum.Readings+o.Readings, sum.Replays+o.Replays
		sum.Accepted.Add(o.Accepted)
		if o.Difference != nil {
			short, err := r.Shrink(t.Context(), o.Difference, *shrink)
			t.Errorf("seed %d (make twins FIRST=%d SCRIPTS=1 PG=%s%s), shortened:\n%s", seed, seed, version, again, short)
			try.Must(t, err)
			if failed++; failed == *failures {
				return
			}
		}
		if i == n-1 || time.Since(told) > 10*time.Second {
			told = time.Now()
			fmt.Fprintf(t.Output(), "%d scripts on PostgreSQL %s in %v: %d differ; %d steps, %d answers as if prepared later, %d direct runs\n",
				i+1, version, time.Since(began).Round(time.Second), failed, sum.Steps, sum.Readings, sum.Replays)
		}
	}
	fmt.Fprintf(t.Output(), "other documented differences:\n%s", sum.Accepted)
	if standby {
		checkShare(t, r, n)
	}
}

// checkShare makes sure that the twins have not been equal for lack of reads on the standby. Many stay on the primary by right: they are
// part of a pipeline, come first behind DDL, or are made to.
func checkShare(t *testing.T, r *Rig, scripts int) {
	all, onStandby, why, err := r.Reads(t.Context())
	try.Must(t, err)
	fmt.Fprintf(t.Output(), "%d of %d reads on the standby; the others:%s\n", onStandby, all, why)
	hasTooFew := scripts >= 20 && onStandby < scripts
	hasLowShare := scripts >= 200 && 4*onStandby < all // In a short run the share depends on how busy the machine is.
	if !t.Failed() && (hasTooFew || hasLowShare) {
		t.Error("too few reads have run on the standby")
	}
}
