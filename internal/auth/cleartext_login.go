package auth

import (
	"cmp"
	"crypto/x509"
	"errors"

	"fencepost/internal/auth/hba"
)

var errExternalPassword = errors.New("the user's password is checked by LDAP or PAM")

// CheckCleartextLogin checks a login over TCP whose password has arrived whole, as in HTTP. certificate is nil if the client has no valid
// one. The error is for the log only. The call blocks for a PBKDF2 if the secret is a SCRAM verifier.
//
// It refuses every client that the PostgreSQL protocol would refuse, and more: the password must match the user's secret in the settings
// even under trust. It never queries LDAP or PAM, where wrong guesses would lock the account.
func (a *ClientPolicy) CheckCleartextLogin(c hba.Client, certificate *x509.Certificate, password string) error {
	secret := a.UserSecret(c.User)
	exchange := a.NewExchange(Password, c.User, secret)
	exchange.Start(nil)
	if _, _, err := exchange.Step(nil, []byte(password+"\x00")); err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	demand, refusal := a.RequirementsFor(c)
	if refusal == nil {
		refusal = a.CheckCertificate(demand, certificate, c.User)
	}
	switch {
	case refusal != nil:
		return refusal
	case demand.ExternalSecret != nil:
		return errExternalPassword
	case !secret.Usable(demand.Method):
		return ErrWrongSecret
	}
	return nil
}
