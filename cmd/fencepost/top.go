package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/spf13/cobra"

	"fencepost/cmd/fencepost/top"
	"fencepost/internal/config"
	"fencepost/internal/config/connurl"
	"fencepost/internal/safetext"
)

const consoleHelp = `

It finds the process by its settings file. It logs in on the Unix socket if you
are the user that runs Fencepost, else as the first of admin_users and
stats_users. A process that serves a URL needs no file: run this command as the
same user, and add --port if you gave it one. For another user or member, give a
connection string as for psql; PGPASSWORD and ~/.pgpass apply:

  -d "host=10.0.0.9 port=6432 user=ops"`

func topCommand() *cobra.Command {
	var every time.Duration
	c := consoleCommand(&cobra.Command{
		Use:   "top",
		Short: "Watch pools, clients, servers, shards and the fleet",
		Long: `Watch pools, clients, servers, shards and the fleet of a running process.

  1-8, Tab  choose a table     arrows  move             /      filter
  s, S      sort by a column   r       reverse          space  freeze the screen
  f         in Holders and Queries, show the whole fleet
  a         in Queries, group by application
  p         pause or resume a database
  k         end a client, or all clients of a database, which then stays paused
  q         quit

p and k ask first, need a user in admin_users, and affect only this member.` + consoleHelp,
		Args: cobra.NoArgs,
	}, func(c *cobra.Command, console *top.ConsoleClient, _ []string) error {
		if every < 100*time.Millisecond {
			return errors.New("--interval must be at least 100ms")
		}
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
		defer stop()
		return console.RunDashboard(ctx, every)
	})
	c.Flags().DurationVarP(&every, "interval", "i", 2*time.Second, "time between updates")
	return c
}

func explainCommand() *cobra.Command {
	return consoleCommand(&cobra.Command{
		Use:   "explain [SHARD]",
		Short: "Explain a shard's state and its choice of primary, and what to do",
		Long: `Say what is wrong and what to do, and name each shard's primary. If something is
wrong, also explain how the primary was chosen, when it would change, and how
many clients are waiting. Without a name it explains every shard.` + consoleHelp,
		Args: cobra.MaximumNArgs(1),
	}, func(c *cobra.Command, console *top.ConsoleClient, args []string) error {
		return console.PrintExplanation(c.Context(), c.OutOrStdout(), strings.Join(args, ""))
	})
}

func sendCommand() *cobra.Command {
	return consoleCommand(&cobra.Command{
		Use:   "console COMMAND",
		Short: "Send one command to the admin console",
		Long: `Send one command to the admin console, and print its answer. Put the command in
quotes. The exit status is 1 if it fails. Ctrl-C cancels a command that waits.

  fencepost console "SHOW POOLS"
  fencepost console "ACKNOWLEDGE main '0/2004490'"
  fencepost console "SHOW HELP"` + consoleHelp,
		Args: cobra.ExactArgs(1),
	}, func(c *cobra.Command, console *top.ConsoleClient, args []string) error {
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
		defer stop()
		return console.ExecAndPrint(ctx, c.OutOrStdout(), c.ErrOrStderr(), args[0])
	})
}

// consoleCommand gives a command its flags and its session.
func consoleCommand(c *cobra.Command, run func(*cobra.Command, *top.ConsoleClient, []string) error) *cobra.Command {
	return loginCommand(c, top.Connect, func(c *cobra.Command, console *top.ConsoleClient, args []string) error {
		defer console.Close()
		return run(c, console, args)
	})
}

// loginCommand is consoleCommand for any kind of session, which run closes.
func loginCommand[S any](c *cobra.Command, connect func(context.Context, *pgconn.Config) (S, error), run func(*cobra.Command, S, []string) error) *cobra.Command {
	var target consoleTarget
	target.addFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		config.RestoreLibpqVariables() // a client of the console honours PGPASSWORD and the like
		found, err := target.findCandidates(c)
		if err != nil {
			return err
		}
		if target.dsn == "" {
			unsetVariablesOfOtherServers()
		}
		var failures, lastFailure error
		for _, way := range found.connStrings {
			login, err := connurl.ClientConfig(way, c.ErrOrStderr())
			if err != nil {
				return err
			}
			console, err := connect(c.Context(), login)
			if err == nil {
				return run(c, console, args)
			}
			failures = errors.Join(failures, errors.New(safetext.SanitizeLines(err.Error())))
			lastFailure = err
		}
		return errors.Join(explainConsoleLoginFailure(found.origin, lastFailure), failures, found.configErr)
	}
	acceptFileArgument(c)
	return c
}

// consoleLogins are the connection strings to try for the process of these settings.
func consoleLogins(cfg *config.Config) (ways []string) {
	f, quote := &cfg.Fencepost, strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
	at := func(host string) string { return fmt.Sprintf("host='%s' port=%d ", quote(host), f.ListenPort) }
	host := f.UnixSocketDir
	if socket, err := os.Stat(f.UnixSocket()); err == nil && int(socket.Sys().(*syscall.Stat_t).Uid) == os.Getuid() {
		ways = append(ways, at(host)+"user=fencepost")
	}
	if hosts := ownHosts(f.ListenAddresses()); len(hosts) > 0 {
		host = strings.Join(hosts, ",")
	}
	if users := slices.Concat(f.AdminUsers, f.StatsUsers); len(users) > 0 {
		way := at(host) + "user='" + quote(users[0]) + "'"
		if u := cfg.Users[users[0]]; u != nil && u.Password.Plaintext() {
			way += " password='" + quote(u.Password.Reveal()) + "'"
		}
		ways = append(ways, way)
	}
	return ways
}

// ownHosts returns the hosts of listen_addr that this machine holds, or all if it holds none. A virtual IP that is elsewhere would lead
// to the console of another process.
func ownHosts(addresses []string) []string {
	var all, held []string
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address) // ListenAddresses has joined them.
		host = cmp.Or(host, "localhost")
		all = append(all, host)
		if socket, err := net.ListenPacket("udp", net.JoinHostPort(host, "0")); err == nil {
			socket.Close()
			held = append(held, host)
		}
	}
	if held == nil {
		return all
	}
	return held
}
