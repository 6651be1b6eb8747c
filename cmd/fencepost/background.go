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

// starterSocket is the file by which a process in the background tells the one that started it that it serves.
const starterSocket = 3

// Environment variables that tell a process why background started it.
const inBackground, asSuccessor = "FENCEPOST_IN_BACKGROUND", "FENCEPOST_AS_SUCCESSOR"

// commandLine is the program's name and arguments, before main inserts a command.
var commandLine = slices.Clone(os.Args)

// background starts this program again, in a session of its own and with more environment variables, and returns when it serves or has
// failed. Until then its errors come here. The new process waits in reportServing until serving has returned.
//
// argv begins with the name of the new process. Scripts look for the name that they have started, as in kill -USR2 $(pidof pgbouncer).
func background(argv, env []string, serving func(pid int)) error {
	self, err := ownPath(argv[0])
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
	c.Env = append(config.Environ(), env...)
	c.Stderr, c.ExtraFiles, c.SysProcAttr = os.Stderr, []*os.File{theirs}, &syscall.SysProcAttr{Setsid: true}
	err = c.Start()
	theirs.Close()
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	if n, _ := ours.Read(make([]byte, 1)); n == 0 { // it has ended
		return errors.Join(errors.New("the process in the background did not start"), c.Wait())
	}
	serving(c.Process.Pid)
	return nil
}

// ownPath returns a path of this program, and prefers a link with the given name. The kernel names a process after the path that was
// executed, and pgrep and killall compare that name.
func ownPath(name string) (string, error) {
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

// reportServing tells the process that waits in background that this one serves, and waits until that one is done or gone.
func reportServing() {
	starter := os.NewFile(starterSocket, "starter")
	defer starter.Close()
	_, _ = starter.Write([]byte{1})
	_, _ = starter.Read(make([]byte, 1))
}

// detach lets go of the terminal of the process that waits in background, and releases that process.
func detach() error {
	defer reportServing()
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
