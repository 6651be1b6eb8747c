package auth

import (
	"crypto/sha256"
	"errors"
	"io"
	"time"
)

// Attempt is the login of one connection to a server. It withholds a password that Refusals speak against, and tells them the result.
//
// The connection is made in any case. Only the server can say whether it wants a password, and a monitor must see whether it is up.
// PostgreSQL does not count a client that leaves at that question, since psql does so before it prompts.
type Attempt struct {
	Refusals *Refusals // nil: no password is withheld
	Need     Need
	Address  string
	Began    time.Time

	unanswered *offer // the password that was sent and not yet accepted
	withheld   *PasswordError
	endTrial   func() // nil unless other logins may wait for this one
	failed     error  // why the reader of Login has given up
}

// Login is Credentials.Login for this attempt. End must follow.
func (a *Attempt) Login(c *Credentials, server io.Reader, answers io.Writer) io.Reader {
	_, mustBind := answers.(interface{ RequiresBinding() })
	return &login{attempt: a, credentials: c, server: server, answers: answers, mustBind: mustBind}
}

// ForDriver returns a writer to the server that sends nothing once the login has given up. pgconn may still say Terminate then, which a
// server that waits for a password logs as a FATAL error.
func (a *Attempt) ForDriver(server io.Writer) io.Writer { return driverWriter{a, server} }

type driverWriter struct {
	attempt *Attempt
	server  io.Writer
}

func (w driverWriter) Write(p []byte) (int, error) {
	if err := w.attempt.failed; err != nil {
		return 0, err
	}
	return w.server.Write(p)
}

// End takes the driver's result and returns it, as a *PasswordError if the server has refused the password.
func (a *Attempt) End(err error) error {
	defer a.release()
	if a.withheld != nil {
		return a.withheld
	}
	if a.unanswered == nil || !Refuses(err) {
		return err
	}
	if a.Refusals != nil {
		a.Refusals.noteRefused(*a.unanswered, err)
	}
	return &PasswordError{answer: err, need: a.Need}
}

// offer is called before a secret or its proof is sent. It fails if the secret must be withheld.
func (a *Attempt) offer(user string, method uint32, secret []byte) error {
	o := offer{address: a.Address, user: user, method: method, digest: sha256.Sum256(secret)}
	if a.Refusals != nil {
		a.release() // A server may ask twice.
		a.endTrial = a.Refusals.join(o)
		if answer := a.Refusals.against(o, a); answer != nil {
			a.withheld = &PasswordError{answer: answer, need: a.Need, wasWithheld: a.Need != ForClient}
			return a.withheld
		}
	}
	a.unanswered = &o
	return nil
}

// accepted is called at AuthenticationOk. A later error, such as that of a role with NOLOGIN, is not about the password.
func (a *Attempt) accepted() {
	if a.unanswered != nil && a.Refusals != nil {
		a.Refusals.noteAccepted(*a.unanswered)
	}
	a.unanswered = nil
	a.release()
}

func (a *Attempt) release() {
	if a.endTrial != nil {
		a.endTrial()
		a.endTrial = nil
	}
}

// PasswordError is a server's refusal of a password, in this login or in an earlier one.
type PasswordError struct {
	answer      error
	need        Need
	wasWithheld bool
}

// Error is the server's answer, and says when the password is tried again.
func (e *PasswordError) Error() string {
	switch e.need {
	case ForMonitor:
		return e.answer.Error() + "; to avoid locking the account, the monitor backs off to one try in 5 minutes (RELOAD tries at once)"
	case Optional:
		return e.answer.Error() + "; to avoid locking the account, this password is tried again only for a client, after a successful login, or after RELOAD"
	}
	return e.answer.Error()
}

// Unwrap returns the server's answer.
func (e *PasswordError) Unwrap() error { return e.answer }

// IsPasswordRefused reports whether err is a *PasswordError.
func IsPasswordRefused(err error) bool { return errors.As(err, new(*PasswordError)) }

// IsPasswordWithheld reports whether err is a *PasswordError that says nothing new about the password.
func IsPasswordWithheld(err error) bool {
	e, ok := errors.AsType[*PasswordError](err)
	return ok && e.wasWithheld
}
