package main

import (
	"github.com/spf13/cobra"

	"fencepost/soak/routine"
)

func routineCommand() *cobra.Command {
	o := routine.DefaultOptions()
	c := &cobra.Command{
		Use:   "routine",
		Short: "Real applications on a fleet, while an operator scales, restarts, upgrades, reloads and migrates",
		Long: `Start PostgreSQL, three members with the one file that init writes, HAProxy and
applications with six real pools. Then do an operator's routine steps in a random
order, and count what the applications notice. The exit code is 1 if they noticed
more than docs/dev/soak.md allows. Run it in the root of the repository.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o.Out = c.OutOrStdout()
			problems, err := routine.Run(c.Context(), o)
			if err != nil {
				return err
			}
			return verdict(problems)
		},
	}
	f := c.Flags()
	f.StringSliceVar(&o.Steps, "steps", o.Steps, "kinds of steps")
	f.IntVar(&o.Count, "count", o.Count, "number of steps; 0: one of each kind")
	f.IntVar(&o.FailoverEvery, "failover-every", o.FailoverEvery, "how many steps come between two failovers; 0: no failovers")
	f.IntVar(&o.GrowTo, "grow-to", o.GrowTo, "how many members the step grow reaches; use 6 on two slow cores")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the order of the steps and of the requests; their timing does not repeat")
	f.DurationVar(&o.WorkTime, "work-time", o.WorkTime, "how long each request holds its connection; a shorter time means more requests")
	f.DurationVar(&o.ReportTime, "report-time", o.ReportTime, "how long the statement of a report runs")
	f.DurationVar(&o.Linger, "linger", o.Linger, "drain_linger of the members; 0: what init writes")
	f.DurationVar(&o.DrainTimeout, "drain-timeout", o.DrainTimeout, "drain_timeout of the members; 0: what init writes")
	f.IntVar(&o.Limit, "limit", o.Limit, "fleet_max_server_connections; 0: none")
	f.StringVar(&o.Binary, "binary", o.Binary, "program of Fencepost; empty: built from this module")
	f.BoolVar(&o.PgBouncer, "pgbouncer", o.PgBouncer, "three PgBouncers in place of the members; needs -steps restart and -failover-every 0")
	f.StringVar(&o.OutDir, "out", o.OutDir, "folder for the logs and the list of failed requests; empty: none")
	return c
}
