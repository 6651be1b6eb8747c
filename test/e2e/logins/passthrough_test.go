package logins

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
	. "fencepost/test/e2e"
)

// account is a login role of the server that a test has for itself.
type account struct {
	l              *Lab
	name, password string
}

// newAccount makes a role in a group (scramUsers, md5Users, or "" for one that the server takes at its word).
func newAccount(l *Lab, group, password string) *account {
	l.T.Helper()
	a := &account{l: l, name: fmt.Sprintf("%s_user_%d", l.DB, Databases.Add(1))}
	in := ""
	if group != "" {
		in = " IN ROLE " + group
	}
	l.SQL("CREATE ROLE " + a.name + " LOGIN" + in)
	l.T.Cleanup(func() {
		if err := l.Node.Exec(context.WithoutCancel(l.T.Context()), "DROP ROLE "+a.name); err != nil {
			l.T.Logf("clean up: %v", err)
		}
	})
	a.change(password, group == MD5Users)
	return a
}

// change sets the password anew.
func (a *account) change(password string, md5 bool) {
	a.l.T.Helper()
	kind := "scram-sha-256"
	if md5 {
		kind = "md5"
	}
	a.l.SQL("SET password_encryption = '" + kind + "'; ALTER ROLE " + a.name + " PASSWORD '" + strings.ReplaceAll(password, "'", "''") + "'")
	a.password = password
}

// stored is what pg_authid has, and a userlist.txt.
func (a *account) stored() string {
	a.l.T.Helper()
	return a.l.Value("SELECT rolpassword FROM pg_authid WHERE rolname = '" + a.name + "'")
}

// at logs in with a password and asks who is there: "name|pid", or the error.
func (a *account) at(where Place, password string, params ...string) string {
	a.l.T.Helper()
	who, err := whoIs(a.l.T.Context(), where, a.name, password, params...)
	if err != nil {
		return err.Error()
	}
	return who
}

func whoIs(ctx context.Context, where Place, user, password string, params ...string) (string, error) {
	c, err := Connect(ctx, where, user, password, params...)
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
func reload(l *Lab) {
	l.T.Helper()
	began := time.Now().Truncate(time.Millisecond) // as the log has it
	if err := l.Pooler.Signal(syscall.SIGHUP); err != nil {
		l.T.Fatal(err)
	}
	err := poll.Eventually(func() (bool, error) { return len(l.Pooler.Lines(began, "settings reloaded")) > 0, nil })
	if err != nil {
		l.T.Fatalf("reload: %v\n%s", err, l.Pooler.LogEnd())
	}
}

// setSecret writes what the settings have of a user: a secret, or the new one and the old one.
func setSecret(l *Lab, user string, secrets ...string) {
	l.T.Helper()
	l.Pooler.Edit(l.T, func(s string) string {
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
	reload(l)
}

// Field case 7.12: the settings have only what pg_authid has, and the server wants the password. The client's own proof logs in
// to it; the first time, for every further connection, after a reload, and after the password was changed.
func TestPassThroughLogins(t *testing.T) {
	t.Parallel()
	for _, auth := range []string{"scram-sha-256", "md5", "password"} {
		t.Run(auth, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "15", fmt.Sprintf("auth_type = %q", auth), "default_pool_size = 3", `server_login_retry = "1h"`)
			a := newAccount(l, SCRAMUsers, "it's a secret")
			setSecret(l, a.name, a.stored())
			Check(t, "wrong password", a.at(l.Transaction(), "wrong"), nil, fmt.Sprintf("28P01 password authentication failed for user %q", a.name))
			Check(t, "login", a.at(l.Transaction(), a.password), nil, a.name)
			reload(l)
			l.Command("RECONNECT")
			l.Each(6, func(int) error { // more connections than the first
				who, err := whoIs(t.Context(), l.Transaction(), a.name, a.password)
				if err == nil && who != a.name {
					err = errors.New(who)
				}
				return err
			})
			Check(t, "session mode", a.at(l.Session(), a.password), nil, a.name)
			if auth != "scram-sha-256" {
				return
			}

			// A new password: the old verifier is of no use at the server, and a client with the new one ends that without waiting for
			// server_login_retry.
			old := a.password
			a.change("another", false)
			l.Command("RECONNECT")
			refusal := a.at(l.Transaction(), old)
			if !strings.Contains(refusal, "a different SCRAM verifier") {
				t.Errorf("with the old verifier: %s", refusal)
			}
			setSecret(l, a.name, a.stored())
			Check(t, "old password", a.at(l.Transaction(), old), nil, fmt.Sprintf("28P01 password authentication failed for user %q", a.name))
			Check(t, "new password", a.at(l.Transaction(), a.password), nil, a.name)
			if log := l.Node.Log(); strings.Contains(log, fmt.Sprintf("password authentication failed for user %q", a.name)) {
				t.Error("the server has counted a failed login")
			}
		})
	}
}

// An md5 hash logs in where the server asks for md5.
func TestHashLogsIn(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", `auth_type = "md5"`)
	a := newAccount(l, MD5Users, "secret")
	setSecret(l, a.name, a.stored())
	Check(t, "login", a.at(l.Transaction(), a.password), nil, a.name)
}

// The drivers' own SCRAM, by way of a verifier.
func TestPassThroughDrivers(t *testing.T) {
	t.Parallel()
	python, err := PythonWithPsycopg()
	if err != nil {
		t.Fatal(err)
	}
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`)
	a := newAccount(l, SCRAMUsers, "naïve ª password") // SASLprep changes it: field case 7.03
	setSecret(l, a.name, a.stored())
	env := []string{"PGUSER=" + a.name, "PGPASSWORD=" + a.password}
	for _, at := range []Place{l.Direct(), l.Transaction(), l.Session()} {
		out, err := at.Command(t, env, "psql", "-XAtc", "SELECT current_user")
		Check(t, "psql at "+at.Name, strings.TrimSpace(out), err, a.name)
		out, err = at.Command(t, env, python, "-c", "import psycopg; print(psycopg.connect('').execute('SELECT current_user').fetchone()[0])")
		Check(t, "psycopg at "+at.Name, strings.TrimSpace(out), err, a.name)
	}
}
