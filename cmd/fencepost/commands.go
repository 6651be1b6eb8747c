package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/config/pgbouncer"
	"fencepost/internal/textfile"
	"fencepost/supervisor/connectcheck"
)

// taggedCommands exist only in builds with a tag.
var taggedCommands []*cobra.Command

func root() *cobra.Command {
	c := &cobra.Command{
		Use:   "fencepost",
		Short: "A PostgreSQL pooler and proxy",
		Long: `Fencepost pools connections to PostgreSQL. Applications connect to it with their
ordinary driver, as if it were the server.

  fencepost serve postgres://USER@HOST1,HOST2/DATABASE

For more than a URL can say:

  fencepost init                    write a first settings file
  fencepost check fencepost.toml    look for mistakes in it
  fencepost serve fencepost.toml    run

Messages cite guides as docs/NAME.md. The packages install them in
/usr/share/doc/fencepost/docs. After make install, see PREFIX/share/doc/fencepost.`,
		Version:      version,
		SilenceUsage: true,
	}
	c.AddCommand(serveCommand(), checkCommand(), exampleCommand(), importCommand(), pgbouncerCommand(), switchoverCommand(), verifierCommand(), versionCommand())
	c.AddCommand(extraCommands()...)
	c.AddCommand(topCommand(), explainCommand(), sendCommand(), soakCommand())
	c.AddCommand(initCommand(), healthcheckCommand(), reloadCommand())
	c.AddCommand(taggedCommands...)
	c.SetVersionTemplate("Fencepost {{.Version}}\n")
	c.Flags().BoolP("version", "V", false, "print the version")
	return c
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func serveCommand() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:        "serve [FILE | URL]",
		SuggestFor: []string{"start", "run"},
		Short:      "Run in the foreground",
		Long: `Run in the foreground until a signal or the console ends it.

With a URL it needs no file, and runs what init would write. List the primary and
its standbys in any order. The password comes from the URL, PGPASSWORD or
~/.pgpass, and clients log in with it too. The flags for the address, the port
and TLS apply only to a URL.

  fencepost serve postgres://app@pg1,pg2/app
  fencepost serve env:DATABASE_URL --listen '*'

Signals:
  SIGTERM          refuse new clients after drain_grace, serve the others for
                   drain_linger, then do as the setting sigterm says: drain (the
                   default) ends each session at its transaction boundary;
                   wait_for_clients waits for the clients to leave.
                   With a drain_timeout and no other process to go to, all
                   clients are served until the drain can be quick.
                   A second SIGTERM ends at once.
  SIGINT, SIGQUIT  SIGINT drains, a second one ends at once; SIGQUIT ends at once.
  SIGHUP           read the settings file again, and open a new logfile.
  SIGUSR1          as PAUSE on the console: wait until no server connection is in use.
  SIGUSR2          as RESUME.`,
		Args: setConfigFromArgument,
		RunE: func(c *cobra.Command, _ []string) error { return serve(c, o) },
	}
	c.Flags().BoolVarP(&o.reboot, "reboot", "R", false, rebootUsage)
	c.Flags().DurationVar(&o.linger, "linger", 0, "keep serving existing clients this long after a new process takes over the sockets")
	acceptURLArgument(c, &o)
	return c
}

func checkCommand() *cobra.Command {
	var o options
	var connect, isStrict bool
	c := &cobra.Command{
		Use:        "check [FILE | URL]",
		SuggestFor: []string{"validate", "test"},
		Short:      "Check a settings file and report every problem",
		Args:       setConfigFromArgument,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := o.load()
			if err != nil {
				return err
			}
			path := cfg.Path
			mistakes := cfg.Mistakes()
			var servers bytes.Buffer // It is printed last, and decides the first line.
			isSound := true
			if connect && mistakes == nil {
				isSound, err = connectcheck.Run(c.Context(), cfg, &servers)
			}
			isSound = isSound && len(cfg.Warnings()) == 0
			if isSound {
				fmt.Fprintf(c.OutOrStdout(), "%s: no problems; %s, %s, %s\n", path, counted(len(cfg.Shards), "shard"), counted(len(cfg.Databases), "database"), counted(len(cfg.Users), "user"))
			}
			for _, w := range cfg.Warnings() {
				if !w.Mistake {
					fmt.Fprintf(c.OutOrStdout(), "%s: warning: %s\n", w.Place(path), w)
				}
			}
			for _, advice := range cfg.Advice() {
				fmt.Fprintf(c.OutOrStdout(), "%s: advice: %s\n", advice.Place(path), advice)
			}
			fmt.Fprint(c.OutOrStdout(), servers.String())
			err = errors.Join(mistakes, err)
			if err == nil && isStrict && !isSound {
				return errors.New("there are warnings, and --strict is set")
			}
			return err
		},
	}
	c.Flags().BoolVar(&connect, "connect", false, "also try the logins of monitors and clients at every host")
	c.Flags().BoolVar(&isStrict, "strict", false, "fail on warnings too")
	acceptURLArgument(c, &o)
	return c
}

func exampleCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "example",
		Short: "Print a complete, commented settings file",
		Args:  cobra.NoArgs,
		Run:   func(c *cobra.Command, _ []string) { fmt.Fprint(c.OutOrStdout(), config.Example()) },
	}
}

func importCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "import pgbouncer.ini",
		Short: "Convert a pgbouncer.ini to Fencepost's settings",
		Long: `Convert a pgbouncer.ini to Fencepost's settings.

Standard error names each setting that Fencepost does not have, and any error in
the result. If the result has an error, the exit status is 1.

  umask 077; fencepost import /etc/pgbouncer/pgbouncer.ini > fencepost.toml`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			made, err := pgbouncer.Import(args[0])
			if err != nil {
				return err
			}
			fmt.Fprint(c.OutOrStdout(), made.Text)
			isReported := map[string]bool{}
			for _, n := range made.Notes {
				fmt.Fprintf(c.ErrOrStderr(), "%s: %s\n", n.At, n)
				isReported[n.String()] = true
			}
			cfg, err := made.Parse(args[0])
			if err != nil {
				return err
			}
			for _, w := range cfg.Warnings() {
				if !isReported[w.String()] {
					fmt.Fprintf(c.ErrOrStderr(), "%s: warning: %s\n", w.Place(args[0]), w)
				}
			}
			return nil
		},
	}
}

func verifierCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "verifier [OLD VERIFIER]",
		Short: "Print the SCRAM verifier of a password",
		Long: `Read a password from standard input, to the end of the line, and print the SCRAM
verifier that PostgreSQL and Fencepost accept instead of the password. To change a
password, pass the old verifier as the argument. The new one then has the same salt,
so that both can be valid during the change.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			line, err := bufio.NewReader(c.InOrStdin()).ReadBytes('\n')
			if err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			if bytes.IndexByte(line, 0) >= 0 { // no byte ends a line there
				return errors.New("standard input has zero bytes, as UTF-16 has: give the password in UTF-8")
			}
			if line, err = textfile.DecodeSecret(line); err != nil {
				return fmt.Errorf("standard input: %w", err)
			}
			password := strings.TrimRight(string(line), "\r\n")
			if password == "" {
				return errors.New("there is no password on standard input")
			}
			made, err := auth.NewVerifier(password, strings.Join(args, ""))
			if err != nil {
				return err
			}
			fmt.Fprintln(c.OutOrStdout(), made)
			return nil
		},
	}
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run:   func(c *cobra.Command, _ []string) { fmt.Fprintln(c.OutOrStdout(), "Fencepost", version) },
	}
}
