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
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/safetext"
)

// switchover is one run of fencepost switchover.
type switchover struct {
	notices                   chan string
	shard, manager, candidate string
	ca, cert, key             string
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
		Long: `Pause a shard's writes between transactions, at every member of a fleet, until
another host is the primary. When the command says so, shut the old primary down
cleanly, and promote a standby that has received all of its WAL.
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
	c.Flags().DurationVar(&s.limit, "timeout", 30*time.Second, "how long writes wait at most")
	c.Flags().BoolVar(&s.isForced, "force", false, "end pinned and session-mode clients between transactions")
	return c
}

func (s *switchover) say(format string, args ...any) {
	fmt.Fprintf(s.out, "%6.2fs  %s\n", time.Since(s.began).Seconds(), safetext.Line(fmt.Sprintf(format, args...)))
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
	ctx, end := context.WithTimeout(ctx, s.limit+30*time.Second)
	defer end()
	ask, err := s.plan(ctx, conn)
	if err != nil {
		return err
	}
	s.say("waiting for the transactions of shard %s to end", s.shard)
	var results []*pgconn.Result
	done, refused := make(chan error, 1), make(chan error, 1)
	guard.Go(func(p *guard.Panic) { done <- p }, func() { // ends with the connection
		var err error
		results, err = conn.Exec(ctx, s.statement()).ReadAll()
		done <- err
	})
	for {
		select {
		case text := <-s.notices:
			if s.say("%s", text); ask != nil {
				s.say("asking Patroni to switch over")
				guard.Go(func(p *guard.Panic) { refused <- p }, func() { refused <- ask(ctx) }) // ends with ctx
			}
		case err := <-refused:
			if err != nil {
				return fmt.Errorf("the manager did not confirm the switchover, writes resume: %w", err)
			}
		case err := <-done:
			return s.report(results, err)
		}
	}
}

func (s *switchover) statement() string {
	text := fmt.Sprintf(`SWITCHOVER "%s" %d`, strings.ReplaceAll(s.shard, `"`, `""`), int(s.limit.Seconds()))
	if s.isForced {
		text += " WITH FORCE"
	}
	return text
}

// plan checks the manager before any write waits; nil without one.
func (s *switchover) plan(ctx context.Context, conn *pgconn.PgConn) (ask func(context.Context) error, err error) {
	if s.manager+s.candidate == "" {
		return nil, nil
	}
	m, rule := config.ParseSource(s.manager)
	if rule != "" || m.Manager != config.Patroni || m.Store != "" {
		return nil, errors.New("--manager must be Patroni's REST API, without a password: patroni+http(s)://[user@]host:port")
	}
	m.Secret, m.CAFile, m.CertFile, m.KeyFile = config.NewSecret(os.Getenv("PATRONI_RESTAPI_PASSWORD")), s.ca, s.cert, s.key
	shards, err := conn.Exec(ctx, "SHOW SHARDS").ReadAll()
	if err != nil {
		return nil, err
	}
	for _, r := range shards {
		column := slices.IndexFunc(r.FieldDescriptions, func(f pgconn.FieldDescription) bool { return f.Name == "system_identifier" })
		for _, row := range r.Rows {
			if column >= 0 && string(row[0]) == s.shard {
				id, _ := strconv.ParseUint(string(row[column]), 10, 64)
				return source.PlanSwitchover(ctx, m, id, s.candidate)
			}
		}
	}
	return nil, errors.New("no such shard: " + s.shard)
}

func (s *switchover) report(results []*pgconn.Result, err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return errors.New(strings.TrimSpace(e.Message + "\n" + e.Detail + "\n" + strings.ReplaceAll(e.Hint, "WITH FORCE", "--force")))
	}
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
	return err
}
