package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"fencepost/internal/config"
)

const dsnAdvice = `To connect without a settings file, give a member's address and a console user: -d "host=10.0.0.9 port=6432 user=ops"`

// consoleTarget holds the flags that select the process whose console a command connects to.
type consoleTarget struct {
	path, dsn string
	port      int
}

// consoleCandidates are the connection strings to try in order to reach a console.
type consoleCandidates struct {
	connStrings []string // never empty
	// origin says where the connection strings came from, for error messages.
	origin string
	// configErr holds the errors in the settings file. They are shown only if no login works, since they may be the cause.
	configErr error
}

func (t *consoleTarget) addFlags(c *cobra.Command) {
	addConfigFlag(c, &t.path)
	c.Flags().StringVarP(&t.dsn, "dsn", "d", "", "connection string or URL of a member, instead of -c")
	c.Flags().IntVar(&t.port, "port", defaultPort, "port of a process that you run without a settings file")
	c.MarkFlagsMutuallyExclusive("config", "dsn", "port")
}

func (t *consoleTarget) findCandidates(c *cobra.Command) (consoleCandidates, error) {
	switch {
	case t.dsn != "":
		return consoleCandidates{connStrings: []string{t.dsn}, origin: "the connection string"}, nil
	case c.Flags().Changed("port"):
		return t.findOnPort()
	case isURL(t.path): // A URL might name the servers or another pooler, and a command must not reach the wrong process.
		return consoleCandidates{}, fmt.Errorf("%s takes no URL of the servers: leave it out, and add --port if you gave serve one.\n%s", c.Name(), dsnAdvice)
	}
	cfg, loadErr := options{path: t.path}.loadForConsole()
	if cfg != nil {
		found := consoleCandidates{connStrings: consoleLogins(cfg), origin: cfg.Path, configErr: loadErr}
		if len(found.connStrings) == 0 {
			return consoleCandidates{}, errors.Join(explainMissingConsoleLogin(cfg), loadErr)
		}
		return found, nil
	}
	// If Fencepost is installed as a package, other users lack the permission even to see whether the service has a settings file.
	hasNoFile := errors.Is(loadErr, os.ErrNotExist) || errors.Is(loadErr, os.ErrPermission)
	if c.Flags().Changed("config") || !hasNoFile {
		return consoleCandidates{}, fmt.Errorf("%w\n%s", loadErr, dsnAdvice)
	}
	found, err := t.findOnPort()
	if err != nil {
		return consoleCandidates{}, fmt.Errorf("%w\n%w\n%s", err, loadErr, dsnAdvice)
	}
	return found, nil
}

// findOnPort looks for the Unix socket of a process without a settings file.
func (t *consoleTarget) findOnPort() (consoleCandidates, error) {
	found := consoleCandidates{origin: fmt.Sprint("the Unix socket for port ", t.port)}
	for _, dir := range socketDirs {
		own := config.Fencepost{UnixSocketDir: dir, ListenPort: t.port}
		found.connStrings = append(found.connStrings, consoleLogins(&config.Config{Fencepost: own})...)
	}
	if len(found.connStrings) == 0 {
		return consoleCandidates{}, fmt.Errorf("cannot reach Fencepost: you run no process on port %d. "+
			"Start Fencepost, name its port with --port, or run this command as the user that runs it", t.port)
	}
	return found, nil
}

// unsetVariablesOfOtherServers removes libpq's variables that choose a server, or ask for what no console offers. A DBA's shell has them
// for PostgreSQL, and they do not apply to a process that a settings file or a port names.
func unsetVariablesOfOtherServers() {
	for _, name := range []string{"PGSERVICE", "PGHOSTADDR", "PGTARGETSESSIONATTRS", "PGGSSENCMODE"} {
		_ = os.Unsetenv(name) // It cannot fail for a valid name.
	}
}
