package auth

import (
	"context"
	"reflect"
	"slices"

	"fencepost/internal/auth/directory"
	"fencepost/internal/auth/hba"
	"fencepost/internal/auth/pam"
	"fencepost/internal/pgerr"
)

// Demand is what one client has to show.
type Demand struct {
	// Method is how the client is asked for its password. With Trust it is not asked.
	Method Method
	// Peer says that the client must pass CheckPeer.
	Peer bool
	// Outside makes the secret of a client whose password another service checks, which it may do until ctx ends. It is nil for others.
	Outside func(ctx context.Context) *Secret

	rules []*hba.Rule // The client must satisfy all of them.
}

// impliedRules stand for an auth_type that asks for no password.
var impliedRules = map[Method][]*hba.Rule{
	Trust: {{Method: hba.Trust}},
	Cert:  {{Method: hba.Cert, ClientCert: "verify-full"}},
}

// Demand returns what a client has to show, or why it is not let in whatever it shows.
func (a *Access) Demand(c hba.Client) (Demand, *pgerr.Error) {
	if a.rules == nil {
		if rules := impliedRules[a.method]; rules != nil {
			return Demand{Method: Trust, rules: rules}, nil
		}
		return Demand{Method: a.method}, nil
	}
	d := Demand{Method: Trust, rules: a.rules.Applicable(c)}
	if len(d.rules) == 0 {
		return Demand{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, false)
	}
	var asking *hba.Rule // the last rule that asks for a password
	for _, r := range d.rules {
		switch r.Method {
		case hba.Trust, hba.Cert:
			continue
		case hba.Peer:
			d.Peer = true
			continue
		case hba.Password, hba.Directory, hba.PAM:
			d.Method = max(d.Method, Password)
		case hba.MD5:
			d.Method = max(d.Method, MD5)
		case hba.SCRAM:
			d.Method = SCRAM
		default:
			return Demand{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, true)
		}
		if asking != nil && !checkSamePassword(asking, r) {
			return Demand{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, true).ForConflictingRules()
		}
		asking = r
		d.Outside = outsideOf(r, c)
	}
	return d, nil
}

// checkSamePassword reports whether one password can satisfy two rules, because the same service checks it for both.
func checkSamePassword(a, b *hba.Rule) bool {
	return a.Service == b.Service && reflect.DeepEqual(a.LDAP, b.LDAP)
}

// outsideOf returns Demand.Outside for a rule.
func outsideOf(r *hba.Rule, c hba.Client) func(context.Context) *Secret {
	switch r.Method {
	case hba.Directory:
		return func(ctx context.Context) *Secret {
			return askOutside(c.User, pgerr.LDAPFailed, func(password string) error { return directory.Check(ctx, r.LDAP, c.User, password) })
		}
	case hba.PAM:
		return func(ctx context.Context) *Secret {
			return askOutside(c.User, pgerr.PAMFailed, func(password string) error { return pam.Check(ctx, r.Service, c.User, password, c.Addr) })
		}
	default:
		return nil
	}
}

// NeedsSecret reports whether the client's password is compared with a secret from the settings or from auth_query.
func (d Demand) NeedsSecret() bool { return d.Method != Trust && d.Outside == nil }

// NeedsKnownUser reports whether an unknown user must get the error of RefuseUnknown. That is not so where a secret is needed, because
// an unknown user must then fail like a wrong password.
func (d Demand) NeedsKnownUser(trustListedOnly bool) bool {
	if d.NeedsSecret() {
		return false
	}
	return d.IsPeerOrCert() || trustListedOnly && d.has(hba.Trust)
}

// IsPeerOrCert reports whether the operating system or a certificate vouches for the client's name.
func (d Demand) IsPeerOrCert() bool { return d.Peer || d.has(hba.Cert) }

// RefuseUnknown returns the error for a user who is not listed. lookedUp says that auth_query has not found it either.
func (d Demand) RefuseUnknown(user string, lookedUp bool) *pgerr.Error {
	switch {
	case d.Peer:
		return pgerr.PeerFailed(user).ForUnknownUser()
	case d.has(hba.Cert):
		return pgerr.CertificateFailed(user, false).ForUnknownUser()
	}
	return pgerr.NotListed(lookedUp)
}

func (d Demand) has(m hba.Method) bool {
	return slices.ContainsFunc(d.rules, func(r *hba.Rule) bool { return r.Method == m })
}
