package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
)

// errUsage: the flag package has already said what is wrong with the command line.
var errUsage = errors.New("usage")

// options are what a run is told. The defaults are those of a full run, or with -quick (or QUICK=1 in the
// environment) those of one that ends within five minutes; what the command line says else holds in both.
type options struct {
	rounds   int
	seconds  int
	modes    []string
	clients  []int
	churn    int // clients that reconnect for each transaction; 0 leaves the cell out
	parts    []string
	version  string // of PostgreSQL
	threads  int    // of pgbench
	pool     int
	scale    int
	sampling float64 // share of the transactions whose latency pgbench logs

	arms      []string
	pgbouncer string            // path; empty: the machine's own or Debian's newest
	other     string            // path of a second Fencepost binary, the arm "other"
	hostRole  string            // role of the PostgreSQL host in Fencepost's settings
	auth      string            // auth_type of PgBouncer and Fencepost
	peers     map[string]string // further arms: the program of each
	set       []string          // lines of [fencepost] for the arm fencepost-set
	chosen    bool              // -arms named them: each takes part in every load that it can
	fifo      bool
	tls       bool // clients speak TLS with the poolers

	idle     int // clients of the memory measurement, 0 leaves it out
	leak     int // connections of the leak check, 0 leaves it out
	counters int // seconds of the syscall and allocation run, 0 leaves it out

	budget  time.Duration
	out     string // folder of the results
	pgbench string // path of pgbench; empty: the one of the machine
	strict  bool
}

const (
	armPgBouncer     = "pgbouncer"
	armPgBouncerAA   = "pgbouncer-aa"
	armFencepost     = "fencepost"
	armFencepostAA   = "fencepost-aa"
	armLoops2        = "fencepost-loops2"
	armLoops4        = "fencepost-loops4"
	armAuto          = "fencepost-auto"   // the host has the role auto: monitor, proofs
	armAlways        = "fencepost-always" // … and every checkout is fenced
	armPgBouncerCore = "pgbouncer-core"   // with a core of its own
	armCore          = "fencepost-core"
	armSet           = "fencepost-set" // with the settings of -set
	armEpoll         = "fencepost-epoll"
	armContainer     = "fencepost-container" // under a seccomp filter that refuses io_uring
	armUring         = "fencepost-uring"
	armUringCore     = "fencepost-uring-core"
	armUnnamed       = "fencepost-unnamed" // with prepare_unnamed
	armDefer         = "fencepost-defer"   // with defer_begin
	armFresh         = "fencepost-fresh"
	armResolve       = "fencepost-resolve" // with resolve_commits
	armLimit         = "limit"             // a pooler that does nothing but pool
	armLimitCore     = "limit-core"
	armOther         = "other"
	armDirect        = "direct"
)

var knownArms = []string{armPgBouncer, armPgBouncerAA, armFencepost, armFencepostAA, armLoops2, armLoops4, armAuto, armAlways,
	armPgBouncerCore, armCore, armSet, armEpoll, armContainer, armUring, armUringCore, armUnnamed, armDefer, armFresh, armResolve, armLimit, armLimitCore, armOther, armDirect}

