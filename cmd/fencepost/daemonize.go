package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"fencepost/internal/config"
)

// parentSocketFD is the file descriptor on which a background process notifies its parent that it is serving.
const parentSocketFD = 3

// Environment variables that tell a process why startInBackground started it.
const envInBackground, envAsSuccessor = "FENCEPOST_IN_BACKGROUND", "FENCEPOST_AS_SUCCESSOR"

// commandLine is the program's name and arguments, before main inserts a command.
var commandLine = slices.Clone(os.Args)

// startInBackground starts this program again, in a new session and with env added to the environment. It returns when the new process is
// serving or has failed. Until then, the new process writes to this process's standard error. On success it passes the new process's ID to
// the callback serving. The new process waits in notifyParentOfServing until that callback has returned.
//
// argv begins with the name of the new process. Scripts look for the name that they have started, as in kill -USR2 $(pidof pgbouncer).
func startInBackground(argv, env []string, serving func(pid int)) error {
	self, err := executablePath(argv[0])
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	unix.CloseOnExec(pair[0])
	unix.CloseOnExec(pair[1])
	ours, theirs := os.NewFile(uintptr(pair[0]), "background"), os.NewFile(uintptr(pair[1]), "starter")
	defer ours.Close()
	c := exec.Command(self)
	c.Args = argv
	c.Env = append(config.EnvironWithLibpqVariables(), env...)
	c.Stderr = os.Stderr
	c.ExtraFiles = []*os.File{theirs}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = c.Start()
	theirs.Close()
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	if n, _ := ours.Read(make([]byte, 1)); n == 0 { // The new process has exited.
		return errors.Join(errors.New("the process in the background did not start"), c.Wait())
	}
	serving(c.Process.Pid)
	return nil
}

// executablePath returns a path of this program, and prefers a link with the given name. The kernel names a process after the path that was
// executed, and pgrep and killall compare that name.
func executablePath(name string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	link, lookupErr := exec.LookPath(name)
	linked, linkErr := os.Stat(link)
	own, ownErr := os.Stat(self)
	if errors.Join(lookupErr, linkErr, ownErr) == nil && os.SameFile(linked, own) {
		return link, nil
	}
	return self, nil
}

// notifyParentOfServing notifies the parent, which waits in startInBackground, that this process is serving. It returns when the parent has
// closed its socket or exited.
func notifyParentOfServing() {
	starter := os.NewFile(parentSocketFD, "starter")
	defer starter.Close()
	_, _ = starter.Write([]byte{1})
	_, _ = starter.Read(make([]byte, 1))
}

// detachFromTerminal redirects standard error from the parent's terminal to /dev/null, and then releases the parent, which waits in
// startInBackground.
func detachFromTerminal() error {
	defer notifyParentOfServing()
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	defer null.Close()
	if err := unix.Dup2(int(null.Fd()), int(os.Stderr.Fd())); err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	return nil
}
