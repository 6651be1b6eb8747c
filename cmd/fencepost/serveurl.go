package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"fencepost/internal/config"
)

// This file lets a process run from a connection URL, without a settings file (decision 0125).

// urlPlaceholderPath takes the place of the settings file's path in messages and in the log. It has no directory, so relative paths are
// resolved against the working directory.
const urlPlaceholderPath = "URL"

const (
	defaultPort      = 6432
	defaultSocketDir = "/tmp"
	// envInImage is set by the Containerfile.
	envInImage = "FENCEPOST_IN_IMAGE"
)

// socketDirs are the candidate directories for the Unix socket. A container with a read-only file system can still write to /dev/shm.
var socketDirs = []string{defaultSocketDir, "/dev/shm"}

// urlOnlyFlags are the flags that serve and check accept only with a URL.
var urlOnlyFlags = []string{"listen", "port", "tls-cert", "tls-key", "server-ca"}

// acceptURLArgument lets a URL take the place of the command's settings file.
func acceptURLArgument(c *cobra.Command, o *options) {
	c.Flags().SortFlags = false
	addConfigFlag(c, &o.path)
	o.answers.addURLFlags(c, "address for clients, or * for all (default: 127.0.0.1)")
	findFile := c.PreRun
	c.PreRunE = func(c *cobra.Command, args []string) error {
		findFile(c, args)
		example := "fencepost " + c.Name() + " postgres://USER@HOST1,HOST2/DATABASE"
		hasNoFile := !c.Flags().Changed("config") && isFileMissing(o.path)
		given := slices.IndexFunc(urlOnlyFlags, c.Flags().Changed)
		switch {
		case hasNoFile && os.Getenv(envInImage) != "":
			return o.useDatabaseURLVariable()
		case o.path == "":
			return errors.New("the name of the file or the URL is empty. If it comes from a variable, check that the variable is set")
		case hasNoFile:
			return fmt.Errorf("there is no settings file at %s or ./%s. Name one, write one with fencepost init, or give a URL:\n  %s",
				defaultConfigPath, localConfigPath, example)
		case given >= 0 && !o.isURL():
			return fmt.Errorf("--%s does not apply to a settings file. Edit the file, or give a URL:\n  %s", urlOnlyFlags[given], example)
		}
		return nil
	}
}

// useDatabaseURLVariable gives a container without a settings file the arguments env:DATABASE_URL --listen '*'.
func (o *options) useDatabaseURLVariable() error {
	if os.Getenv("DATABASE_URL") == "" {
		return fmt.Errorf("mount a settings file at %s, or set DATABASE_URL to a URL such as postgres://USER:PASSWORD@HOST1,HOST2/DATABASE", defaultConfigPath)
	}
	o.path = "env:DATABASE_URL"
	o.answers.listen = cmp.Or(o.answers.listen, "*")
	return nil
}

// loadConfigFromURL returns the settings that init would write for the URL. They have a console user only if serve has drawn a password
// for it.
func (o options) loadConfigFromURL() (*config.Config, error) {
	a := o.answers
	if err := a.fillFromURL(o.path); err != nil {
		return nil, err
	}
	if a.adminPassword != "" {
		a.admin = defaultAdmin
		if a.user == defaultAdmin { // The application's user must not become an admin.
			a.admin = "fencepost"
		}
	}
	d := a.loneDraft(urlPlaceholderPath)
	var warnings []config.Problem
	warn := func(key, rule string) { warnings = append(warnings, config.Problem{Key: key, Rule: rule}) }

	d.state = ""
	d.socketDir = chooseSocketDir()
	if d.socketDir == "" {
		warn("fencepost.unix_socket_dir", "neither "+strings.Join(socketDirs, " nor ")+" can be written, so explain, top and console cannot log in")
	}
	if a.url.HasPassword && !strings.HasPrefix(o.path, "env:") {
		warn("", "the password is on the command line, where other users of this machine can read it. Use PGPASSWORD, ~/.pgpass or env:NAME")
	}
	return a.configFromDraft(d, warnings)
}

// errNoPassword does not name the user. If the URL lacks a colon, the user name may contain the password.
var errNoPassword = errors.New("there is no password for the URL's user: supply it in PGPASSWORD, ~/.pgpass or the URL. " +
	"Clients need it to log in to Fencepost, so choose one even if the servers ask for none")

// configFromDraft builds the settings from a draft. A reload builds them again, and so rereads the password file and the certificates.
func (a *answers) configFromDraft(d draft, warnings []config.Problem) (*config.Config, error) {
	if err := errors.Join(a.findServerTLS(), a.findPassword()); err != nil {
		return nil, err
	}
	if a.password == "" {
		return nil, errNoPassword
	}
	notes := slices.Clone(warnings)
	if a.serverTLS.Warning != "" {
		notes = append(notes, config.Problem{Rule: a.serverTLS.Warning})
	}
	text := string(a.text(d))
	made := config.Translation{
		Text:    text,
		At:      slices.Repeat([]string{urlPlaceholderPath}, strings.Count(text, "\n")),
		Notes:   notes,
		IsOfURL: true,
		Load:    func(string) (*config.Config, error) { return a.configFromDraft(d, warnings) },
	}
	return made.Parse(urlPlaceholderPath)
}

// chooseSocketDir returns the first of socketDirs that is writable, or "".
func chooseSocketDir() string {
	for _, dir := range socketDirs {
		if unix.Access(dir, unix.W_OK|unix.X_OK) == nil {
			return dir
		}
	}
	return ""
}

// redactURLInArgs replaces the URL in os.Args with a placeholder, because admin_http shows os.Args at /debug/pprof/cmdline.
func redactURLInArgs(url string) {
	for i, arg := range os.Args {
		if strings.Contains(arg, url) {
			os.Args[i] = urlPlaceholderPath
		}
	}
}

// addPortConflictHint adds to an "address in use" error which two ports Fencepost needs. The conflict may be on a port that the command
// line does not show.
func addPortConflictHint(err error, port int) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w\nFencepost needs port %d for clients, and %d for its status page. Choose another pair with --port", err, port, port+1)
	}
	return err
}