func parseOptions(args []string, getenv func(string) string) (options, error) {
	var o options
	quick := getenv("QUICK") != "" && getenv("QUICK") != "0" || slices.ContainsFunc(args, func(a string) bool {
		return a == "-quick" || a == "--quick"
	})
	encrypted := slices.ContainsFunc(args, func(a string) bool { return a == "-tls" || a == "--tls" })
	modesOf, clientsOf, armsOf := "simple,extended", "1,16,64,500", []string{armPgBouncer, armFencepost, armFencepostAA, armDirect}
	if encrypted {
		modesOf, clientsOf, armsOf = "simple,prepared", "16,64", armsOf[:3]
	}
	pick := func(full, small int) int {
		if quick {
			return small
		}
		return full
	}
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	fs.Bool("quick", quick, "smaller defaults, for a run of less than five minutes (environment QUICK)")
	fs.IntVar(&o.rounds, "rounds", pick(7, 3), "rounds; in each, every arm runs once per cell; 0: only memory, leaks")
	fs.IntVar(&o.seconds, "seconds", pick(5, 1), "seconds of one measurement")
	modes := fs.String("modes", modesOf, "pgbench query modes: simple, extended, prepared")
	clients := fs.String("clients", clientsOf, "client counts")
	fs.IntVar(&o.churn, "churn", 8, "clients that reconnect for every transaction; 0: no such cell")
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	loads := strings.Join(append(names, slices.Sorted(maps.Keys(groups))...), ", ")
	more := fs.String("parts", getenv("PARTS"), "further loads and groups of them: "+loads+" (environment PARTS)")
	only := fs.String("only", getenv("ONLY"), "these loads of -parts and nothing else: no -modes, -churn, -idle, -leak (environment ONLY)")
	fs.StringVar(&o.version, "pg", pgcluster.StandIn("18"), "major version of PostgreSQL")
	fs.Func("set", "a line of [fencepost] for the further arm fencepost-set, as in 'event_loops = 2'; may be repeated", func(line string) error {
		o.set = append(o.set, line)
		return product.Settings{}.Add("[fencepost]\n" + line)
	})
	peers := fs.String("peers", getenv("PEERS"), "other poolers, as in \"name=path name=path\"; see docs/dev/benchmark.md (environment PEERS)")
	fs.StringVar(&o.auth, "auth", "trust", "how clients log in: trust, md5, scram-sha-256")
	fs.IntVar(&o.threads, "threads", 1, "threads of pgbench")
	fs.IntVar(&o.pool, "pool", 16, "server connections of each pooler")
	fs.IntVar(&o.scale, "scale", 10, "scale factor of the pgbench tables")
	fs.Float64Var(&o.sampling, "sampling", 0.2, "share of the transactions whose latency is logged (0 < share <= 1)")
	arms := fs.String("arms", "", "arms, comma-separated, of "+strings.Join(knownArms, ", ")+
		" (default "+strings.Join(armsOf, ",")+", those that the further loads are for, and other where FENCEPOST is set)")
	fs.StringVar(&o.pgbouncer, "pgbouncer", getenv("PGBOUNCER"), "PgBouncer binary (environment PGBOUNCER)")
	fs.StringVar(&o.other, "fencepost", getenv("FENCEPOST"), "a second Fencepost binary for the arm other, as in before and after (environment FENCEPOST)")
	fs.StringVar(&o.hostRole, "role", "any", "role of the PostgreSQL host in Fencepost's settings")
	fs.BoolVar(&o.tls, "tls", false, "clients speak TLS 1.3 with the poolers, all with the same cipher; other defaults for -modes, -clients and -arms")
	fs.BoolVar(&o.fifo, "fifo", false, "run the poolers under SCHED_FIFO, so that all of them get the CPU as soon as they wake")
	fs.IntVar(&o.idle, "idle", 10000, "idle clients of the memory measurement; 0: none")
	fs.IntVar(&o.leak, "leak", 10000, "connections of the leak check; 0: none")
	fs.IntVar(&o.counters, "counters", pick(4, 2), "seconds of each run that counts syscalls and allocations; 0: none")
	fs.DurationVar(&o.budget, "budget", time.Duration(pick(180, 5))*time.Minute, "this long after its preparations the run stops and reports what it has")
	fs.StringVar(&o.out, "out", "out", "folder for bench.json and bench.md")
	fs.StringVar(&o.pgbench, "pgbench", "", "pgbench binary (default the machine's)")
	fs.BoolVar(&o.strict, "strict", true, "exit with 2 when an aim is missed")
	if err := fs.Parse(args); err != nil {
		return options{}, errUsage
	}
	o.modes, o.arms, o.parts, o.peers = list(*modes), list(*arms), expand(list(*more)), map[string]string{}
	if *only != "" {
		o.parts, o.modes, o.churn, o.idle, o.leak, armsOf = expand(list(*only)), nil, 0, 0, 0, armsOf[:3:3]
	}
	if o.chosen = len(o.arms) > 0; !o.chosen {
		o.arms = armsOf
		if slices.ContainsFunc(o.parts, func(name string) bool { return partNamed(name).core }) {
			o.arms = append(o.arms, armPgBouncerCore, armCore)
		}
		for _, arm := range knownArms {
			if slices.ContainsFunc(o.parts, variants[arm].isFor) && (!isLimit(arm) || o.isPlain()) {
				o.arms = append(o.arms, arm)
			}
		}
		if o.other != "" {
			o.arms = append(o.arms, armOther)
		}
		if slices.Contains(o.parts, "bursts") || slices.Contains(o.parts, "skew") {
			o.arms = append(o.arms, armLoops2, armLoops4)
		}
	}
	if o.set != nil && !slices.Contains(o.arms, armSet) {
		o.arms = append(o.arms, armSet)
	}
	for peer := range strings.FieldsSeq(*peers) {
		name, path, _ := strings.Cut(peer, "=")
		if name == "" || path == "" || slices.Contains(knownArms, name) {
			return options{}, fmt.Errorf("-peers: %q is not name=path with a new name", peer)
		}
		o.arms, o.peers[name] = append(o.arms, name), path
	}
	for _, s := range list(*clients) {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return options{}, fmt.Errorf("-clients: %q is not a number of clients", s)
		}
		o.clients = append(o.clients, n)
	}
	return o, o.validate()
}

