// Command catalog measures what Fencepost's reading of the catalog costs on large generated schemas. It runs each scenario through
// Fencepost and PgBouncer on the same server, prints every figure with its aim, and fails if an aim is missed. docs/dev/benchmark.md
// describes the method.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// scenario is one measurement, for which both poolers are started afresh.
type scenario struct {
	name    string
	schema  *schema
	measure func(*lab, context.Context)
}

// scenarios run in this order. Neighbours with the same schema share a server, which saves building the schema twice.
var scenarios = []scenario{
	{"tenants", &tenantSchema, (*lab).measureTenants},
	{"ddl", &tenantSchema, (*lab).measureDDL},
	{"partitions", &partitionSchema, (*lab).measurePartitions},
	{"databases", &databaseSchema, (*lab).measureDatabases},
	{"write", &voteSchema, (*lab).measureWrite},
	{"locks", &lockSchema, (*lab).measureLocks},
}

type options struct {
	scenarios            []string
	scale                float64
	warmUp, duration     time.Duration
	fencepost, pgbouncer string
	version              string
}

func main() {
	o, err := parseOptions()
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = run(ctx, o)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench-catalog:", err)
		os.Exit(1)
	}
}

func parseOptions() (o options, err error) {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	only := flag.String("only", strings.Join(names, ","), "the scenarios to run")
	flag.Float64Var(&o.scale, "scale", 0.1, "the share of the full size, which is 5,000 tenants, 10,000 partitions and 1,000 databases")
	flag.DurationVar(&o.warmUp, "warm-up", 0, "how long a load runs before it counts as calm (default 1m times the scale, at least 12s)")
	flag.DurationVar(&o.duration, "duration", 0, "how long a scenario is measured (default 2m times the scale, at least 20s)")
	flag.StringVar(&o.fencepost, "fencepost", "", "a prebuilt Fencepost (default: build this tree)")
	flag.StringVar(&o.pgbouncer, "pgbouncer", "", "the PgBouncer to compare with (default: the machine's, or Debian's newest)")
	flag.StringVar(&o.version, "pg", "18", "the major version of PostgreSQL")
	flag.Parse()

	switch {
	case flag.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q", flag.Arg(0))
	case o.scale <= 0:
		return o, errors.New("-scale must be above 0")
	case o.warmUp < 0 || o.duration < 0:
		return o, errors.New("-warm-up and -duration must not be negative")
	}
	o.scenarios = strings.Split(*only, ",")
	for _, name := range o.scenarios {
		if !slices.Contains(names, name) {
			return o, fmt.Errorf("unknown scenario %q: choose from %s", name, strings.Join(names, ", "))
		}
	}
	// A larger catalog is read less often, so it takes longer to see several reads of it.
	o.warmUp = cmp.Or(o.warmUp, time.Duration(max(12, o.scaled(60)))*time.Second)
	o.duration = cmp.Or(o.duration, time.Duration(max(20, o.scaled(120)))*time.Second)
	return o, nil
}

// scaled returns the run's share of a number, and at least 1.
func (o options) scaled(full int) int { return max(1, int(math.Round(float64(full)*o.scale))) }
