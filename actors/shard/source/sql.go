package source

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/shard/election"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
	"fencepost/internal/tlsconf"
)

// login takes the manager's usual user and database where the URL has none.
func login(c config.Source, endpoint, user, database string) (*pgconn.Config, error) {
	options := url.Values{"application_name": {"fencepost-source"}}
	for key, values := range c.Options {
		if strings.HasPrefix(key, "ssl") {
			options[key] = values
		}
	}
	u := url.URL{Scheme: "postgres", User: url.User(cmp.Or(c.User, user)), Host: endpoint, Path: "/" + cmp.Or(c.Path, database), RawQuery: options.Encode()}
	cfg, err := pgconn.ParseConfig(u.String())
	if err != nil {
		return nil, err
	}
	if err := verifyLikeLibpq(cfg.TLSConfig, options); err != nil {
		return nil, err
	}
	cfg.Password, cfg.MaxProtocolMessageBodyLen = c.Secret.Reveal(), 64<<10
	return cfg, nil
}

// verifyLikeLibpq adds our check of the certificate's chain to that of pgconn, which accepts more than libpq does. secure may be nil.
func verifyLikeLibpq(secure *tls.Config, options url.Values) (err error) {
	caFile := options.Get("sslrootcert")
	if caFile == "system" {
		caFile = config.SystemCAFile()
	}
	verifies := secure != nil && (!secure.InsecureSkipVerify || secure.VerifyPeerCertificate != nil)
	if verifies && caFile != "" {
		secure.VerifyConnection, err = tlsconf.ServerChainVerifier(caFile)
	}
	return err
}

func connect(ctx context.Context, c config.Source, endpoint, user, database string) (*sideconn.Conn, error) {
	cfg, err := login(c, endpoint, user, database)
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = dialWithin(answerLimit)
	return sideconn.Connect(ctx, cfg, max(answerLimit, c.LoginLimit))
}

// refusedLogins makes a source back off as a monitor does, so that it does not lock the cluster manager's own account.
type refusedLogins struct{ pause time.Duration }

// pauseAfter is the least wait after a failure.
func (r *refusedLogins) pauseAfter(err error) time.Duration {
	if auth.Refuses(err) {
		r.pause = auth.NextRefusalBackoff(r.pause)
	} else {
		r.pause = 0
	}
	return r.pause
}