// isPlain reports whether clients log in without TLS and without a password, which is all that test/bare can do.
func (o options) isPlain() bool { return !o.tls && o.auth == "trust" }

func (o options) validate() error {
	var bad figures.Problems
	bad.Unless(o.rounds >= 0, "-rounds %d: not negative", o.rounds)
	bad.Unless(o.seconds >= 1, "-seconds %d: at least 1", o.seconds)
	bad.Unless(o.pool >= 1, "-pool %d: at least 1", o.pool)
	bad.Unless(o.scale >= 1, "-scale %d: at least 1", o.scale)
	bad.Unless(o.threads >= 1, "-threads %d: at least 1", o.threads)
	bad.Unless(o.sampling > 0 && o.sampling <= 1, "-sampling %g: above 0, at most 1", o.sampling)
	bad.Unless(o.churn >= 0 && o.idle >= 0 && o.leak >= 0 && o.counters >= 0, "-churn, -idle, -leak, -counters: not negative")
	for _, m := range o.modes {
		bad.Unless(slices.Contains([]string{"simple", "extended", "prepared"}, m), "-modes: %q is not a query mode of pgbench", m)
	}
	for _, p := range o.parts {
		bad.Unless(partNamed(p).name != "", "there is no load %q; -h lists them", p)
	}
	bad.Unless(slices.Contains([]string{"trust", "md5", "scram-sha-256"}, o.auth), "-auth: %q is not trust, md5 or scram-sha-256", o.auth)
	for i, a := range o.arms {
		bad.Unless(slices.Contains(knownArms, a) || o.peers[a] != "", "-arms: %q is none of %s", a, strings.Join(knownArms, ", "))
		bad.Unless(!slices.Contains(o.arms[:i], a), "-arms: %q is named twice", a)
	}
	bad.Unless(!slices.Contains(o.arms, armOther) || o.other != "", "-arms: the arm other needs -fencepost or the environment variable FENCEPOST")
	bad.Unless(!o.tls || !slices.Contains(o.arms, armDirect), "-arms: the arm direct speaks no TLS")
	return bad.Err()
}

func list(s string) []string { return strings.Fields(strings.ReplaceAll(s, ",", " ")) }
