package twins

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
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
	standby  = flag.String("standby", "", "true or false: whether all of them have a standby and reads = \"fresh\"; by default some have")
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
		hasStandby := HasStandby
		if *standby != "" {
			forAll, err := strconv.ParseBool(*standby)
			try.Must(t, err)
			hasStandby = func(uint64) bool { return forAll }
		}
		run(t, cmp.Or(*version, pgcluster.ForTest(t, pgcluster.DefaultVersion)), *first, *scripts, hasStandby)
		return
	}
	quick := 90
	withStandby := 200 // With so many scripts, checkShare judges the standby's share of the reads.
	if testing.Short() {
		quick, withStandby = 12, 20
	}
	for i, version := range []string{pgcluster.DefaultVersion, "18"} {
		run(t, pgcluster.ForTest(t, version), uint64(i*quick), quick, func(uint64) bool { return false })
	}
	run(t, pgcluster.ForTest(t, pgcluster.DefaultVersion), 0, withStandby, func(uint64) bool { return true })
}

// seedsPerRound is how many seeds are sorted by their arms. More would save restarts, but a long run would come late to its last arm.
const seedsPerRound = 500

// inRunningOrder returns n seeds in an order that needs few restarts and reloads of Fencepost.
func inRunningOrder(first uint64, n int) (seeds []uint64) {
	for i := range n {
		seeds = append(seeds, first+uint64(i))
	}
	key := func(seed uint64) string { return fmt.Sprint(armOf(seed).Process, armOf(seed).Enabled) }
	for round := range slices.Chunk(seeds, seedsPerRound) {
		slices.SortStableFunc(round, func(a, b uint64) int { return cmp.Compare(key(a), key(b)) })
	}
	return seeds
}

// replayCommand returns the command that runs the script of a seed again, in the same arm.
func replayCommand(seed uint64, version string, standby bool) string {
	command := fmt.Sprintf("make twins FIRST=%d SCRIPTS=1 PG=%s STANDBY=%t", seed, version, standby)
	if *switches != "" {
		command += fmt.Sprintf(" ON='%s'", *switches)
	}
	if loop := os.Getenv("FENCEPOST_E2E_LOOP"); loop != "" {
		command += " EVENT_LOOP=" + loop
	}
	return command
}

func run(t *testing.T, version string, first uint64, n int, hasStandby func(seed uint64) bool) {
	rigs := map[bool]*Rig{} // by whether they have a standby
	sum := Outcome{Accepted: Tally{}}
	began, told, failed, readingScripts := time.Now(), time.Now(), 0, 0
	for i, seed := range inRunningOrder(first, n) {
		standby := hasStandby(seed)
		if rigs[standby] == nil {
			rigs[standby] = start(t, version, standby)
		}
		r, generate := rigs[standby], Generate
		if standby {
			generate = GenerateReads
		}
		script := generate(seed)
		which := fmt.Sprintf("seed %d, arm %q (%s)", seed, script.Arm, replayCommand(seed, version, standby))
		o, err := r.Compare(t.Context(), script)
		if err != nil {
			t.Fatalf("%s: %v", which, err)
		}
		if standby && !r.process.WithoutCatalog {
			readingScripts++
		}
		sum.Steps, sum.Readings, sum.Replays = sum.Steps+o.Steps, sum.Readings+o.Readings, sum.Replays+o.Replays
		sum.Accepted.Add(o.Accepted)
		sum.Congestion.Add(o.Congestion)
		if o.Difference != nil {
			short, err := r.Shrink(t.Context(), o.Difference, *shrink)
			t.Errorf("%s, shortened:\n%s", which, short)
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
	checkCongestion(t, sum.Congestion)
	if readingScripts > 0 && failed == 0 {
		checkShare(t, rigs[true], readingScripts)
	}
}

// checkCongestion makes sure that the twins have not been equal for lack of congestion. A few scripts may have no ping in a jam.
func checkCongestion(t *testing.T, c Congestion) {
	fmt.Fprintln(t.Output(), c)
	if c.Scripts < 10 {
		return
	}
	if c.Overtook == 0 {
		t.Error("no request has overtaken")
	}
	if c.Pings == 0 {
		t.Error("no ping was answered without a connection of the pool")
	}
}

// checkShare makes sure that the twins have not been equal for lack of reads on the standby. Many stay on the primary by right: they are
// part of a pipeline, come first behind DDL, or are made to.
func checkShare(t *testing.T, r *Rig, scripts int) {
	reads, err := r.Reads(t.Context())
	try.Must(t, err)
	fmt.Fprintf(t.Output(), "%d of %d reads on the standby; the others, since the last restart:%s\n", reads.OnStandby, reads.All, reads.Why)
	hasTooFew := scripts >= 16 && reads.OnStandby < scripts
	hasLowShare := scripts >= 160 && 4*reads.OnStandby < reads.All // In a short run the share depends on how busy the machine is.
	if hasTooFew || hasLowShare {
		t.Error("too few reads have run on the standby")
	}
}
