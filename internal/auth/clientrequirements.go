package auth

import (
	"context"
	"reflect"
	"slices"

	"fencepost/internal/auth/hba"
	"fencepost/internal/auth/ldapauth"
	"fencepost/internal/auth/pam"
	"fencepost/internal/pgerr"
)

// ClientRequirements is what one client must provide in order to authenticate.
type ClientRequirements struct {
	// Method is how the client is asked for its password. With Trust it is not asked.
	Method Method
	// NeedsPeerCheck says that the client must pass CheckPeer.
	NeedsPeerCheck bool
	// ExternalSecret is set only if an external service (LDAP or PAM) checks the client's password. It returns a Secret that queries that
	// service, and ctx bounds the query.
	ExternalSecret func(ctx context.Context) *Secret

	rules []*hba.Rule // The client must satisfy all of them.
}

// impliedRules are the rules that are equivalent to each auth_type that asks for no password.
var impliedRules = map[Method][]*hba.Rule{
	Trust: {{Method: hba.Trust}},
	Cert:  {{Method: hba.Cert, ClientCert: "verify-full"}},
}

// RequirementsFor returns what a client must provide in order to authenticate. It returns an error if the client is rejected whatever it
// provides.
func (a *ClientPolicy) RequirementsFor(c hba.Client) (ClientRequirements, *pgerr.Error) {
	if a.rules == nil {
		if rules := impliedRules[a.method]; rules != nil {
			return ClientRequirements{Method: Trust, rules: rules}, nil
		}
		return ClientRequirements{Method: a.method}, nil
	}
	d := ClientRequirements{Method: Trust, rules: a.rules.Applicable(c)}
	if len(d.rules) == 0 {
		return ClientRequirements{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, false)
	}
	var asking *hba.Rule // the last rule that asks for a password
	for _, r := range d.rules {
		switch r.Method {
		case hba.Trust, hba.Cert:
			continue
		case hba.Peer:
			d.NeedsPeerCheck = true
			continue
		case hba.Password, hba.Directory, hba.PAM:
			d.Method = max(d.Method, Password)
		case hba.MD5:
			d.Method = max(d.Method, MD5)
		case hba.SCRAM:
			d.Method = SCRAM
		default:
			return ClientRequirements{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, true)
		}
		if asking != nil && !useSamePasswordService(asking, r) {
			return ClientRequirements{}, pgerr.NoRule(c.User, c.Database, c.Addr, c.TLS, true).WithConsoleHBAConflictDetail()
		}
		asking = r
		d.ExternalSecret = externalSecretFor(r, c)
	}
	return d, nil
}

// useSamePasswordService reports whether one password can satisfy two rules, because the same service checks it for both.
func useSamePasswordService(a, b *hba.Rule) bool {
	return a.Service == b.Service && reflect.DeepEqual(a.LDAP, b.LDAP)
}

// externalSecretFor returns ClientRequirements.ExternalSecret for a rule.
func externalSecretFor(r *hba.Rule, c hba.Client) func(context.Context) *Secret {
	switch r.Method {
	case hba.Directory:
		return func(ctx context.Context) *Secret {
			return askOutside(c.User, pgerr.LDAPFailed, func(password string) error { return ldapauth.CheckPassword(ctx, r.LDAP, c.User, password) })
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
func (d ClientRequirements) NeedsSecret() bool { return d.Method != Trust && d.ExternalSecret == nil }

// NeedsKnownUser reports whether an unknown user must be rejected with UnknownUserError. That applies to the methods peer and cert, and to
// trust if trustListedOnly is set. It never applies if a secret is needed, because an unknown user must then fail in the same way as a
// wrong password.
func (d ClientRequirements) NeedsKnownUser(trustListedOnly bool) bool {
	if d.NeedsSecret() {
		return false
	}
	return d.IsPeerOrCert() || trustListedOnly && d.hasRuleWithMethod(hba.Trust)
}

// IsPeerOrCert reports whether the operating system or a certificate vouches for the client's name.
func (d ClientRequirements) IsPeerOrCert() bool {
	return d.NeedsPeerCheck || d.hasRuleWithMethod(hba.Cert)
}

// UnknownUserError returns the error for a user who is not in the settings. lookedUp is true if auth_query has not found the user either.
func (d ClientRequirements) UnknownUserError(user string, lookedUp bool) *pgerr.Error {
	switch {
	case d.NeedsPeerCheck:
		return pgerr.PeerFailed(user).WithUnknownUserDetail()
	case d.hasRuleWithMethod(hba.Cert):
		return pgerr.CertificateFailed(user, false).WithUnknownUserDetail()
	}
	return pgerr.NotListed(lookedUp)
}

func (d ClientRequirements) hasRuleWithMethod(m hba.Method) bool {
	return slices.ContainsFunc(d.rules, func(r *hba.Rule) bool { return r.Method == m })
}
