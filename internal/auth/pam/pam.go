// Package pam checks passwords with the system's authentication modules, as PostgreSQL's method pam does. PAM is a C library, so only a
// program built with cgo and the tag pam has it (docs/dev/decisions/0001-dependencies.md).
package pam

import (
	"context"
	"errors"
	"net/netip"

	"fencepost/internal/guard"
)

// atOnce bounds the threads in modules. Several are needed: pam_unix sleeps for two seconds after a wrong password.
const atOnce = 32

var turns = make(chan struct{}, atOnce)

// ErrNotBuilt is the answer to every check where Built is false.
var ErrNotBuilt = errors.New("this program was built without PAM: build it with cgo and -tags pam (make build-pam)")

// Check returns nil if the service takes the user's password and account. from is the client's address, the zero Addr for the Unix
// socket. It blocks until ctx ends at most.
func Check(ctx context.Context, service, user, password string, from netip.Addr) error {
	if password == "" {
		return errors.New("empty password")
	}
	select {
	case turns <- struct{}{}:
	case <-ctx.Done():
		return errors.New("too many PAM logins at once: this one could not start in time")
	}
	answer := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { answer <- p }, func() { // a module cannot be interrupted: it keeps its turn until it returns
		defer func() { <-turns }()
		answer <- ask(service, user, password, from)
	})
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return errors.New("no answer from PAM in time")
	}
}
