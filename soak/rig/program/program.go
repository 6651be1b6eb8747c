// Package program builds this module's programs, and starts and ends programs of any kind, for soak runs and benchmarks,
// which look at them from outside.
//
//	p, err := program.Start(program.Command{Name: "pooler", Argv: argv, Log: file})
//	defer p.Kill() // whatever happens
//	err = p.Listening(ctx, 30*time.Second, addr)
//	…
//	err = p.Stop(syscall.SIGTERM, 20*time.Second)
//
// Each is a process group of its own, so that a Ctrl-C at the terminal reaches this process alone, which then ends what it
// started in order; should this process be killed, the kernel kills them.
package program

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"fencepost/soak/rig/try"
)

// Build compiles a command of this module, by its import path, into the file to, which every account may then run. The
// arguments are further ones of go build. It blocks on the compiler until ctx ends.
func Build(ctx context.Context, to, pkg string, args ...string) error {
	args = append(append([]string{"build", "-ldflags=-w", "-o", to}, args...), pkg) // links faster without DWARF
	if out, err := exec.CommandContext(ctx, "go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return os.Chmod(to, 0o755)
}

// Binary returns given or, if that is "", builds a command of this module into dir.
func Binary(ctx context.Context, given, dir, pkg string, args ...string) (string, error) {
	if given != "" {
		return given, nil
	}
	to := filepath.Join(dir, filepath.Base(pkg))
	return to, Build(ctx, to, pkg, args...)
}

// Run runs a command to its end. The error has the command line and the output.
func Run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(out))
	}
	return nil
}

// RunIn is Run for a program in a folder.
func RunIn(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	return Run(cmd)
}

// Tail is the last lines of a program's output.
func Tail(output string, lines int) string {
	all := strings.Split(strings.TrimSpace(output), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Version is the first line that a program prints when it is asked for its version, or why there is none.
func Version(argv ...string) string {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if err != nil && line == "" {
		return "version unknown: " + err.Error()
	}
	return line
}

// ServerAccount is the account for programs that refuse to run as root (PostgreSQL, PgBouncer): the system's postgres
// user. Without root everything runs as the caller, and the result is nil.
func ServerAccount() (_ *syscall.Credential, err error) {
	defer try.Catch(&err)
	if os.Geteuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return nil, fmt.Errorf("servers do not run as root and there is no user postgres (Debian: apt-get install postgresql): %w", err)
	}
	uid := try.Get(strconv.ParseUint(u.Uid, 10, 32))
	gid := try.Get(strconv.ParseUint(u.Gid, 10, 32))
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
}

// Give gives a file or folder to an account; nil leaves it.
func Give(path string, to *syscall.Credential) error {
	if to == nil {
		return nil
	}
	return os.Chown(path, int(to.Uid), int(to.Gid))
}

// Folder makes a folder in parent that the account, which may not be ours, works in and everybody may read. Its name
// begins with name.
func Folder(parent, name string, as *syscall.Credential) (_ string, err error) {
	defer try.Catch(&err)
	dir := try.Get(os.MkdirTemp(parent, name+"-"))
	try.To(os.Chmod(dir, 0o755))
	return dir, Give(dir, as)
}

// Environ is our environment without the variables whose names begin with any of these. It never has the STATE_DIRECTORY of a service that
// we run in.
func Environ(without ...string) []string {
	without = append(slices.Clone(without), "STATE_DIRECTORY=")
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		return slices.ContainsFunc(without, func(start string) bool { return strings.HasPrefix(kv, start) })
	})
}

// RaiseDescriptorLimit goes as high as the hard limit and returns what it reached. Go's runtime has raised the limit
// of this process already, but gives its children the old one unless the program itself sets it.
func RaiseDescriptorLimit() uint64 {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0
	}
	l.Cur = l.Max
	_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &l)
	return uint64(l.Cur) //nolint:unconvert // It is signed on FreeBSD.
}
