package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"fencepost/internal/config"
)

// This file has what a process needs that runs on a URL, without a settings file (decision 0125).

// urlPath stands for the settings file in messages and in the log. Relative paths then begin in the working directory.
const urlPath = "URL"

const (
	defaultPort      = 6432
	defaultSocketDir = "/tmp"
	// serviceStateDir is the StateDirectory of the systemd unit, and the image's place for a volume.
	serviceStateDir = "/var/lib/fencepost"
	// inImage is set by the Containerfile.
	inImage = "FENCEPOST_IN_IMAGE"
)

// socketDirs are the places for the Unix socket. A container with a read-only file system can still write to the second.
var socketDirs = []string{defaultSocketDir, "/dev/shm"}

// urlFlags are the flags that serve and check accept only with a URL.
var urlFlags = []string{"listen", "port", "tls-cert", "tls-key", "server-ca"}

// acceptURL lets a URL take the place of the command's settings file.
func acceptURL(c *cobra.Command, o *options) {
	c.Flags().SortFlags = false
	configFlag(c, &o.path)
	o.answers.addURLFlags(c, "address for clients, or * for all (default: 127.0.0.1)")
	findFile := c.PreRun
	c.PreRunE = func(c *cobra.Command, args []string) error {
		findFile(c, args)
		example := "fencepost " + c.Name() + " postgres://USER@HOST1,HOST2/DATABASE"
		hasNoFile := !c.Flags().Changed("config") && isMissing(o.path)
		given := slices.IndexFunc(urlFlags, c.Flags().Changed)
		switch {
		case hasNoFile && os.Getenv(inImage) != "":
			return o.useURLOfImage()
		case o.path == "":
			return errors.New("the name of the file or the URL is empty. If it comes from a variable, check that the variable is set")
		case hasNoFile:
			return fmt.Errorf("there is no settings file at %s or ./%s. Name one, write one with fencepost init, or give a URL:\n  %s",
				defaultConfig, localConfig, example)
		case given >= 0 && !o.isURL():
			return fmt.Errorf("--%s does not apply to a settings file. Edit the file, or give a URL:\n  %s", urlFlags[given], example)
		}
		return nil
	}
}

// useURLOfImage gives a container without a settings file the arguments env:DATABASE_URL --listen '*'.
func (o *options) useURLOfImage() error {
	if os.Getenv("DATABASE_URL") == "" {
		return fmt.Errorf("mount a settings file at %s, or set DATABASE_URL to a URL such as postgres://USER:PASSWORD@HOST1,HOST2/DATABASE", defaultConfig)
	}
	o.path = "env:DATABASE_URL"
	o.answers.listen = cmp.Or(o.answers.listen, "*")
	return nil
}

// loadURL returns the settings that init would write for the URL. They have no user for the console, because nobody would know its password.
func (o options) loadURL() (*config.Config, error) {
	a := o.answers
	if err := a.takeURL(o.path); err != nil {
		return nil, err
	}
	d := a.loneDraft(urlPath)
	var warnings []config.Problem
	warn := func(key, rule string) { warnings = append(warnings, config.Problem{Key: key, Rule: rule}) }

	var err error
	if d.state, err = chooseStateFile(a.hosts); err != nil {
		warn("shards.main.state_file", fmt.Sprintf("no directory can be written (%v). Fencepost forgets failovers when it restarts, "+
			"and may then write to an old primary. Set XDG_STATE_HOME to a directory that lasts", err))
	}
	d.socketDir = chooseSocketDir()
	if d.socketDir == "" {
		warn("fencepost.unix_socket_dir", "neither "+strings.Join(socketDirs, " nor ")+" can be written, so explain, top and console cannot log in")
	}
	if a.url.HasPassword && !strings.HasPrefix(o.path, "env:") {
		warn("", "the password is on the command line, where other users of this machine can read it. Use PGPASSWORD, ~/.pgpass or env:NAME")
	}
	return a.load(d, warnings)
}

// errNoPassword does not name the user, which a missing colon may have joined with the password.
var errNoPassword = errors.New("there is no password for the URL's user: supply it in PGPASSWORD, ~/.pgpass or the URL. " +
	"Clients need it to log in to Fencepost, so choose one even if the servers ask for none")

// load makes the settings of a draft. A reload makes them again, and so reads the password file and the certificates anew.
func (a *answers) load(d draft, warnings []config.Problem) (*config.Config, error) {
	if err := a.findPassword(); err != nil {
		return nil, err
	}
	if a.password == "" {
		return nil, errNoPassword
	}
	text := string(a.text(d))
	made := config.Translation{
		Text:    text,
		At:      slices.Repeat([]string{urlPath}, strings.Count(text, "\n")),
		Notes:   warnings,
		IsOfURL: true,
		Load:    func(string) (*config.Config, error) { return a.load(d, warnings) },
	}
	return made.Parse(urlPath)
}

// stateFileName depends only on the set of hosts, so processes for one cluster share what they know, whatever their ports and users,
// and those for other clusters do not.
func stateFileName(hosts []string) string {
	sorted := slices.Sorted(slices.Values(hosts))
	digest := sha256.Sum256([]byte(strings.Join(sorted, ",")))
	return fmt.Sprintf("%x.state", digest[:8])
}

// findStateFile returns the state file that this user has from serving a URL with these hosts, or "". It creates nothing.
func findStateFile(hosts []string) string {
	for _, dir := range stateDirs() {
		path := filepath.Join(dir, stateFileName(hosts))
		if checkWritable(dir) == nil && !isMissing(path) {
			return path
		}
	}
	return ""
}

// chooseStateFile returns a path in the first directory that can be written.
func chooseStateFile(hosts []string) (string, error) {
	var failures []string
	for _, dir := range stateDirs() {
		err := os.MkdirAll(dir, 0o700)
		if err == nil {
			err = checkWritable(dir)
		}
		if err == nil {
			return filepath.Join(dir, stateFileName(hosts)), nil
		}
		failures = append(failures, err.Error())
	}
	return "", errors.New(cmp.Or(strings.Join(failures, "; "), "HOME is not set"))
}

// stateDirs lists the conventional places. The service's directory comes before the home directory, which in a container is no volume.
func stateDirs() (dirs []string) {
	if ofSystemd, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":"); filepath.IsAbs(ofSystemd) {
		dirs = append(dirs, ofSystemd)
	}
	if xdg := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(xdg) {
		dirs = append(dirs, filepath.Join(xdg, "fencepost"))
	}
	if !isMissing(serviceStateDir) {
		dirs = append(dirs, serviceStateDir)
	}
	if home := os.Getenv("HOME"); filepath.IsAbs(home) {
		dirs = append(dirs, filepath.Join(home, ".local", "state", "fencepost"))
	}
	return dirs
}

// chooseSocketDir returns "" if none can be written.
func chooseSocketDir() string {
	for _, dir := range socketDirs {
		if checkWritable(dir) == nil {
			return dir
		}
	}
	return ""
}

func checkWritable(dir string) error {
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("write to %s: %w", dir, err)
	}
	return nil
}

// hideURL takes a URL out of os.Args, which admin_http shows at /debug/pprof/cmdline.
func hideURL(url string) {
	for i, arg := range os.Args {
		if strings.Contains(arg, url) {
			os.Args[i] = urlPath
		}
	}
}

// adviseOnPorts explains a conflict with a port that the command line does not show.
func adviseOnPorts(err error, port int) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w\nFencepost needs port %d for clients, and %d for its status page. Choose another pair with --port", err, port, port+1)
	}
	return err
}
