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

// Access says how each client has to prove who it is. It is immutable.
type Access struct {
	method  Method     // of all clients, without rules
	rules   *hba.Rules // nil: none
	maps    *hba.Maps
	secrets map[string]*Secret
	crowds  map[Method]crowd
}

// NewAccess makes that of clients who all prove themselves by one method, or as rules say unless they are nil. secrets are the users'
// of the settings, by name.
func NewAccess(m Method, rules *hba.Rules, ident *hba.Maps, secrets map[string]*Secret) *Access {
	a := &Access{method: m, rules: rules, maps: ident, secrets: secrets, crowds: map[Method]crowd{}}
	for _, m := range []Method{Trust, Password, MD5, SCRAM} {
		a.crowds[m] = crowdOf(m, maps.Values(secrets))
	}
	return a
}

// Secret is what the settings know of a user; nil if there is no such user.
func (a *Access) Secret(user string) *Secret { return a.secrets[user] }

// NewExchange is NewExchange with a mock that looks like one of the users.
func (a *Access) NewExchange(m Method, user string, s *Secret) *Exchange {
	if m == Trust {
		return NewExchange(m, user, s) // no secret shows
	}
	return a.crowds[m].of(user).NewExchange(m, user, s)
}

// CheckCertificate says whether a client with this certificate, nil for none that is valid, may log in as name.
func (a *Access) CheckCertificate(d Demand, c *x509.Certificate, name string) *pgerr.Error {
	for _, r := range d.rules {
		if refusal := a.checkCertificateBy(r, c, name); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (a *Access) checkCertificateBy(r *hba.Rule, c *x509.Certificate, name string) *pgerr.Error {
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

// CheckPeer says whether the client behind a Unix socket, of whom the system knows the user id, may log in as name. ok is false where it is
// not known. It reads the system's list of users, which may block.
func (a *Access) CheckPeer(d Demand, uid uint32, ok bool, name string) *pgerr.Error {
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
