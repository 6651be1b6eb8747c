package auth

import (
	"context"
	"crypto/x509"
	"maps"
	"os/user"
	"strconv"
	"strings"

	"fencepost/internal/auth/directory"
	"fencepost/internal/auth/hba"
	"fencepost/internal/auth/pam"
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

// Demand is what one client has to show. With Peer it is only the operating system's word for who it is, by the map of that name.
type Demand struct {
	Method Method
	Peer   bool
	Map    string
	// Certificate is "verify-ca" or "verify-full" where the client must also have a valid certificate, in the latter case one with the user's
	// name: the common name, or with DN the distinguished one, by the map.
	Certificate string
	DN          bool
	// Listed: the user must be known, though nothing is asked of it.
	Listed bool
	// Outside makes the secret of a client whose password another service checks, which it may do until ctx ends. It is nil for others.
	Outside func(ctx context.Context) *Secret
}

// Demand returns what a client has to show, or why it is not let in whatever it shows.
func (a *Access) Demand(c hba.Client) (Demand, *pgerr.Error) {
	if a.rules == nil && a.method == Cert {
		return Demand{Method: Trust, Certificate: "verify-full", Listed: true}, nil
	}
	if a.rules == nil {
		return Demand{Method: a.method}, nil
	}
	r := a.rules.Find(c)
	if r == nil || r.Method == hba.Reject {
		return Demand{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, r != nil)
	}
	if r.Method == hba.Peer {
		return Demand{Method: Trust, Peer: true, Map: r.Map}, nil
	}
	d := Demand{Method: Trust, Map: r.Map, Certificate: r.ClientCert, DN: r.DN}
	switch r.Method {
	case hba.Cert:
	case hba.Directory:
		d.Method = Password
		d.Outside = func(ctx context.Context) *Secret {
			return askOutside(c.User, pgerr.LDAPFailed, func(password string) error { return directory.Check(ctx, r.LDAP, c.User, password) })
		}
	case hba.PAM:
		d.Method = Password
		d.Outside = func(ctx context.Context) *Secret {
			return askOutside(c.User, pgerr.PAMFailed, func(password string) error { return pam.Check(ctx, r.Service, c.User, password, c.Addr) })
		}
	default:
		var err error
		if d.Method, err = ParseMethod(string(r.Method)); err != nil {
			return Demand{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, true) // what we cannot check lets nobody in
		}
	}
	return d, nil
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
	switch {
	case d.Certificate == "":
		return nil
	case c == nil:
		return pgerr.CertificateFailed(name, true)
	case d.Certificate == "verify-ca":
		return nil
	}
	shown, distinguished := subjectOf(c)
	if d.DN {
		shown = distinguished
	}
	if shown == "" || strings.ContainsRune(shown, 0) || !a.maps.Allows(d.Map, shown, name) {
		return pgerr.CertificateFailed(name, false)
	}
	return nil
}

// CheckPeer says whether the client behind a Unix socket, of whom the system knows the user id, may log in as name. ok is false where it is
// not known. It reads the system's list of users, which may block.
func (a *Access) CheckPeer(d Demand, uid uint32, ok bool, name string) *pgerr.Error {
	if ok {
		if u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10)); err == nil && a.maps.Allows(d.Map, u.Username, name) {
			return nil
		}
	}
	return pgerr.PeerFailed(name)
}
