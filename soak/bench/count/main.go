// Command count measures the data path by counting its work, which shows differences that are too small to time. "count cost" compares
// the instructions of a transaction with a baseline, "count loops" times one and two event loops, and "count sharing" looks for memory that
// two loops share. docs/dev/counting.md describes the methods.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"fencepost/soak/rig/product"
)

var measurements = map[string]func(*lab, context.Context){
	"cost":    (*lab).countInstructions,
	"loops":   (*lab).compareLoops,
	"sharing": (*lab).findSharing,
}

type options struct {
	fencepost string
	only      string
	settings  string // lines of [fencepost]
	update    bool
}

func main() {
	var o options
	flag.StringVar(&o.fencepost, "fencepost", "", "a prebuilt Fencepost with its symbols (default: build this tree)")
	flag.StringVar(&o.only, "only", "", "the loads to run, separated by commas (default: all)")
	flag.BoolVar(&o.update, "update", false, "rewrite "+baselineFile)
	flag.Func("set", "a line of [fencepost], as in 'track_queries = false'; may be repeated", func(line string) error {
		o.settings += line + "\n"
		return product.Settings{}.Add("[fencepost]\n" + o.settings)
	})
	flag.Parse()
	if flag.NArg() != 1 || measurements[flag.Arg(0)] == nil {
		fmt.Fprintln(os.Stderr, "usage: count [flags] cost|loops|sharing")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Arg(0), o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "count:", err)
		os.Exit(1)
	}
}
