// Command pgversions installs the versions of PostgreSQL that its arguments name, without arguments all that tests use, and
// names those that cannot be had. What the system lacks comes from conda-forge, by micromamba. The latest version
// comes from Debian's newest suites.
package main

import (
	"context"
	_ "embed" // the script for Debian's packages
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
)

func main() {
	all := flag.Bool("all", false, "a version that cannot be had is an error")
	flag.Parse()
	wanted := flag.Args()
	if len(wanted) == 0 {
		wanted = pgcluster.Known()
	}
	if slices.Contains(wanted, pgcluster.Latest) {
		// Its packages come from elsewhere, so it gets a head start. The loop waits for this attempt, and repeats it if it has failed.
		go func() { _ = install(context.Background(), pgcluster.Latest) }()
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
	fmt.Printf("== skipped: the tests of PostgreSQL %s. Installing version %s needs Debian and patchelf, and the others need micromamba in PATH.\n",
		strings.Join(missing, ", "), pgcluster.Latest)
	if *all {
		os.Exit(1)
	}
}

// install makes sure that pgcluster finds a version. Without the tools to install it, one that is not there is pgcluster.ErrMissing.
// It blocks on the download and on other processes that install the same version, until ctx ends.
func install(ctx context.Context, version string) error {
	_, missing := pgcluster.Find(version)
	if !errors.Is(missing, pgcluster.ErrMissing) {
		return missing
	}
	canInstall, fill := hasProgram("micromamba"), fromCondaForge
	if version == pgcluster.Latest {
		canInstall, fill = isDebian() && hasProgram("patchelf"), fromDebian
	}
	if !canInstall {
		return missing
	}
	dir, err := pgcluster.Prefix(version)
	if err == nil {
		err = pgcluster.Once(ctx, dir, func(tmp string) error { return fill(ctx, version, tmp, dir) })
	}
	if err != nil {
		return fmt.Errorf("postgresql %s: %w", version, err)
	}
	return nil
}

func hasProgram(name string) bool {
	_, err := exec.LookPath(name)
	return err == nil
}

func isDebian() bool {
	release, _ := os.ReadFile("/etc/os-release")
	return strings.Contains(string(release), "\nID=debian\n")
}

// fromCondaForge fills tmp with programs that work once it has been renamed to dir.
func fromCondaForge(ctx context.Context, version, tmp, dir string) error {
	// micromamba wants to make the folder itself. The programs have the path of their time zones in them, and
	// old builds do not bring these along.
	return errors.Join(os.Remove(tmp), program.Run(exec.CommandContext(ctx, "micromamba", "create", "--quiet", "--yes", "--prefix", tmp,
		"--relocate-prefix", dir, "--override-channels", "--channel", "conda-forge", "postgresql="+version, "tzdata")))
}

//go:embed debian.sh
var debianScript string

// fromDebian does the same with Debian's packages.
func fromDebian(ctx context.Context, version, tmp, dir string) error {
	return program.Run(exec.CommandContext(ctx, "bash", "-c", debianScript, "debian.sh", version, tmp, dir))
}
