package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"strings"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// pamPatience bounds the wait for the answer to another login. pam_unix delays a refusal by about two seconds.
const pamPatience = 3 * time.Second

// Attempt is the login of one connection to a server. It withholds a password that Refusals speak against, and tells them the result.
//
// As a rule it does so at the server's prompt, because only the server can say which password it wants. But PostgreSQL calls PAM before
// it prompts (CheckPAMAuth in auth.c), and pam_faillock counts a client that leaves then. There, Begin prevents the connection.
type Attempt struct {
	Refusals                *Refusals // nil: no password is withheld
	Need                    Need
	Address, User, Database string

	inClearText offer // what PAM would get
	unanswered  offer // the password that was sent and not yet accepted, or zero
	withheld    *PasswordError
	endTrial    func() // nil unless other logins may wait for this one
	failed      error  // why the reader of Login has given up
}

func (a *Attempt) place() place { return place{a.Address, a.User, a.Database} }

// Begin returns a *PasswordError if the connection must not be made. Otherwise End must follow. An optional login waits here for the
// answer to another with the same password, for pamPatience at most, or until ctx ends.
func (a *Attempt) Begin(ctx context.Context, c *Credentials) error {
	password, _ := c.own().Plaintext()
	a.inClearText = offer{a.Address, a.User, wire.AuthCleartext, sha256.Sum256([]byte(password))}
	if a.Refusals == nil || a.Refusals.rulesOutPAM(a.place()) {
		return nil
	}
	limit := pamPatience
	if deadline, ok := ctx.Deadline(); ok { // A slow login needs most of that time.
		limit = min(limit, time.Until(deadline)/4)
	}
	a.join(ctx, a.inClearText, limit)
	if answer := a.Refusals.against(a.place(), a.inClearText, a.Need); answer != nil && mayBeOfPAM(answer) {
		a.release()
		return &PasswordError{answer: answer, need: a.Need, wasWithheld: true}
	}
	return nil
}

// mayBeOfPAM goes by the text, because LDAP has the same SQLSTATE. Every translation of the message names the method.
// An error of Fencepost's own comes from hangUp, after which the server names none.
func mayBeOfPAM(answer error) bool {
	return strings.Contains(answer.Error(), "PAM") || errors.As(answer, new(*pgerr.Error))
}

// join makes an optional login wait for the answer to another with the same offer, until the limit or the end of ctx.
func (a *Attempt) join(ctx context.Context, o offer, limit time.Duration) {
	a.release()
	var ended <-chan struct{}
	a.endTrial, ended = a.Refusals.join(o)
	if ended == nil || a.Need != Optional {
		return
	}
	select {
	case <-ended:
	case <-ctx.Done():
	case <-time.After(limit):
	}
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
	if a.unanswered == (offer{}) || !Refuses(err) {
		return err
	}
	if a.Refusals != nil {
		a.Refusals.noteRefused(a.place(), a.unanswered, err)
	}
	return &PasswordError{answer: err, need: a.Need}
}

// offer is called before a secret or its proof is sent. It fails if the secret must be withheld.
func (a *Attempt) offer(method uint32, secret []byte) error {
	o := offer{a.Address, a.User, method, sha256.Sum256(secret)}
	a.unanswered = o
	if a.Refusals == nil {
		return nil
	}
	if method != wire.AuthCleartext { // Begin has waited for that one.
		a.join(context.Background(), o, patience)
	}
	if answer := a.Refusals.against(a.place(), o, a.Need); answer != nil {
		a.withheld = &PasswordError{answer: answer, need: a.Need, wasWithheld: true}
		return a.withheld
	}
	return nil
}

// hangUp returns why a prompt for clear text cannot be answered. PAM counts that like a wrong password, so it is remembered as one.
func (a *Attempt) hangUp(why error) error {
	if a.Refusals != nil {
		a.Refusals.noteRefused(a.place(), a.inClearText, why)
	}
	return why
}

// accepted is called at AuthenticationOk. A later error, such as that of a role with NOLOGIN, is not about the password.
func (a *Attempt) accepted() {
	if a.Refusals != nil {
		a.Refusals.noteAccepted(a.place(), a.unanswered)
	}
	a.unanswered = offer{}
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
