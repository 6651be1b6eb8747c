package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
)

// account is a login role of the server that a test has for itself.
type account struct {
	l              *lab
	name, password string
}

// account makes a role in a group (scramUsers, md5Users, or "" for one that the server takes at its word).
func (l *lab) account(group, password string) *account {
	l.t.Helper()
	a := &account{l: l, name: fmt.Sprintf("%s_user_%d", l.db, databases.Add(1))}
	in := ""
	if group != "" {
		in = " IN ROLE " + group
	}
	l.sql("CREATE ROLE " + a.name + " LOGIN" + in)
	l.t.Cleanup(func() {
		if err := l.node.Exec(context.WithoutCancel(l.t.Context()), "DROP ROLE "+a.name); err != nil {
			l.t.Logf("clean up: %v", err)
		}
	})
	a.change(password, group == md5Users)
	return a
}

// change sets the password anew.
func (a *account) change(password string, md5 bool) {
	a.l.t.Helper()
	kind := "scram-sha-256"
	if md5 {
		kind = "md5"
	}
	a.l.sql("SET password_encryption = '" + kind + "'; ALTER ROLE " + a.name + " PASSWORD '" + strings.ReplaceAll(password, "'", "''") + "'")
	a.password = password
}

// stored is what pg_authid has, and a userlist.txt.
func (a *account) stored() string {
	a.l.t.Helper()
	return a.l.value("SELECT rolpassword FROM pg_authid WHERE rolname = '" + a.name + "'")
}

// at logs in with a password and asks who is there: "name|pid", or the error.
func (a *account) at(where place, password string, params ...string) string {
	a.l.t.Helper()
	who, err := whoIs(a.l.t.Context(), where, a.name, password, params...)
	if err != nil {
		return err.Error()
	}
	return who
}

// connect logs in; an error of the server's is its code and message.
func connect(ctx context.Context, where place, user, password string, params ...string) (*pgconn.PgConn, error) {
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.Host, cfg.Port, cfg.User, cfg.Database, cfg.Password = where.host(), uint16(where.port()), user, where.database, password
	for i := 0; i < len(params); i += 2 {
		cfg.RuntimeParams[params[i]] = params[i+1]
	}
	c, err := pgconn.ConnectConfig(ctx, cfg)
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		return nil, fmt.Errorf("%s %s", refused.Code, refused.Message)
	}
	return c, err
}

func whoIs(ctx context.Context, where place, user, password string, params ...string) (string, error) {
	c, err := connect(ctx, where, user, password, params...)
	if err != nil {
		return "", err
	}
	defer c.Close(context.WithoutCancel(ctx)) //nolint:errcheck // leaving anyway
	all, err := c.Exec(ctx, "SELECT current_user").ReadAll()
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		return "", fmt.Errorf("query: %s %s (%s)", refused.Code, refused.Message, refused.Detail)
	} else if err != nil {
		return "", err
	}
	return string(all[0].Rows[0][0]), nil
}

// reload has the process read its settings again, and waits until it has.
func (l *lab) reload() {
	l.t.Helper()
	began := time.Now().Truncate(time.Millisecond) // as the log has it
	if err := l.pooler.Signal(syscall.SIGHUP); err != nil {
		l.t.Fatal(err)
	}
	err := poll.Eventually(func() (bool, error) { return len(l.pooler.Lines(began, "settings reloaded")) > 0, nil })
	if err != nil {
		l.t.Fatalf("reload: %v\n%s", err, l.pooler.LogEnd())
	}
}

// setSecret writes what the settings have of a user: a secret, or the new one and the old one.
func (l *lab) setSecret(user string, secrets ...string) {
	l.t.Helper()
	l.pooler.rewrite(l.t, func(s string) string {
		section := "\n[users." + user + "]\npassword = "
		before, rest, there := strings.Cut(s, section)
		if there {
			_, rest, _ = strings.Cut(rest, "\n")
		}
		value := fmt.Sprintf("%q", secrets[0])
		if len(secrets) == 2 {
			value = fmt.Sprintf("[%q, %q]", secrets[0], secrets[1])
		}
		return before + section + value + "\n" + rest
	})
	l.reload()
}

// Field case 7.12: the settings have only what pg_authid has, and the server wants the password. The client's own proof logs in
// to it; the first time, for every further connection, after a reload, and after the password was changed.
func TestPassThroughLogins(t *testing.T) {
	t.Parallel()
	for _, auth := range []string{"scram-sha-256", "md5", "password"} {
		t.Run(auth, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, "15", fmt.Sprintf("auth_type = %q", auth), "default_pool_size = 3", `server_login_retry = "1h"`)
			a := l.account(scramUsers, "it's a secret")
			l.setSecret(a.name, a.stored())
			check(t, "wrong password", a.at(l.transaction(), "wrong"), nil, fmt.Sprintf("28P01 password authentication failed for user %q", a.name))
			check(t, "login", a.at(l.transaction(), a.password), nil, a.name)
			l.reload()
			l.command("RECONNECT")
			l.each(6, func(int) error { // more connections than the first
				who, err := whoIs(t.Context(), l.transaction(), a.name, a.password)
				if err == nil && who != a.name {
					err = errors.New(who)
				}
				return err
			})
			check(t, "session mode", a.at(l.session(), a.password), nil, a.name)
			if auth != "scram-sha-256" {
				return
			}

			// A new password: the old verifier is of no use at the server, and a client with the new one ends that without waiting for
			// server_login_retry.
			old := a.password
			a.change("another", false)
			l.command("RECONNECT")
			refusal := a.at(l.transaction(), old)
			if !strings.Contains(refusal, "a different SCRAM verifier") {
				t.Errorf("with the old verifier: %s", refusal)
			}
			l.setSecret(a.name, a.stored())
			check(t, "old password", a.at(l.transaction(), old), nil, fmt.Sprintf("28P01 password authentication failed for user %q", a.name))
			check(t, "new password", a.at(l.transaction(), a.password), nil, a.name)
			if log := l.node.Log(); strings.Contains(log, fmt.Sprintf("password authentication failed for user %q", a.name)) {
				t.Error("the server has counted a failed login")
			}
		})
	}
}

// An md5 hash logs in where the server asks for md5.
func TestHashLogsIn(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", `auth_type = "md5"`)
	a := l.account(md5Users, "secret")
	l.setSecret(a.name, a.stored())
	check(t, "login", a.at(l.transaction(), a.password), nil, a.name)
}

// The drivers' own SCRAM, by way of a verifier.
func TestPassThroughDrivers(t *testing.T) {
	t.Parallel()
	python, err := pythonWithPsycopg()
	if err != nil {
		t.Fatal(err)
	}
	l := newLab(t, "18", `auth_type = "scram-sha-256"`)
	a := l.account(scramUsers, "naïve ª password") // SASLprep changes it: field case 7.03
	l.setSecret(a.name, a.stored())
	env := []string{"PGUSER=" + a.name, "PGPASSWORD=" + a.password}
	for _, at := range []place{l.direct(), l.transaction(), l.session()} {
		out, err := at.command(t, env, "psql", "-XAtc", "SELECT current_user")
		check(t, "psql at "+at.name, strings.TrimSpace(out), err, a.name)
		out, err = at.command(t, env, python, "-c", "import psycopg; print(psycopg.connect('').execute('SELECT current_user').fetchone()[0])")
		check(t, "psycopg at "+at.name, strings.TrimSpace(out), err, a.name)
	}
}
