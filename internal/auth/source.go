package auth

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// Server is one that is logged in to: its name, address or socket directory in the settings, and its port.
type Server struct{ Host, Port string }

// Source has what logins to servers prove themselves with. It may change at any time.
type Source interface {
	// LogIn calls login, which is one login to a server, and once more with other credentials where the server refuses those and there is
	// reason to think that it takes others. It blocks until ctx ends at the latest. Where there are no credentials the error is an
	// *UnavailableError, and login was not called.
	LogIn(ctx context.Context, to Server, login func(*Credentials) error) error
}

// UnavailableError says why there is nothing to log in to a server with.
type UnavailableError struct {
	User string
	Err  error
}

// Error names the user and the cause.
func (e *UnavailableError) Error() string { return "credentials of " + e.User + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *UnavailableError) Unwrap() error { return e.Err }

// Refuses reports whether an error is a server's word that it does not take the credentials: 28P01, or 28000 where it asks another
// service (PAM, LDAP). It never decides that somebody may log in, only whether it is worth another try.
func Refuses(err error) bool {
	var answer interface{ SQLState() string }
	return errors.As(err, &answer) && strings.HasPrefix(answer.SQLState(), "28")
}

// HasTwoPasswords reports whether a password is being changed. If the first try of LogIn is withheld, such a Source tries the other
// password, and then that one again.
func HasTwoPasswords(s Source) bool {
	c, isFixed := s.(*Credentials)
	_, isChange := s.(*Change)
	return isChange || isFixed && c.choice()
}

// LogIn implements Source: fixed credentials are their own. While clients log in with an old and with a new password, the keys of both are
// known, and the server takes one.
func (c *Credentials) LogIn(_ context.Context, _ Server, login func(*Credentials) error) error {
	err := login(c)
	if IsPasswordWithheld(err) && c.choice() {
		err = login(c)
	}
	if Refuses(err) && c.choice() {
		return login(c)
	}
	return err
}

// Change is the Source of a password that is being changed. A server takes the new one or the old one, and does not say when it changes its
// mind. Each wrong attempt counts there (extensions lock users out), so Change remembers which one was taken last and tries the other one
// when that is refused. While neither has been taken one login at a time tries.
type Change struct {
	turn chan struct{}

	mu      sync.Mutex // guards what follows
	both    [2]*Credentials
	first   int  // the one to try first
	isTaken bool // whether both[first] was accepted the last time that one was tried
}

// patience bounds the wait for another login to find out which password is right: its server may be down, this one's not.
const patience = 500 * time.Millisecond

// NewSource makes the Source of a user's password, or of the new and the old one while it is being changed: else old is "".
func NewSource(user, now, old string) Source {
	if old == "" {
		return NewCredentials(user, now)
	}
	return NewChange(user, now, old)
}

// NewChange makes a Source of the new and the old password of a user.
func NewChange(user, now, before string) *Change {
	return &Change{turn: make(chan struct{}, 1), both: [2]*Credentials{NewCredentials(user, now), NewCredentials(user, before)}}
}

// LogIn implements Source.
func (s *Change) LogIn(ctx context.Context, _ Server, login func(*Credentials) error) error {
	if _, isTaken := s.present(); !isTaken {
		wait := time.NewTimer(patience)
		defer wait.Stop()
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
		case <-wait.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c, _ := s.present()
	err := login(c)
	other := s.learn(c, err)
	if !Refuses(err) {
		return err
	}
	for _, next := range []*Credentials{other, c} { // c may have been withheld, or the server may change its mind between the two.
		more := login(next)
		s.learn(next, more)
		if !Refuses(more) {
			return more
		}
		if IsPasswordWithheld(more) {
			return err
		}
		err = more
	}
	return err
}

// present returns what to try first, and whether a server has accepted it.
func (s *Change) present() (c *Credentials, isTaken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.both[s.first], s.isTaken
}

// learn notes what came of a login with c, and returns the other credentials.
func (s *Change) learn(c *Credentials, err error) (other *Credentials) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := 0
	if c == s.both[1] {
		i = 1
	}
	switch {
	case err == nil:
		s.first, s.isTaken = i, true
	case IsPasswordWithheld(err):
	case Refuses(err) && i == s.first: // else another login has found that out already
		s.first, s.isTaken = 1-i, false
	}
	return s.both[1-i]
}
