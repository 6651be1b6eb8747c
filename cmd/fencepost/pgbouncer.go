package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"fencepost/internal/config"
)

// pgbouncerCommand has PgBouncer's command line, so that a unit file or a script that starts PgBouncer starts Fencepost.
func pgbouncerCommand() *cobra.Command {
	var o options
	var showVersion bool
	c := &cobra.Command{
		Use:   "pgbouncer [flags] pgbouncer.ini",
		Short: "Replace PgBouncer, using its settings file and its flags",
		Long: `Replace PgBouncer, using its settings file and its flags. PgBouncer's
defaults apply, such as session pooling and port 6432. The log names each setting that
Fencepost does not have. The program does the same under the name pgbouncer:

  ln -s /usr/bin/fencepost /usr/sbin/pgbouncer`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case showVersion:
				fmt.Fprintln(c.OutOrStdout(), "Fencepost", version)
				return nil
			case len(args) == 0:
				return errors.New("a settings file is needed: fencepost pgbouncer /etc/pgbouncer/pgbouncer.ini")
			}
			o.path, o.ini = args[0], true
			return serve(c, o)
		},
	}
	c.Flags().BoolVarP(&o.daemon, "daemon", "d", false, "run in the background; needs logfile or syslog")
	c.Flags().BoolVarP(&o.quiet, "quiet", "q", false, "do not log to standard error")
	c.Flags().CountVarP(&o.verbose, "verbose", "v", "log more")
	c.Flags().StringVarP(&o.user, "user", "u", "", "run as this user")
	c.Flags().BoolVarP(&o.reboot, "reboot", "R", false, rebootUsage)
	c.Flags().BoolVarP(&showVersion, "version", "V", false, "print the version")
	return c
}

const rebootUsage = "take over the listening sockets of the running process, which then shuts down as on SIGTERM"

// readyPipe is the file by which a process in the background tells the one that started it that it serves.
const readyPipe = 3

// Environment variables that tell a process why background started it.
const inBackground, asSuccessor = "FENCEPOST_IN_BACKGROUND", "FENCEPOST_AS_SUCCESSOR"

// background starts this program again, in a session of its own, and returns when it serves or has failed. Until then its errors come
// here.
func background(args []string, why string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	defer r.Close()
	c := exec.Command(self, args...)
	c.Args[0] = "fencepost" // args has the command
	c.Env = append(config.Environ(), why+"=1")
	c.Stderr, c.ExtraFiles, c.SysProcAttr = os.Stderr, []*os.File{w}, &syscall.SysProcAttr{Setsid: true}
	err = c.Start()
	w.Close()
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	if n, _ := r.Read(make([]byte, 1)); n == 0 { // it has ended
		return errors.Join(errors.New("the process in the background did not start"), c.Wait())
	}
	return nil
}

// detached tells the process that waits in background that this one serves, and lets go of its terminal.
func detached() error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	defer null.Close()
	ready := os.NewFile(readyPipe, "ready")
	defer ready.Close()
	if err := unix.Dup2(int(null.Fd()), int(os.Stderr.Fd())); err != nil {
		return fmt.Errorf("run in the background: %w", err)
	}
	_, err = ready.Write([]byte{1})
	return err
}
