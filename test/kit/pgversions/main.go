// Command pgversions installs the versions of PostgreSQL that tests use, and names those that cannot be had.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"fencepost/soak/rig/pgcluster"
)

func main() {
	all := flag.Bool("all", false, "a version that cannot be had is an error")
	flag.Parse()
	var missing []string
	for _, version := range pgcluster.Versions() {
		if _, err := pgcluster.Install(context.Background(), version); errors.Is(err, pgcluster.ErrMissing) {
			missing = append(missing, version)
		} else if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	if missing == nil {
		return
	}
	fmt.Printf("== skipped: the tests of PostgreSQL %s. With micromamba in PATH these versions come from conda-forge.\n", strings.Join(missing, ", "))
	if *all {
		os.Exit(1)
	}
}
