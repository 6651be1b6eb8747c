package sideconn

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/auth"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// directory is a server that has another service check its passwords. With PAM, a client that leaves at the prompt counts as a failure.
type directory struct {
	method    string
	delay     time.Duration     // of a refusal
	passwords map[string]string // by database
	refusals  auth.RefusedPasswords
	failures  atomic.Int32
}

// answer takes what a login writes, and replies with AuthenticationOk if that is the right password.
type answer struct {
	toClient *bytes.Buffer
	right    string
	wasSent  bool
}

func (a *answer) Write(message []byte) (int, error) {
	a.wasSent = true
	if string(message[wire.HeaderSize:]) == a.right+"\x00" {
		a.toClient.Write(wire.AppendAuthenticationOk(nil))
	}
	return len(message), nil
}

func (d *directory) logIn(t *testing.T, database string, source auth.Source) error {
	login := LoginConfig{Address: "127.0.0.1:1", User: "u", Database: database, CredentialSource: source, Refusals: &d.refusals, Purpose: auth.ForClient}
	return login.TryPasswordsAndTLSModes(t.Context(), func(cfg *pgconn.Config, _ tlsconf.Mode) error {
		time.Sleep(10 * time.Millisecond)
		a := &answer{toClient: bytes.NewBuffer(wire.AppendAuthCleartext(nil)), right: d.passwords[database]}
		if _, err := cfg.BuildFrontend(a.toClient, a).Receive(); err == nil {
			return nil
		}
		if a.wasSent || d.method == "PAM" {
			d.failures.Add(1)
			time.Sleep(d.delay)
		}
		return &pgconn.PgError{Code: "28000", Message: d.method + " authentication failed"}
	})
}

func withEachDirectory(t *testing.T, test func(*testing.T, *directory)) {
	for method, delay := range map[string]time.Duration{"LDAP": 10 * time.Millisecond, "PAM": 2 * time.Second} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, &directory{method: method, delay: delay, passwords: map[string]string{"shop": "old"}})
			})
		})
	}
}

func TestBurstInARotationFailsOnce(t *testing.T) {
	withEachDirectory(t, func(t *testing.T, d *directory) {
		change := auth.NewChange("u", "old", "new")
		d.logIn(t, "shop", change)
		d.passwords["shop"] = "new"
		var logins sync.WaitGroup
		for range 20 {
			logins.Go(func() {
				if err := d.logIn(t, "shop", change); err != nil {
					t.Error(err)
				}
			})
		}
		logins.Wait()
		if n := d.failures.Load(); n != 1 {
			t.Errorf("%d failures", n)
		}
	})
}

// Each login tries both passwords, since its database may take one. Only the first tries one of them twice.
func TestRotationWithTwoWrongPasswords(t *testing.T) {
	withEachDirectory(t, func(t *testing.T, d *directory) {
		change := auth.NewChange("u", "new", "newer")
		for range 5 {
			d.logIn(t, "shop", change)
		}
		if n := d.failures.Load(); n != 11 {
			t.Errorf("%d failures in 5 logins, want 11", n)
		}
	})
}

func TestNoPasswordIsWithheldFromAClient(t *testing.T) {
	withEachDirectory(t, func(t *testing.T, d *directory) {
		for _, source := range []auth.Source{auth.NewCredentials("u", "old"), auth.NewChange("u", "new", "old"), auth.NewChange("u", "old", "new")} {
			for _, headStart := range []time.Duration{time.Millisecond, d.delay, time.Minute} {
				var refused sync.WaitGroup
				refused.Go(func() {
					if err := d.logIn(t, "other", source); auth.IsPasswordWithheld(err) {
						t.Errorf("%T: the server was not asked: %v", source, err)
					}
				})
				time.Sleep(headStart)
				if err := d.logIn(t, "shop", source); err != nil {
					t.Errorf("%T, %v after a login to another database: %v", source, headStart, err)
				}
				refused.Wait()
			}
		}
	})
}
