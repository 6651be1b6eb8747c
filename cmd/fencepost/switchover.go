package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/spf13/cobra"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/role"
	"fencepost/internal/safetext"
)

// switchover is one run of fencepost switchover.
type switchover struct {
	notices                   chan string
	shard, manager, candidate string
	ca, cert, key             string
	without                   []string
	limit                     time.Duration
	isForced                  bool
	out                       io.Writer
	began                     time.Time
}

func switchoverCommand() *cobra.Command {
	s := &switchover{notices: make(chan string, 1)}
	c := loginCommand(&cobra.Command{
		Use:   "switchover SHARD",
		Short: "Pause writes while another host becomes the primary",
		Long: `Run a checkpoint on a shard's primary. Then pause its writes between transactions,
at every member of a fleet, until another host is the primary. When the command
says so, shut the old primary down cleanly, and promote a standby that has
received all of its WAL.
With --manager the command asks Patroni to do that. Writes resume on an
error, at --timeout, and when the command is interrupted.

It logs in as fencepost top does, and needs one of admin_users. The password of
Patroni's user comes from PATRONI_RESTAPI_PASSWORD.

  fencepost switchover main --manager patroni+http://pg1:8008 --candidate pg2`,
		Args: cobra.ExactArgs(1),
	}, s.connect, func(c *cobra.Command, conn *pgconn.PgConn, args []string) error {
		defer conn.Conn().Close() // the console then lets writes resume
		s.shard, s.out, s.began = args[0], c.OutOrStdout(), time.Now()
		return s.run(c.Context(), conn)
	})
	c.Flags().StringVar(&s.manager, "manager", "", "Patroni's REST API: patroni+http(s)://[user@]host:port,…")
	c.Flags().StringVar(&s.candidate, "candidate", "", "Patroni's name of the member to promote (default: its choice)")
	c.Flags().StringVar(&s.ca, "ca-file", "", "CA that signed the manager's certificate")
	c.Flags().StringVar(&s.cert, "cert-file", "", "client certificate for the manager")
	c.Flags().StringVar(&s.key, "key-file", "", "key of the client certificate")
	c.Flags().DurationVar(&s.limit, "timeout", 30*time.Second, "how long writes wait at most, in whole seconds from 1s to 1h")
	c.Flags().BoolVar(&s.isForced, "force", false, "end pinned and session-mode clients between transactions")
	c.Flags().StringArrayVar(&s.without, "without", nil, "a missing member that is stopped; may be repeated")
	return c
}

// checkTimeout refuses a time that the console would refuse only after the checkpoint. It rounds down to SWITCHOVER's whole seconds, so
// that writes never wait longer than the operator has allowed.
func (s *switchover) checkTimeout() error {
	given := s.limit
	s.limit = given.Truncate(time.Second)
	if s.limit < time.Second || s.limit > orders.MaxSwitchoverLimit {
		return fmt.Errorf("--timeout must be from 1s to 1h, not %v", given)
	}
	if s.limit != given {
		s.say("warning: --timeout counts whole seconds, so writes wait for %v at most", s.limit)
	}
	return nil
}

func (s *switchover) say(format string, args ...any) {
	fmt.Fprintf(s.out, "%6.2fs  %s\n", time.Since(s.began).Seconds(), safetext.SanitizeLine(fmt.Sprintf(format, args...)))
}

func (s *switchover) connect(ctx context.Context, login *pgconn.Config) (*pgconn.PgConn, error) {
	login.Database, login.ConnectTimeout = "fencepost", 10*time.Second
	login.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.Contains(n.Message, orders.PausedEverywhere) {
			s.notices <- n.Message // comes once
		}
	}
	return pgconn.ConnectConfig(ctx, login)
}

func (s *switchover) run(ctx context.Context, conn *pgconn.PgConn) error {
	if err := s.checkTimeout(); err != nil {
		return err
	}
	shard, err := s.readShard(ctx, conn)
	if err != nil {
		return err
	}
	request, err := s.plan(ctx, conn, shard)
	if err != nil {
		return err
	}
	if err := s.checkpoint(ctx, conn, shard["elected"]); err != nil {
		return err
	}
	return s.pause(ctx, conn, request)
}

// consoleLimit is how long the console may take to answer, beyond the time that a statement is given.
const consoleLimit = 30 * time.Second

// show returns those rows of a view that have the shard's name in a column. NULL is "".
func (s *switchover) show(ctx context.Context, conn *pgconn.PgConn, view, column string) (rows []map[string]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, consoleLimit)
	defer cancel()
	results, err := conn.Exec(ctx, "SHOW "+view).ReadAll()
	for _, r := range results {
		for _, values := range r.Rows {
			row := map[string]string{}
			for i, field := range r.FieldDescriptions {
				row[field.Name] = string(values[i])
			}
			if row[column] == s.shard {
				rows = append(rows, row)
			}
		}
	}
	return rows, err
}

// readShard returns the shard's row of SHOW SHARDS, or nil if there is no such shard.
func (s *switchover) readShard(ctx context.Context, conn *pgconn.PgConn) (map[string]string, error) {
	rows, err := s.show(ctx, conn, "SHARDS", "name")
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return rows[0], nil
}

