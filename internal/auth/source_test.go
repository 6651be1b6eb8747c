package auth

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Who proves the new or the old secret logs in, by every method; who proves neither does not.
func TestBothSecretsOfAChange(t *testing.T) {
	verifier := func(password, like string) string {
		t.Helper()
		v, err := NewVerifier(password, like)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	old := verifier("old", "")
	md5 := func(password string) string { d := md5Hex(password + "u"); return "md5" + string(d[:]) }
	for kind, both := range map[string][2]string{"passwords": {"new", "old"}, "hashes": {md5("new"), md5("old")}, "verifiers": {verifier("new", old), old}} {
		for _, m := range []Method{Password, MD5, SCRAM} {
			s, err := ParseChange("u", both[0], both[1])
			if err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
			if !s.Usable(m) {
				continue
			}
			for password, want := range map[string]bool{"new": true, "old": true, "": false, "newer": false} {
				e := NewExchange(m, "u", s)
				got := attempt(t, e, "u", password)
				if got.done != want || want && e.Keys() == nil {
					t.Errorf("%s by %s with %q: %t, %v", kind, m, password, got.done, got.err)
				}
			}
		}
	}
	for why, both := range map[string][2]string{"same salt": {verifier("new", ""), old}, "both": {"new", old}} {
		if _, err := ParseChange("u", both[0], both[1]); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v", why, err)
		}
	}
}

// changing is a server that counts wrong passwords.
type changing struct {
	mu    sync.Mutex
	right string
	wrong int
}

func (s *changing) login(c *Credentials) error {
	password, _ := c.own().Plaintext()
	s.mu.Lock()
	defer s.mu.Unlock()
	if password != s.right {
		s.wrong++
		return fmt.Errorf("login: %w", &pgconn.PgError{Code: "28P01"})
	}
	return nil
}

func (s *changing) set(right string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.right, s.wrong = right, 0
}

// While a server's password is changed no login fails, and it hears one wrong attempt at each change, however many log in.
func TestChangeTriesOnce(t *testing.T) {
	server, source := &changing{right: "old"}, NewChange("u", "new", "old")
	logins := func() (failed int) {
		var all sync.WaitGroup
		results := make(chan error, 20)
		for range cap(results) {
			all.Go(func() { results <- source.LogIn(t.Context(), Server{}, server.login) })
		}
		all.Wait()
		close(results)
		for err := range results {
			if err != nil {
				failed++
			}
		}
		return failed
	}
	if failed := logins(); failed != 0 || server.wrong != 1 {
		t.Errorf("at first: %d failed, %d wrong attempts", failed, server.wrong)
	}
	server.set("new")
	if err := source.LogIn(t.Context(), Server{}, server.login); err != nil || server.wrong != 1 {
		t.Errorf("after the change: %v, %d wrong attempts", err, server.wrong)
	}
	if failed := logins(); failed != 0 || server.wrong != 1 {
		t.Errorf("later: %d failed, %d wrong attempts", failed, server.wrong)
	}

	// It is changed while a login tries one after the other.
	source = NewChange("u", "new", "old")
	server.set("old")
	tries := 0
	err := source.LogIn(t.Context(), Server{}, func(c *Credentials) error {
		if tries++; tries == 2 {
			server.set("new")
		}
		return server.login(c)
	})
	if err != nil || tries != 3 {
		t.Errorf("changed in the middle: %v after %d tries", err, tries)
	}

	server.set("old")
	first, second := source.LogIn(t.Context(), Server{}, server.login), source.LogIn(t.Context(), Server{}, server.login)
	if first != nil && second != nil {
		t.Errorf("%v, %v", first, second)
	}
}

// A server that does not answer says nothing about the password, and keeps others waiting for a moment only.
func TestChangeAtASilentServer(t *testing.T) {
	synctest.Test(t, changeAtASilentServer)
}

func changeAtASilentServer(t *testing.T) {
	source, server := NewChange("u", "new", "old"), &changing{right: "old"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	inside := make(chan struct{})
	go func() {
		_ = source.LogIn(ctx, Server{}, func(*Credentials) error { close(inside); <-ctx.Done(); return ctx.Err() })
	}()
	<-inside
	began := time.Now()
	if err := source.LogIn(t.Context(), Server{}, server.login); err != nil || time.Since(began) > patience {
		t.Errorf("%v after %s", err, time.Since(began))
	}
}
