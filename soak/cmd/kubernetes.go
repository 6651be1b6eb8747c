package main

import (
	"github.com/spf13/cobra"

	"fencepost/soak/kubernetes"
)

func kubernetesCommand() *cobra.Command {
	o := kubernetes.DefaultOptions()
	c := &cobra.Command{
		Use:   "kubernetes",
		Short: "The image and the chart on a real Kubernetes node, through rollouts, evictions and failovers",
		Long: `Start a Kubernetes node in namespaces of its own, with PostgreSQL in pods. Install
the chart, put applications with real pools on its Service, and do an operator's
steps. The exit code is 1 if they noticed more than docs/dev/soak-kubernetes.md
allows. Run it as root, in the root of the repository.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return kubernetes.Run(c.Context(), o, c.OutOrStdout())
		},
	}
	f := c.Flags()
	f.StringSliceVar(&o.Steps, "steps", o.Steps, "steps, in this order; install always comes first")
	f.StringSliceVar(&o.Kinds, "kinds", o.Kinds, "the chart's values of kind; they run at the same time")
	f.StringVar(&o.Binary, "binary", o.Binary, "static program of Fencepost; empty: built from this module")
	f.StringVar(&o.Packaging, "packaging", o.Packaging, "folder with the Containerfile, the chart and the alert rules")
	f.BoolVar(&o.LastRelease, "last-release", o.LastRelease, "test the last release's program and packaging instead")
	f.StringVar(&o.OutDir, "out", o.OutDir, "folder for the logs and the report; empty: none")
	return c
}

// insideKubernetesCommand is what the command kubernetes starts in the node's network.
func insideKubernetesCommand() *cobra.Command {
	return &cobra.Command{
		Use:    kubernetes.InsideCommand + " PLAN",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			problems, err := kubernetes.RunInside(c.Context(), args[0], c.OutOrStdout())
			if err != nil {
				return err
			}
			return verdict(problems)
		},
	}
}
