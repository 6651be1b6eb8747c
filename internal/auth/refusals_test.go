package auth

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/wire"
)

// counting is a server that asks for a password in clear text, and counts the wrong ones.
type counting struct {
	refusals          *Refusals
	address, password string
	delay             time.Duration // of a connect, and of a refusal
	wrong             int
}

func (s *counting) admits(t *testing.T, source Source, need Need) bool {
	err := source.LogIn(t.Context(), Server{}, func(c *Credentials) error {
		attempt := &Attempt{Refusals: s.refusals, Need: need, Address: s.address, Began: time.Now()}
		time.Sleep(s.delay)
		said := wire.AppendAuthCleartext(nil)
		password, _ := c.own().Plaintext()
		if password == s.password {
			said = wire.AppendAuthenticationOk(said)
		}
		var sent bytes.Buffer
		_, err := io.ReadAll(attempt.Login(c, bytes.NewReader(said), &sent))
		if sent.Len() > 0 && password != s.password {
			time.Sleep(s.delay)
			s.wrong++
			err = &pgconn.PgError{Code: "28P01"}
		}
		return attempt.End(err)
	})
	return err == nil
}

func TestWrongPasswordsInAnHour(t *testing.T) {
	for need, want := range map[Need]int{Optional: 1, ForMonitor: 16, ForClient: 3600} {
		synctest.Test(t, func(t *testing.T) {
			s := &counting{refusals: new(Refusals), password: "new"}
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
		refusals, c := new(Refusals), NewCredentials("u", "new")
		primary := &counting{refusals: refusals, address: "primary", password: "new"}
		standby := &counting{refusals: refusals, address: "standby", password: "old"}
		for range 30 {
			standby.admits(t, c, Optional)
			if !primary.admits(t, c, Optional) {
				t.Fatal("the standby's refusal counts for the primary")
			}
			time.Sleep(time.Second)
		}
		standby.password = "new"
		time.Sleep(time.Minute)
		if !standby.admits(t, c, Optional) || standby.wrong != 3 {
			t.Errorf("the standby has seen %d wrong passwords, and must now admit the user", standby.wrong)
		}
	})
}

func TestWithheldPasswordsDoNotMisleadAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for tries := range 4 {
			refusals, change := new(Refusals), NewChange("u", "new", "old")
			primary := &counting{refusals: refusals, address: "primary", password: "old"}
			stranger := &counting{refusals: refusals, address: "stranger", password: "other"}
			for range tries {
				stranger.admits(t, change, Optional)
			}
			if !primary.admits(t, change, ForClient) || stranger.wrong > 2 {
				t.Errorf("after %d optional logins with %d wrong passwords, a client must get in", tries, stranger.wrong)
			}
		}
	})
}

func TestBurstSendsAWrongPasswordOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &counting{refusals: new(Refusals), password: "old", delay: 10 * time.Millisecond}
		change := NewChange("u", "old", "new")
		s.admits(t, change, ForClient)
		s.password = "new"
		var logins sync.WaitGroup
		for range 20 {
			logins.Go(func() {
				if !s.admits(t, change, ForClient) {
					t.Error("a login has failed")
				}
			})
		}
		logins.Wait()
		if s.wrong != 1 {
			t.Errorf("%d wrong passwords", s.wrong)
		}
	})
}
