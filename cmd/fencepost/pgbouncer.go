package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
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
