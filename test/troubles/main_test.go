//go:build linux

package troubles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// programsVariable passes programs to the test process inside the namespaces.
const programsVariable = "FENCEPOST_TROUBLES_PROGRAMS"

// programs are the command lines of the two poolers, without the settings file. Any account may run them.
var programs struct{ PgBouncer, Fencepost []string }

func TestMain(m *testing.M) {
	var err error
	switch given := os.Getenv(programsVariable); {
	case os.Geteuid() != 0:
		m.Run() // the test skips itself
	case given == "":
		err = runInNamespaces()
	default:
		err = errors.Join(json.Unmarshal([]byte(given), &programs), program.Run(exec.Command("ip", "link", "set", "lo", "up")))
		if err == nil {
			m.Run()
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runInNamespaces gets the programs while there is a network, and then runs this test program again without one.
func runInNamespaces() (err error) {
	defer try.Catch(&err)
	ctx := context.Background()
	dir := try.Get(program.Folder("", "troubles", nil))
	defer os.RemoveAll(dir)

	programs.PgBouncer, _, err = debian.Find(ctx, dir, debian.PgBouncer)
	try.To(err)
	built := try.Get(product.Build(ctx, product.Prebuilt(), dir))
	public := filepath.Join(dir, "fencepost")
	if built != public { // other accounts may be unable to enter its folder
		try.To(os.WriteFile(public, try.Get(os.ReadFile(built)), 0o755))
	}
	programs.Fencepost = []string{public, "serve"}

	inner := exec.Command("unshare", append([]string{"--net", "--mount"}, os.Args...)...)
	inner.Env = append(os.Environ(), programsVariable+"="+string(try.Get(json.Marshal(programs))))
	inner.Stdout, inner.Stderr = os.Stdout, os.Stderr
	inner.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return inner.Run()
}