// queryRows runs a query that has so many columns, and a row for each member. NULL is "".
func queryRows(ctx context.Context, conn *sideconn.Conn, columns int, query string, args ...[]byte) (rows [][]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, adaptiveTimeout(ctx, answerLimit))
	defer cancel()
	err = conn.RunInTransaction(ctx, sideconn.Statement{SQL: query, Args: args, Settings: []string{ownsql.SetSafeSearchPath}}, func(values [][]byte) error {
		if len(rows) > maxMembers {
			return nil
		}
		row := make([]string, columns)
		for i, value := range values[:min(columns, len(values))] {
			row[i] = string(value)
		}
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

// autoFailover listens to the monitor of pg_auto_failover.
type autoFailover struct{ config.Source }

const autoFailoverQuery = `SELECT nodehost, nodeport, goalstate, health, sysidentifier, (SELECT pg_catalog.max(eventid) FROM pgautofailover.event)
 FROM pgautofailover.node WHERE formationid = $1 AND groupid = $2 ORDER BY nodeid`

func (p autoFailover) watch(ctx context.Context, attempt int, report Report) error {
	conn, err := connect(ctx, p.Source, p.Endpoints[attempt%len(p.Endpoints)], "autoctl_node", "pg_auto_failover")
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, err = queryRows(ctx, conn, 0, "LISTEN state"); err == nil; err = conn.AwaitNotification(ctx, cmp.Or(p.Interval, heartbeat)) {
		asked := time.Now()
		rows, err := queryRows(ctx, conn, 6, autoFailoverQuery, []byte(cmp.Or(p.Options.Get("formation"), "default")), []byte(cmp.Or(p.Options.Get("group"), "0")))
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return errors.New("the monitor has no node in this formation and group")
		}
		a := autoFailoverAnswer(rows)
		a.Asked = asked
		if _, err := report(a); err != nil {
			return err
		}
		_ = pause(ctx, leastGap-time.Since(asked))
	}
	return err
}

// autoFailoverAnswer goes by the states that the monitor has assigned: they come before the nodes act.
func autoFailoverAnswer(rows [][]string) (a Answer) {
	var primary, leaving election.Server
	deposed := false
	for _, row := range rows {
		m, goal, healthy := member(net.JoinHostPort(row[0], row[1]), ""), row[2], row[3] != "0" // -1: not checked
		switch goal {
		case "single", "primary", "wait_primary", "join_primary", "apply_settings", "stop_replication":
			primary = m.Server
		case "draining", "prepare_maintenance":
			if deposed = true; healthy {
				leaving = m.Server
			}
		case "demote_timeout", "demoted", "report_lsn", "fast_forward", "prepare_promotion":
			deposed = true
		case "maintenance", "wait_maintenance", "dropped":
			m.NoReads = goal
		}
		id, _ := strconv.ParseInt(row[4], 10, 64)
		a.Members, a.SystemID = append(a.Members, m), cmp.Or(a.SystemID, uint64(id))
		a.Generation, _ = strconv.ParseUint(row[5], 10, 64)
	}
	switch {
	case primary.Name != "":
		a.Stance, a.Leader = election.Names, primary
	case leaving.Name != "":
		a.Stance, a.Leader = election.Leaving, leaving
	case deposed:
		a.Stance = election.Vacant
	default:
		a.Why = "no node is assigned the state of a primary"
	}
	return a
}

// repmgr reads repmgr's tables on each node. The number of promotions orders the nodes' copies.
type repmgr struct{ config.Source }

const repmgrQuery = `SELECT conninfo, type, active, (SELECT system_identifier FROM pg_catalog.pg_control_system()),
 (SELECT pg_catalog.count(*) FROM repmgr.events WHERE event = 'standby_promote' AND successful)
 FROM repmgr.nodes WHERE type IN ('primary', 'standby') ORDER BY node_id`

func (p repmgr) watch(ctx context.Context, _ int, report Report) error {
	return pollAll(ctx, p.Endpoints, cmp.Or(p.Interval, heartbeat), p.ask, report)
}

func (p repmgr) ask(ctx context.Context, endpoint string, each func(Answer) error) error {
	conn, err := connect(ctx, p.Source, endpoint, "repmgr", "repmgr")
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		asked := time.Now()
		rows, err := queryRows(ctx, conn, 5, repmgrQuery)
		if err != nil {
			return fmt.Errorf("%s: %w", endpoint, err)
		}
		a := repmgrAnswer(rows)
		a.Asked = asked
		if err := each(a); err != nil {
			return err
		}
	}
}

func repmgrAnswer(rows [][]string) (a Answer) {
	var primaries []election.Server
	for _, row := range rows {
		m := member(conninfoAddr(row[0]), "")
		if row[2] != "t" {
			m.NoReads = "inactive"
			a.NeverPromoted = append(a.NeverPromoted, m.Name)
		} else if row[1] == "primary" {
			primaries = append(primaries, m.Server)
		}
		id, _ := strconv.ParseInt(row[3], 10, 64)
		a.Members, a.SystemID = append(a.Members, m), uint64(id)
		a.Generation, _ = strconv.ParseUint(row[4], 10, 64)
	}
	if len(primaries) == 1 {
		a.Stance, a.Leader = election.Names, primaries[0]
	} else {
		a.Why = fmt.Sprintf("it lists %d active primaries", len(primaries))
	}
	return a
}

var conninfoPair = regexp.MustCompile(`(\w+)\s*=\s*('(?:[^'\\]|\\.)*'|(?:[^\s\\]|\\.)*)`)

// conninfoAddr takes host and port from a connection string. pgconn's parser would also open the files that the string names.
func conninfoAddr(text string) string {
	if u, err := url.Parse(text); err == nil && slices.Contains([]string{"postgres", "postgresql"}, u.Scheme) {
		q := u.Query() // libpq lets these replace the parts before them
		return net.JoinHostPort(cmp.Or(q.Get("host"), u.Hostname(), q.Get("hostaddr")), cmp.Or(q.Get("port"), u.Port(), "5432"))
	}
	pairs := map[string]string{}
	for _, m := range conninfoPair.FindAllStringSubmatch(text, -1) {
		pairs[m[1]] = strings.Trim(m[2], "'")
	}
	return net.JoinHostPort(cmp.Or(pairs["host"], pairs["hostaddr"]), cmp.Or(pairs["port"], "5432"))
}
