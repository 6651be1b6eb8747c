package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"fencepost/internal/config"
	"fencepost/internal/config/pgbouncer"
)

// Every command finds its settings file in the same way: as its last argument or with -c, and otherwise in one of these two places.
// The service's file comes first, so that a stray file in the working directory cannot take its place.
const (
	defaultConfig = "/etc/fencepost/fencepost.toml"
	localConfig   = "fencepost.toml"
)

// serviceEnvironment is the EnvironmentFile of the systemd unit.
const serviceEnvironment = "/etc/fencepost/environment"

// adviseOnVariables says where the variables are that the service's settings need. An operator's shell does not have them.
func adviseOnVariables(err error) error {
	var problems *config.Problems
	if errors.As(err, &problems) && problems.LacksVariable && problems.Path == defaultConfig {
		return fmt.Errorf("%w\nThe systemd service takes its variables from %[2]s. In a shell, first run: set -a; . %[2]s", err, serviceEnvironment)
	}
	return err
}

func configFlag(c *cobra.Command, path *string) {
	c.Flags().StringVarP(path, "config", "c", defaultConfig, "settings file, or a pgbouncer.ini; ./"+localConfig+" if the default does not exist")
	c.PreRun = func(c *cobra.Command, _ []string) {
		if !c.Flags().Changed("config") && isMissing(defaultConfig) && !isMissing(localConfig) {
			*path = localConfig
		}
	}
}

// isMissing is false for a file that may not be read, so that its error is reported.
func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// fileArgument accepts the settings file in the place of -c.
func fileArgument(c *cobra.Command, args []string) error {
	isRepeated := len(args) > 1 || c.Flags().Changed("config")
	switch {
	case len(args) == 0:
		return nil
	case isRepeated && (isURL(args[0]) || isURL(c.Flag("config").Value.String())):
		return errSplitURL
	case isRepeated:
		return errors.New("name the settings file once")
	}
	return c.Flags().Set("config", args[0])
}

// acceptFileArgument lets the settings file stand among a command's own arguments. It wraps Args and RunE, which see only the others.
func acceptFileArgument(c *cobra.Command) {
	check := c.Args
	run := c.RunE
	var own []string
	c.Use += " [FILE]"
	c.Args = func(c *cobra.Command, args []string) error {
		var files []string
		for i, arg := range args {
			mayBeFile := check(c, own) == nil && len(files) == 0
			isSurplus := mayBeFile && check(c, args[:i+1]) != nil
			isLastChance := mayBeFile && i == len(args)-1 && !c.Flags().Changed("config")
			hasSettings := isLastChance && pgbouncer.FormatOf(arg) != pgbouncer.Unknown
			if isSurplus || hasSettings || looksLikeSettings(arg) {
				files = append(files, arg)
			} else {
				own = append(own, arg)
			}
		}
		return errors.Join(check(c, own), fileArgument(c, files))
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return run(c, own) }
}

func looksLikeSettings(arg string) bool {
	isPath := strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, "./")
	isURL := strings.HasPrefix(arg, "postgres://") || strings.HasPrefix(arg, "postgresql://") || strings.HasPrefix(arg, "env:")
	return isPath || isURL || strings.HasSuffix(arg, ".toml") || strings.HasSuffix(arg, ".ini")
}