// plan checks the manager before any write waits. It returns nil without one.
func (s *switchover) plan(ctx context.Context, conn *pgconn.PgConn, shard map[string]string) (*source.Switchover, error) {
	if s.manager+s.candidate == "" {
		return nil, nil
	}
	m, rule := config.ParseSource(s.manager)
	if rule != "" || m.Manager != config.Patroni || m.Store != "" {
		return nil, errors.New("--manager must be Patroni's REST API, without a password: patroni+http(s)://[user@]host:port")
	}
	if shard == nil {
		return nil, errors.New("no such shard: " + s.shard)
	}
	m.Secret, m.CAFile, m.CertFile, m.KeyFile = config.NewSecret(os.Getenv("PATRONI_RESTAPI_PASSWORD")), s.ca, s.cert, s.key
	request := &source.Switchover{Manager: m, Candidate: s.candidate}
	request.SystemID, _ = strconv.ParseUint(shard["system_identifier"], 10, 64) // 0 matches no cluster.
	rows, err := s.show(ctx, conn, "REPLICATION", "shard")
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		host := election.HostConfig{Host: role.Host(row["address"]), Name: row["host"]}
		if row["configured_role"] == election.RoleReplica.String() {
			host.Role = election.RoleReplica
		}
		request.Hosts = append(request.Hosts, host)
		if row["role"] == "standby" && host.Role != election.RoleReplica {
			request.Standbys = append(request.Standbys, host.Name)
		}
	}
	warnings, err := request.CheckPreconditions(ctx)
	for _, warning := range warnings {
		s.say("warning: %s", warning)
	}
	return request, err
}

// checkpoint keeps the long part of the primary's shutdown out of the pause. A switchover works without it, so a refusal is only reported.
func (s *switchover) checkpoint(ctx context.Context, conn *pgconn.PgConn, primary string) error {
	if primary == "" {
		return nil
	}
	s.say("running a checkpoint on %s, while writes continue", primary)
	ctx, cancel := context.WithTimeout(ctx, orders.CheckpointTimeout+consoleLimit)
	defer cancel()
	err := conn.Exec(ctx, "CHECKPOINT "+quoted(s.shard)).Close()
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		s.say("warning: writes will wait for the checkpoint too: %s", strings.TrimSuffix(e.Message+". "+e.Hint, ". "))
	} else if err != nil {
		return err
	}
	// After a failover, the operator's script would promote a second server.
	shard, err := s.readShard(ctx, conn)
	if err == nil && shard["elected"] != primary {
		return fmt.Errorf("%s has stopped being the primary during the checkpoint, so no switchover was begun", primary)
	}
	return err
}

// pause runs SWITCHOVER, and asks the manager when all writes wait. request is nil without a manager.
func (s *switchover) pause(ctx context.Context, conn *pgconn.PgConn, request *source.Switchover) error {
	ctx, end := context.WithTimeout(ctx, s.limit+consoleLimit)
	defer end()
	s.say("waiting for the transactions of shard %s to end", s.shard)
	var results []*pgconn.Result
	done, answered := make(chan error, 1), make(chan error, 1)
	guard.Go(func(p *guard.Panic) { done <- p }, func() { // ends with the connection
		var err error
		results, err = conn.Exec(ctx, s.statement()).ReadAll()
		done <- err
	})
	outlook := "" // It says what is known of Patroni, once that has been asked.
	for {
		select {
		case text := <-s.notices:
			if s.say("%s", text); request != nil {
				s.say("asking Patroni to switch over; it will go on even if you interrupt this command")
				outlook = mayStillSwitch
				guard.Go(func(p *guard.Panic) { answered <- p }, func() { answered <- request.Request(ctx) }) // ends with ctx
			}
		case err := <-answered:
			switch {
			case err == nil:
				outlook = hasSwitched
			case errors.Is(err, source.ErrStillSwitching):
				s.say("Patroni has not finished yet, so writes keep waiting")
			case errors.Is(err, source.ErrSwitchoverRefused):
				return fmt.Errorf("writes resume: %w", err)
			default:
				return fmt.Errorf("the manager did not confirm the switchover, writes resume: %w\n%s", err, outlook)
			}
		case err := <-done:
			if err != nil {
				return explainFailure(err, outlook)
			}
			s.report(results)
			return nil
		}
	}
}

// The outlooks after a pause has ended without a new primary.
const (
	mayStillSwitch = "Patroni may still switch over, and open transactions can fail then. Run patronictl list before you try again."
	hasSwitched    = "Patroni has switched over. Run fencepost explain to see whether the new primary gets the writes."
)

// inFlags words the console's advice for this command.
var inFlags = strings.NewReplacer("WITH FORCE", "--force", "WITHOUT", "--without")

func explainFailure(err error, outlook string) error {
	e, isConsoleError := errors.AsType[*pgconn.PgError](err)
	if !isConsoleError {
		return errors.New(strings.TrimSpace(err.Error() + "\n" + outlook))
	}
	lines := []string{e.Message, inFlags.Replace(e.Detail), inFlags.Replace(e.Hint), outlook}
	if outlook != "" { // The console says that its command was aborted, which does not stop Patroni.
		lines[0] = "the pause has ended, although the switchover is not complete"
	}
	return errors.New(strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n"))
}

func quoted(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func (s *switchover) statement() string {
	text := fmt.Sprintf("SWITCHOVER %s %d", quoted(s.shard), int(s.limit.Seconds()))
	separator := " WITHOUT "
	for _, member := range s.without {
		text += separator + quoted(member)
		separator = ", "
	}
	if s.isForced {
		text += " WITH FORCE"
	}
	return text
}

func (s *switchover) report(results []*pgconn.Result) {
	for _, r := range results {
		for _, row := range r.Rows { // member, paused_ms, from, to
			text := fmt.Sprintf("%s is the primary instead of %s", row[3], row[2])
			if row[0] != nil {
				text = fmt.Sprintf("member %s: %s", row[0], text)
			}
			if row[1] != nil {
				text += fmt.Sprintf("; writes waited %s ms", row[1])
			}
			s.say("%s", text)
		}
	}
}
