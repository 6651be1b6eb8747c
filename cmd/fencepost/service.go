package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"fencepost/internal/config"
)

func healthcheckCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "healthcheck [URL]",
		Short: "Ask a running process whether it is alive",
		Long: `Ask http://127.0.0.1:6433/healthz, or another URL of admin_http such as /readyz.
The exit status is 0 if the answer is 200. It is for images that have no curl.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			url := append(args, "http://127.0.0.1:6433/healthz")[0]
			direct := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}} // ignores HTTP_PROXY
			answer, err := direct.Get(url)
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				why, _ := io.ReadAll(io.LimitReader(answer.Body, 200)) // the status is enough
				return fmt.Errorf("%s: %s", answer.Status, oneLine(string(why)))
			}
			fmt.Fprintln(c.OutOrStdout(), "ok")
			return nil
		},
	}
}

// reloadCommand is the unit's ExecReload (decision 0022). It needs Linux's /proc.
func reloadCommand() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:    "reload PID",
		Short:  "Reload a service, or replace it if the program was upgraded",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			pid, err := strconv.Atoi(args[0])
			if err != nil || pid < 1 {
				return fmt.Errorf("%q is not a process id", args[0])
			}
			cfg, err := o.load()
			if config.IsTolerableOnReload(err) {
				fmt.Fprintf(c.ErrOrStderr(), "%v\nFencepost cannot start with these settings. Its log says whether the running process has applied them.\n", err)
				return syscall.Kill(pid, syscall.SIGHUP)
			}
			running, err1 := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
			installed, err2 := os.Stat("/proc/self/exe")
			if isMistakeInFile(err) && os.SameFile(running, installed) { // The process refuses the file too, and then shows that on its status page.
				return errors.Join(err, syscall.Kill(pid, syscall.SIGHUP))
			}
			if err := errors.Join(err, err1, err2); err != nil {
				return err
			}
			for _, warning := range cfg.ReloadWarnings() {
				fmt.Fprintln(c.ErrOrStderr(), warning)
			}
			switch {
			case os.SameFile(running, installed):
			case cfg.Fleet != nil || cfg.Fencepost.UnixSocketDir == "":
				fmt.Fprintln(c.ErrOrStderr(), "the old program keeps running: a member of a fleet, or a process without unix_socket_dir, needs a restart")
			default:
				return startSuccessor(pid, c.ErrOrStderr())
			}
			return syscall.Kill(pid, syscall.SIGHUP)
		},
	}
	addConfigFlag(c, &o.path)
	return c
}

// isMistakeInFile leaves out a missing settings file or variable. The running process may have another path or environment, and would
// then apply a reload that this command reports as failed.
func isMistakeInFile(err error) bool {
	problems, ok := errors.AsType[*config.Problems](err)
	return ok && !problems.LacksVariable
}

// startSuccessor starts the installed program with the arguments of the service's main process, and makes it the main process. systemd
// must know the new one before the old one ends, or it stops the service.
func startSuccessor(pid int, stderr io.Writer) error {
	args, err1 := procList(pid, "cmdline")
	environ, err2 := procList(pid, "environ")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	// systemd gives the watchdog's interval to the first main process only, and not to ExecReload.
	env := []string{envAsSuccessor + "=1", "WATCHDOG_PID="}
	for _, variable := range environ {
		if strings.HasPrefix(variable, "WATCHDOG_USEC=") {
			env = append(env, variable)
		}
	}
	return startInBackground(args, env, func(successor int) {
		notifySystemd(zerolog.New(stderr), fmt.Sprint("MAINPID=", successor))
	})
}

// procList reads a file of /proc/PID that is a list of strings.
func procList(pid int, name string) ([]string, error) {
	list, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return strings.Split(strings.TrimSuffix(string(list), "\x00"), "\x00"), err
}
