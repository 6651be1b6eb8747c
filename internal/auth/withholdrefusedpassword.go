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

// maxPAMWait bounds how long a login waits for the result of a concurrent login. pam_unix delays a refusal by about two seconds.
const maxPAMWait = 3 * time.Second

// ServerLoginAttempt is the login of one connection to a server. It withholds a password if RefusedPasswords says so, and records the
// login's result there.
//
// A password is normally withheld at the server's prompt, because only the prompt shows which password the server wants. PAM is the
// exception. PostgreSQL calls PAM before it prompts (CheckPAMAuth in auth.c), and pam_faillock counts a client that disconnects at the
// prompt as a failure. To withhold a password that PAM may have refused, Begin therefore prevents the connection altogether.
type ServerLoginAttempt struct {
	RefusedPasswords        *RefusedPasswords // nil: no password is withheld
	Purpose                 LoginPurpose
	Address, User, Database string

	cleartextOffer passwordOffer // the password as PAM would get it
	pendingOffer   passwordOffer // the password that was sent and not yet accepted, or zero
	withheld       *RefusedPasswordError
	releaseWaiters func() // nil unless other logins may wait for this one
	failed         error  // why the reader that Login returned has given up
}

func (a *ServerLoginAttempt) target() loginTarget { return loginTarget{a.Address, a.User, a.Database} }

// Begin returns a *RefusedPasswordError if the connection must not be made. Otherwise the caller must call End later. If the server may use
// PAM, an OptionalLogin first waits for the result of a concurrent login with the same password, for at most maxPAMWait, or until ctx ends.
func (a *ServerLoginAttempt) Begin(ctx context.Context, c *Credentials) error {
	password, _ := c.own().Plaintext()
	a.cleartextOffer = passwordOffer{a.Address, a.User, wire.AuthCleartext, sha256.Sum256([]byte(password))}
	if a.RefusedPasswords == nil || a.RefusedPasswords.rulesOutPAM(a.target()) {
		return nil
	}
	limit := maxPAMWait
	if deadline, ok := ctx.Deadline(); ok { // A slow login needs most of the time until the deadline.
		limit = min(limit, time.Until(deadline)/4)
	}
	a.awaitConcurrentLogin(ctx, a.cleartextOffer, limit)
	if answer := a.RefusedPasswords.reasonToWithhold(a.target(), a.cleartextOffer, a.Purpose); answer != nil && mayBePAMRefusal(answer) {
		a.wakeWaitingLogins()
		return &RefusedPasswordError{serverErr: answer, purpose: a.Purpose, wasWithheld: true}
	}
	return nil
}

// mayBePAMRefusal reports whether a refusal may have come from PAM. It examines the text, because LDAP has the same SQLSTATE. Every
// translation of the message names the method. Fencepost's own errors count too: they come from recordUnansweredPrompt, where the server
// has not named a method.
func mayBePAMRefusal(answer error) bool {
	return strings.Contains(answer.Error(), "PAM") || errors.As(answer, new(*pgerr.Error))
}

