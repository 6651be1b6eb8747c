package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/spf13/cobra"

	"fencepost/internal/config"
	"fencepost/internal/config/connurl"
	"fencepost/internal/guard"
	"fencepost/soak/trial"
	"fencepost/soak/trial/report"
)

// exitError ends the program with a status other than 1.
type exitError struct {
	error
	status int
}

// couldNotRunError gives err the exit status 2, because status 1 is reserved for a failed check.
func couldNotRunError(err error) error { return exitError{err, 2} }

// connStringPattern matches a connection string, even one that was given in the wrong place on the command line.
var connStringPattern = regexp.MustCompile(`://|password\s*=`)

func soakCommand() *cobra.Command {
	o := trial.Options{Version: version}
	var jsonFile, htmlFile string
	c := &cobra.Command{
		Use:   "soak URL...",
		Short: "Put load on your own fleet while you stage failovers, and check every answer",
		Long: `Use the members as an application would, while you stage failovers and
restarts. The clients write a ledger in a schema of their own, fencepost_soak_…,
which is read back and removed at the end. The user needs CREATE on the database.

  fencepost soak --for 10m --html soak.html \
      postgres://app@10.0.0.1:6432/app postgres://app@10.0.0.2:6432/app

It checks that acknowledged writes are there exactly once and refused ones are absent,
that no write reached a standby, that reads see what was acknowledged before them, and
that no answer, setting or cancel is another client's. A URL may also name
PgBouncer or a server; PGPASSWORD and ~/.pgpass apply. Ctrl-C ends the load early.
A second Ctrl-C exits without a verdict.

Exit status: 0 if all checks passed, 1 if one failed, 2 if it could not run or could
not read the ledger back.`,
		RunE: func(c *cobra.Command, urls []string) error {
			if err := errors.Join(checkReportWritable("--json", jsonFile), checkReportWritable("--html", htmlFile)); err != nil {
				return couldNotRunError(err)
			}
			config.RestoreLibpqVariables()
			o.URLs = urls
			o.Say = c.ErrOrStderr()
			o.ParseURL = func(url string) (*pgconn.Config, error) { return connurl.ClientConfig(url, o.Say) }
			load, hurry, stop := soakSignalContexts(c.Context())
			defer stop()
			rep, err := trial.Run(load, hurry, o)
			if err != nil {
				return couldNotRunError(err)
			}
			return saveAndPrintSoakReport(c, rep, jsonFile, htmlFile)
		},
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if connStringPattern.MatchString(err.Error()) {
			err = errors.New("a flag lacks its value, or has a URL in its place; see fencepost soak --help")
		}
		return couldNotRunError(err)
	})
	f := c.Flags()
	f.DurationVar(&o.For, "for", 10*time.Minute, "how long the clients work; 0s: until Ctrl-C")
	f.IntVar(&o.Clients, "clients", 20, "number of connections, spread evenly over the URLs")
	f.Float64Var(&o.Rate, "rate", 200, "transactions a second, of all clients together; 0: no limit")
	f.DurationVar(&o.Timeout, "timeout", 30*time.Second, "how long a client waits for a login or an answer")
	f.DurationVar(&o.Settle, "settle", time.Minute, "how long to wait after the load for a primary and for running writes")
	f.StringVar(&jsonFile, "json", "", "write the report as JSON to this `file`; -: to standard output")
	f.StringVar(&htmlFile, "html", "", "write the report with a time line to this `file`")
	return c
}

// checkReportWritable checks, before the soak starts, that the report can be saved at path. It leaves an existing report unchanged.
func checkReportWritable(flag, path string) error {
	if path == "" || path == "-" && flag == "--json" {
		return nil
	}
	if connStringPattern.MatchString(path) || strings.HasPrefix(path, "-") {
		return fmt.Errorf("%s needs the name of a file", flag)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, os.ErrNotExist) {
		if f, err = os.CreateTemp(filepath.Dir(path), ".fencepost-soak"); err == nil {
			defer os.Remove(f.Name())
		}
	}
	if err != nil {
		return fmt.Errorf("%s: cannot write %s: %w", flag, path, errors.Unwrap(err))
	}
	return f.Close()
}

// saveAndPrintSoakReport saves the report to the requested files and then prints it, so that the verdict comes last.
func saveAndPrintSoakReport(c *cobra.Command, rep *report.Report, jsonFile, htmlFile string) error {
	text, status := c.OutOrStdout(), rep.ExitCode()
	save := func(path string, form func() ([]byte, error)) {
		if path == "" {
			return
		}
		b, err := form()
		if err == nil && path == "-" {
			text = c.ErrOrStderr()
			_, err = c.OutOrStdout().Write(b)
		} else if err == nil {
			err = os.WriteFile(path, b, 0o644)
		}
		if err != nil {
			fmt.Fprintln(c.ErrOrStderr(), "Error: the report was not saved:", err)
			if status == 0 {
				status = 2
			}
		}
	}
	save(jsonFile, rep.JSON)
	save(htmlFile, rep.HTML)
	_, _ = io.WriteString(text, rep.Text()) // The exit status gives the verdict even if this fails.
	if status == 0 {
		return nil
	}
	c.SilenceErrors = true
	return exitError{errors.New("the soak's verdict is " + string(rep.Verdict)), status}
}

// soakSignalContexts returns two contexts: load is cancelled at the first signal, and hurry at the second. A third signal kills the
// process.
func soakSignalContexts(ctx context.Context) (load, hurry context.Context, stop func()) {
	// Ctrl-C also kills the reader of a pipe. A write to that pipe must not kill this process before the schema is removed.
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, and that must stay so.
		signal.Notify(signals, syscall.SIGHUP)
	}
	hurry, endHurry := context.WithCancel(ctx)
	load, endLoad := context.WithCancel(hurry)
	guard.Go(guard.LogOnly, func() { // runs until hurry is cancelled
		defer signal.Stop(signals)
		var first time.Time
		for {
			select {
			case <-hurry.Done():
				return
			case <-signals:
			}
			if first.IsZero() {
				first = time.Now()
				endLoad()
			} else if time.Since(first) > 100*time.Millisecond { // timeout(1) signals the process and then its group
				endHurry()
			}
		}
	})
	return load, hurry, func() { endLoad(); endHurry() }
}
