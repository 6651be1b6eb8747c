package auth

import (
	"crypto/x509"
	"maps"
	"os/user"
	"strconv"
	"strings"

	"fencepost/internal/auth/hba"
	"fencepost/internal/pgerr"
)

// ClientPolicy says how each client must authenticate. It is immutable.
type ClientPolicy struct {
	method       Method     // applies to all clients if rules is nil
	rules        *hba.Rules // nil: none
	maps         *hba.Maps
	secrets      map[string]*Secret
	mockProfiles map[Method]crowd
}

// NewClientPolicy returns a policy under which clients authenticate as rules say. If rules is nil, all clients use the method m. secrets
// holds the secrets of the users in the settings, by user name.
func NewClientPolicy(m Method, rules *hba.Rules, ident *hba.Maps, secrets map[string]*Secret) *ClientPolicy {
	a := &ClientPolicy{method: m, rules: rules, maps: ident, secrets: secrets, mockProfiles: map[Method]crowd{}}
	for _, m := range []Method{Trust, Password, MD5, SCRAM} {
		a.mockProfiles[m] = crowdOf(m, maps.Values(secrets))
	}
	return a
}

// UserSecret returns a user's secret from the settings, or nil if the settings have no such user.
func (a *ClientPolicy) UserSecret(user string) *Secret { return a.secrets[user] }

// NewExchange is like the package's function NewExchange, but the mock exchange for an unknown user looks like the exchange of a configured
// user.
func (a *ClientPolicy) NewExchange(m Method, user string, s *Secret) *Exchange {
	if m == Trust {
		return NewExchange(m, user, s) // Trust reveals nothing about a secret.
	}
	return a.mockProfiles[m].of(user).NewExchange(m, user, s)
}

// CheckCertificate returns nil if a client with the certificate c may log in as name. c is nil if the client has no valid certificate.
func (a *ClientPolicy) CheckCertificate(d ClientRequirements, c *x509.Certificate, name string) *pgerr.Error {
	for _, r := range d.rules {
		if refusal := a.checkCertificateForRule(r, c, name); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (a *ClientPolicy) checkCertificateForRule(r *hba.Rule, c *x509.Certificate, name string) *pgerr.Error {
	switch {
	case r.ClientCert == "":
		return nil
	case c == nil:
		return pgerr.CertificateFailed(name, true)
	case r.ClientCert == "verify-ca":
		return nil
	}
	shown, distinguished := subjectOf(c)
	if r.DN {
		shown = distinguished
	}
	if shown == "" || strings.ContainsRune(shown, 0) || !a.maps.Allows(r.Map, shown, name) {
		return pgerr.CertificateFailed(name, false)
	}
	return nil
}

// CheckPeer returns nil if the client on a Unix socket, whose operating system user ID is uid, may log in under the given name. The
// parameter ok is false if the user ID is unknown. CheckPeer reads the system's user database, which may block.
func (a *ClientPolicy) CheckPeer(d ClientRequirements, uid uint32, ok bool, name string) *pgerr.Error {
	if !ok {
		return pgerr.PeerFailed(name)
	}
	account, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return pgerr.PeerFailed(name)
	}
	for _, r := range d.rules {
		if r.Method == hba.Peer && !a.maps.Allows(r.Map, account.Username, name) {
			return pgerr.PeerFailed(name)
		}
	}
	return nil
}
