package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"fencepost/internal/config"
)

const dsnAdvice = `To connect without a settings file, give a member's address and a console user: -d "host=10.0.0.9 port=6432 user=ops"`

// consoleTarget has the flags that say which process a command of the console is for.
type consoleTarget struct {
	path, dsn string
	port      int
}

// logins are the ways to try to reach a console.
type logins struct {
	ways []string // connection strings; there is at least one
	// origin says where the ways came from.
	origin string
	// mistakes are those of the settings file. They are shown only if no login works, since they may be why.
	mistakes error
}

func (t *consoleTarget) addFlags(c *cobra.Command) {
	configFlag(c, &t.path)
	c.Flags().StringVarP(&t.dsn, "dsn", "d", "", "connection string or URL of a member, instead of -c")
	c.Flags().IntVar(&t.port, "port", defaultPort, "port of a process that you run without a settings file")
	c.MarkFlagsMutuallyExclusive("config", "dsn", "port")
}

func (t *consoleTarget) find(c *cobra.Command) (logins, error) {
	switch {
	case t.dsn != "":
		return logins{ways: []string{t.dsn}, origin: "the connection string"}, nil
	case c.Flags().Changed("port"):
		return t.findOnPort()
	case isURL(t.path): // It might name the servers or another pooler, and a command must not reach the wrong process.
		return logins{}, fmt.Errorf("%s takes no URL of the servers: leave it out, and add --port if you gave serve one.\n%s", c.Name(), dsnAdvice)
	}
	cfg, loadErr := options{path: t.path}.loadForConsole()
	if cfg != nil {
		found := logins{ways: consoleLogins(cfg), origin: cfg.Path, mistakes: loadErr}
		if len(found.ways) == 0 {
			return logins{}, errors.Join(adviseWithoutLogin(cfg), loadErr)
		}
		return found, nil
	}
	// Where the package is installed, other users cannot even see whether the service has a file.
	hasNoFile := errors.Is(loadErr, os.ErrNotExist) || errors.Is(loadErr, os.ErrPermission)
	if c.Flags().Changed("config") || !hasNoFile {
		return logins{}, fmt.Errorf("%w\n%s", loadErr, dsnAdvice)
	}
	found, err := t.findOnPort()
	if err != nil {
		return logins{}, fmt.Errorf("%w\n%w\n%s", err, loadErr, dsnAdvice)
	}
	return found, nil
}

// findOnPort looks for the Unix socket of a process without a settings file.
func (t *consoleTarget) findOnPort() (logins, error) {
	found := logins{origin: fmt.Sprint("the Unix socket for port ", t.port)}
	for _, dir := range socketDirs {
		own := config.Fencepost{UnixSocketDir: dir, ListenPort: t.port}
		found.ways = append(found.ways, consoleLogins(&config.Config{Fencepost: own})...)
	}
	if len(found.ways) == 0 {
		return logins{}, fmt.Errorf("cannot reach Fencepost: you run no process on port %d. "+
			"Start Fencepost, name its port with --port, or run this command as the user that runs it", t.port)
	}
	return found, nil
}
