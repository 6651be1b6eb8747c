package main

import (
	"strings"

	"github.com/spf13/cobra"

	"fencepost/soak/fresh"
)

func freshCommand() *cobra.Command {
	o := fresh.DefaultOptions()
	c := &cobra.Command{
		Use:   "fresh",
		Short: "Reads on standbys that lag and fail over: is one ever stale, and what do they save",
		Long: `Start a primary, two standbys and two members with reads = "fresh". Clients write
on one connection, through a member or directly, and read on another, while
replay is delayed or paused, commits are asynchronous, and the primary is
replaced. Then measure what the standbys take off the primary. The exit code is
1 if a read was stale, if a write vanished under synchronous replication,
if the control with reads = "lagging" had no stale read,
or if a figure misses its aim. docs/dev/soak.md says what is counted and how.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o.Out = c.OutOrStdout()
			r, err := fresh.Run(c.Context(), o)
			if err != nil {
				return err
			}
			return verdict(r.Problems())
		},
	}
	f := c.Flags()
	f.StringVar(&o.Binary, "binary", o.Binary, "program of Fencepost; empty: built from this module")
	f.StringVar(&o.PostgreSQL, "pg", o.PostgreSQL, "major version of PostgreSQL, 12 to 19; empty: 15")
	f.IntVar(&o.Clients, "clients", o.Clients, "clients, each with a connection for writes and one for reads")
	f.IntVar(&o.Reads, "reads", o.Reads, "reads in the asynchronous scenes together, and as many in the synchronous ones, at least; 0: no scenes")
	f.StringSliceVar(&o.Scenes, "scenes", o.Scenes, "some of "+strings.Join(fresh.Scenes(), ", "))
	f.IntVar(&o.Failovers, "failovers", o.Failovers, "failovers in each scene that has them")
	f.StringVar(&o.Arm, "arm", o.Arm, "the setting reads of the clients that are judged: fresh, or primary to compare")
	f.BoolVar(&o.Control, "control", o.Control, "run the scenes from healthy to async with reads = \"lagging\" too")
	f.DurationVar(&o.Measure, "measure", o.Measure, "length of each measurement of the figures; 0: no figures")
	f.StringSliceVar(&o.Figures, "figures", o.Figures, "some of "+strings.Join(fresh.FigureSets(), ", "))
	f.IntVar(&o.Loops, "loops", o.Loops, "event loops of each member")
	f.StringArrayVar(&o.Set, "set", nil, "a further line of [fencepost], as in 'reads_wait = \"50ms\"'; may be repeated")
	f.StringVar(&o.OutDir, "out", o.OutDir, "folder for fresh.json and the members' logs; empty: none")
	return c
}
