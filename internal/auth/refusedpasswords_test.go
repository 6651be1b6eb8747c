package auth

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/wire"
)

// counting is a server that asks for a password in clear text, and counts the wrong ones.
type counting struct {
	refusals          *RefusedPasswords
	address, password string
	database          string
	wrong             int
}

func (s *counting) admits(t *testing.T, source Source, need LoginPurpose) bool {
	err := source.LogIn(t.Context(), Server{}, func(c *Credentials) error {
		attempt := &ServerLoginAttempt{RefusedPasswords: s.refusals, Purpose: need, Address: s.address, User: "u", Database: s.database}
		said := wire.AppendAuthCleartext(nil)
		password, _ := c.own().Plaintext()
		if password == s.password {
			said = wire.AppendAuthenticationOk(said)
		}
		var sent bytes.Buffer
		_, err := io.ReadAll(attempt.Login(c, bytes.NewReader(said), &sent))
		if sent.Len() > 0 && password != s.password {
			s.wrong++
			err = &pgconn.PgError{Code: "28P01"}
		}
		return attempt.End(err)
	})
	return err == nil
}

func TestWrongPasswordsInAnHour(t *testing.T) {
	for need, want := range map[LoginPurpose]int{OptionalLogin: 1, ForMonitor: 16, ForClient: 3600} {
		synctest.Test(t, func(t *testing.T) {
			s := &counting{refusals: new(RefusedPasswords), password: "new"}
			for range 3600 {
				s.admits(t, NewCredentials("u", "old"), need) // Each tenant's pool has its own.
				time.Sleep(time.Second)
			}
			if s.wrong != want {
				t.Errorf("need %d: %d wrong passwords, want %d", need, s.wrong, want)
			}
			if !s.admits(t, NewCredentials("u", "new"), need) {
				t.Errorf("need %d: new credentials were withheld", need)
			}
		})
	}
}

func TestStandbyGetsThePasswordLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusals, c := new(RefusedPasswords), NewCredentials("u", "new")
		primary := &counting{refusals: refusals, address: "primary", password: "new"}
		standby := &counting{refusals: refusals, address: "standby", password: "old"}
		for range 30 {
			standby.admits(t, c, OptionalLogin)
			if !primary.admits(t, c, OptionalLogin) {
				t.Fatal("the standby's refusal counts for the primary")
			}
			time.Sleep(time.Second)
		}
		standby.password = "new"
		time.Sleep(time.Minute)
		if !standby.admits(t, c, OptionalLogin) || standby.wrong != 3 {
			t.Errorf("the standby has seen %d wrong passwords, and must now admit the user", standby.wrong)
		}
	})
}

func TestWithheldPasswordsDoNotMisleadAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for tries := range 4 {
			refusals, change := new(RefusedPasswords), NewChange("u", "new", "old")
			primary := &counting{refusals: refusals, address: "primary", password: "old"}
			stranger := &counting{refusals: refusals, address: "stranger", password: "other"}
			for range tries {
				stranger.admits(t, change, OptionalLogin)
			}
			if !primary.admits(t, change, ForClient) || stranger.wrong > 2 {
				t.Errorf("after %d optional logins with %d wrong passwords, a client must get in", tries, stranger.wrong)
			}
		}
	})
}

func TestDatabasesWithTheirOwnDirectories(t *testing.T) {
	refusals, c := new(RefusedPasswords), NewCredentials("u", "old")
	refusing := &counting{refusals: refusals, database: "a", password: "other"}
	taking := &counting{refusals: refusals, database: "b", password: "old"}
	taking.admits(t, c, ForClient)
	for range 10 {
		refusing.admits(t, c, OptionalLogin)
		if !taking.admits(t, c, OptionalLogin) {
			t.Fatal("one database's refusal counts for another, where the password works")
		}
	}
	if refusing.wrong != 1 {
		t.Errorf("%d wrong passwords", refusing.wrong)
	}
}

func TestTenantsShareAChangeOfThePassword(t *testing.T) {
	s, c := &counting{refusals: new(RefusedPasswords)}, NewCredentials("u", "old")
	for _, s.password = range []string{"old", "new"} {
		for _, s.database = range []string{"a", "b", "c"} {
			s.admits(t, c, OptionalLogin)
		}
	}
	s.password = "old"
	s.admits(t, c, ForClient)
	s.database = "a"
	if !s.admits(t, c, OptionalLogin) || s.wrong != 1 {
		t.Errorf("after %d wrong passwords, one tenant's client must free the others", s.wrong)
	}
}