// awaitConcurrentLogin registers o as in flight. If a concurrent login has already done so, an OptionalLogin waits for that login's result,
// until limit has passed or ctx ends.
func (a *ServerLoginAttempt) awaitConcurrentLogin(ctx context.Context, o passwordOffer, limit time.Duration) {
	a.wakeWaitingLogins()
	var ended <-chan struct{}
	a.releaseWaiters, ended = a.RefusedPasswords.joinInFlight(o)
	if ended == nil || a.Purpose != OptionalLogin {
		return
	}
	select {
	case <-ended:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// Login is like Credentials.Login, but withholds passwords and records results through this attempt. The caller must call End afterwards.
func (a *ServerLoginAttempt) Login(c *Credentials, server io.Reader, answers io.Writer) io.Reader {
	_, mustBind := answers.(interface{ RequiresBinding() })
	return &login{attempt: a, credentials: c, server: server, answers: answers, mustBind: mustBind}
}

// MuteWriterAfterGivingUp returns a writer to the server that sends nothing once the login has given up. pgconn may still send Terminate then, which a
// server that waits for a password logs as a FATAL error.
func (a *ServerLoginAttempt) MuteWriterAfterGivingUp(server io.Writer) io.Writer {
	return driverWriter{a, server}
}

type driverWriter struct {
	attempt *ServerLoginAttempt
	server  io.Writer
}

func (w driverWriter) Write(p []byte) (int, error) {
	if err := w.attempt.failed; err != nil {
		return 0, err
	}
	return w.server.Write(p)
}

// End finishes the attempt, and returns err, the driver's result. It returns a *RefusedPasswordError instead if the password was refused or
// withheld.
func (a *ServerLoginAttempt) End(err error) error {
	defer a.wakeWaitingLogins()
	if a.withheld != nil {
		return a.withheld
	}
	if a.pendingOffer == (passwordOffer{}) || !Refuses(err) {
		return err
	}
	if a.RefusedPasswords != nil {
		a.RefusedPasswords.recordRefused(a.target(), a.pendingOffer, err)
	}
	return &RefusedPasswordError{serverErr: err, purpose: a.Purpose}
}

// checkBeforeSending is called before a secret or its proof is sent. It fails if the secret must be withheld.
func (a *ServerLoginAttempt) checkBeforeSending(method uint32, secret []byte) error {
	o := passwordOffer{a.Address, a.User, method, sha256.Sum256(secret)}
	a.pendingOffer = o
	if a.RefusedPasswords == nil {
		return nil
	}
	if method != wire.AuthCleartext { // For a cleartext password, Begin has already waited.
		a.awaitConcurrentLogin(context.Background(), o, patience)
	}
	if answer := a.RefusedPasswords.reasonToWithhold(a.target(), o, a.Purpose); answer != nil {
		a.withheld = &RefusedPasswordError{serverErr: answer, purpose: a.Purpose, wasWithheld: true}
		return a.withheld
	}
	return nil
}

// recordUnansweredPrompt records that a prompt for a cleartext password cannot be answered, and returns the given error unchanged. PAM
// counts an unanswered prompt as a wrong password, so it is recorded as a refusal.
func (a *ServerLoginAttempt) recordUnansweredPrompt(why error) error {
	if a.RefusedPasswords != nil {
		a.RefusedPasswords.recordRefused(a.target(), a.cleartextOffer, why)
	}
	return why
}

// recordAccepted is called at AuthenticationOk. A later error, such as that of a role with NOLOGIN, is not about the password.
func (a *ServerLoginAttempt) recordAccepted() {
	if a.RefusedPasswords != nil {
		a.RefusedPasswords.recordAccepted(a.target(), a.pendingOffer)
	}
	a.pendingOffer = passwordOffer{}
	a.wakeWaitingLogins()
}

func (a *ServerLoginAttempt) wakeWaitingLogins() {
	if a.releaseWaiters != nil {
		a.releaseWaiters()
		a.releaseWaiters = nil
	}
}

// RefusedPasswordError is a server's refusal of a password, in this login or in an earlier one.
type RefusedPasswordError struct {
	serverErr   error
	purpose     LoginPurpose
	wasWithheld bool
}

// Error returns the server's error message. Unless the login was for a client, it adds a note on when the password will be tried again.
func (e *RefusedPasswordError) Error() string {
	switch e.purpose {
	case ForMonitor:
		return e.serverErr.Error() + "; to avoid locking the account, the monitor backs off to one try in 5 minutes (RELOAD tries at once)"
	case OptionalLogin:
		return e.serverErr.Error() + "; to avoid locking the account, this password is tried again only for a client, after a successful login, or after RELOAD"
	}
	return e.serverErr.Error()
}

// Unwrap returns the server's error.
func (e *RefusedPasswordError) Unwrap() error { return e.serverErr }

// IsPasswordRefused reports whether err is a *RefusedPasswordError.
func IsPasswordRefused(err error) bool { return errors.As(err, new(*RefusedPasswordError)) }

// IsPasswordWithheld reports whether err is a *RefusedPasswordError for a password that was not sent, because of an earlier refusal.
func IsPasswordWithheld(err error) bool {
	e, ok := errors.AsType[*RefusedPasswordError](err)
	return ok && e.wasWithheld
}
