// Command pgversions installs the versions of PostgreSQL that its arguments name, without arguments all that tests use, and
// names those that cannot be had. What the system lacks comes from conda-forge, by micromamba.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
)

func main() {
	all := flag.Bool("all", false, "a version that cannot be had is an error")
	flag.Parse()
	wanted := flag.Args()
	if len(wanted) == 0 {
		wanted = pgcluster.Versions()
	}
	var missing []string
	for _, version := range wanted {
		if err := install(context.Background(), version); errors.Is(err, pgcluster.ErrMissing) {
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

// install makes sure that pgcluster finds a version. Without micromamba one that is not there is pgcluster.ErrMissing. It blocks
// on the download and on other processes that install the same version, until ctx ends.
func install(ctx context.Context, version string) error {
	_, missing := pgcluster.Find(version)
	micromamba, _ := exec.LookPath("micromamba")
	if !errors.Is(missing, pgcluster.ErrMissing) || micromamba == "" {
		return missing
	}
	dir, err := pgcluster.Prefix(version)
	if err == nil {
		err = pgcluster.Once(ctx, dir, func(tmp string) error {
			// micromamba wants to make the folder itself. The programs have the path of their time zones in them, and
			// old builds do not bring these along.
			return errors.Join(os.Remove(tmp), program.Run(exec.CommandContext(ctx, micromamba, "create", "--quiet", "--yes", "--prefix", tmp,
				"--relocate-prefix", dir, "--override-channels", "--channel", "conda-forge", "postgresql="+version, "tzdata")))
		})
	}
	if err != nil {
		return fmt.Errorf("postgresql %s: %w", version, err)
	}
	return nil
}
