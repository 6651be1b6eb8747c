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

// A command that reads a settings file takes its name from an argument or from -c, and otherwise uses one of these two paths. The service's
// file comes first, so that a stray file in the working directory cannot take its place.
const (
	defaultConfigPath = "/etc/fencepost/fencepost.toml"
	localConfigPath   = "fencepost.toml"
)

// serviceEnvironmentFile is the EnvironmentFile of the systemd unit.
const serviceEnvironmentFile = "/etc/fencepost/environment"

// addMissingVariableHint adds a hint to an error about a missing environment variable in the service's settings file. The hint says where
// systemd gets the variables, because an operator's shell does not have them.
func addMissingVariableHint(err error) error {
	var problems *config.Problems
	if errors.As(err, &problems) && problems.LacksVariable && problems.Path == defaultConfigPath {
		return fmt.Errorf("%w\nThe systemd service takes its variables from %[2]s. In a shell, first run: set -a; . %[2]s", err, serviceEnvironmentFile)
	}
	return err
}

func addConfigFlag(c *cobra.Command, path *string) {
	c.Flags().StringVarP(path, "config", "c", defaultConfigPath, "settings file, or a pgbouncer.ini; ./"+localConfigPath+" if the default does not exist")
	c.PreRun = func(c *cobra.Command, _ []string) {
		if !c.Flags().Changed("config") && isFileMissing(defaultConfigPath) && !isFileMissing(localConfigPath) {
			*path = localConfigPath
		}
	}
}

// isFileMissing reports whether path does not exist. It returns false if permission is denied, so that this error is reported when the file
// is read.
func isFileMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// setConfigFromArgument treats a positional argument as the value of -c. It fails if the settings file is named more than once.
func setConfigFromArgument(c *cobra.Command, args []string) error {
	isRepeated := len(args) > 1 || c.Flags().Changed("config")
	switch {
	case len(args) == 0:
		return nil
	case isRepeated && (isURL(args[0]) || isURL(c.Flag("config").Value.String())):
		return errArgumentAfterURL
	case isRepeated:
		return errors.New("name the settings file once")
	}
	return c.Flags().Set("config", args[0])
}

// acceptFileArgument lets the settings file appear among a command's own arguments. It wraps c.Args and c.RunE, so that they see only the
// command's own arguments.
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
			hasSettings := isLastChance && pgbouncer.DetectFormat(arg) != pgbouncer.UnknownFormat
			if isSurplus || hasSettings || looksLikeConfigArgument(arg) {
				files = append(files, arg)
			} else {
				own = append(own, arg)
			}
		}
		return errors.Join(check(c, own), setConfigFromArgument(c, files))
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return run(c, own) }
}

func looksLikeConfigArgument(arg string) bool {
	isPath := strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, "./")
	isURL := strings.HasPrefix(arg, "postgres://") || strings.HasPrefix(arg, "postgresql://") || strings.HasPrefix(arg, "env:")
	return isPath || isURL || strings.HasSuffix(arg, ".toml") || strings.HasSuffix(arg, ".ini")
}
