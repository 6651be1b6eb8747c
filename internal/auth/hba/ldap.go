package hba

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// LDAP is what the options of the method ldap say: where the directory is, and how a user is found in it.
type LDAP struct {
	Servers []string // tried in this order; none: those that DNS lists for Domain
	Port    int
	Secure  bool // TLS from the first byte (ldaps)
	// StartTLS asks for TLS on a plain connection.
	StartTLS bool
	// Simple bind: the user's entry is Prefix, name, Suffix.
	Prefix, Suffix string
	// Search and bind, where BaseDN is set: the one entry below it that Filter finds, searched for as BindDN ("": anonymously). $username in
	// Filter stands for the name.
	BaseDN, BindDN, BindPassword, Filter string
	Scope                                string // base, one or sub

	attribute string
	affixed   bool // ldapprefix or ldapsuffix is set, perhaps to nothing
}

// ldapOption takes one option of a rule.
func (p *ruleParser) ldapOption(l *LDAP, key, value string) bool {
	switch key {
	case "ldapserver":
		l.Servers = nil
		for server := range strings.FieldsSeq(value) {
			l.Servers = append(l.Servers, strings.Trim(server, "[]"))
		}
	case "ldapport":
		port, err := strconv.ParseUint(value, 10, 16)
		if err != nil || port == 0 {
			p.problem(p.at, "ldapport must be a port, not %q", value)
		}
		l.Port = int(port)
	case "ldapscheme":
		if value != "ldap" && value != "ldaps" {
			p.problem(p.at, "ldapscheme must be ldap or ldaps, not %q", value)
		}
		l.Secure = value == "ldaps"
	case "ldaptls":
		if value != "0" && value != "1" { // PostgreSQL reads "true" as 0 and sends passwords in plain text
			p.problem(p.at, "ldaptls must be 0 or 1, not %q", value)
		}
		l.StartTLS = value == "1"
	case "ldapprefix":
		l.Prefix, l.affixed = value, true
	case "ldapsuffix":
		l.Suffix, l.affixed = value, true
	case "ldapbasedn":
		l.BaseDN = value
	case "ldapbinddn":
		l.BindDN = value
	case "ldapbindpasswd":
		l.BindPassword = value
	case "ldapsearchattribute":
		l.attribute = value
	case "ldapsearchfilter":
		l.Filter = value
	case "ldapurl":
		p.ldapURL(l, value)
	default:
		return false
	}
	return true
}

// ldapURL reads ldap://host:port/base?attributes?scope?filter?extensions. As in PostgreSQL, a part that is absent leaves an earlier option alone.
func (p *ruleParser) ldapURL(l *LDAP, value string) {
	u, err := url.Parse(value)
	if err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Opaque != "" {
		p.problem(p.at, "ldapurl must have the form ldap://host/basedn?attribute?scope?filter, not %q", value)
		return
	}
	l.Secure, l.BaseDN = u.Scheme == "ldaps", cmp.Or(strings.TrimPrefix(u.Path, "/"), l.BaseDN)
	if u.Hostname() != "" {
		l.Servers = []string{u.Hostname()}
	}
	if u.Port() != "" {
		l.Port, _ = strconv.Atoi(u.Port()) // digits, says url.Parse
	}
	parts := append(strings.Split(u.RawQuery, "?"), "", "")[:3]
	for i := range parts {
		if parts[i], err = url.PathUnescape(parts[i]); err != nil {
			p.problem(p.at, "ldapurl has an invalid %% escape: %q", value)
		}
	}
	first, _, _ := strings.Cut(parts[0], ",")
	scope := cmp.Or(strings.ToLower(parts[1]), "base") // as everywhere in such URLs
	l.attribute, l.Filter = cmp.Or(first, l.attribute), cmp.Or(parts[2], l.Filter)
	l.Scope = cmp.Or(map[string]string{"onelevel": "one", "subtree": "sub"}[scope], scope)
}

// Domain is the DNS name that the dc parts at the end of BaseDN spell; "" if there are none.
func (l *LDAP) Domain() string {
	var labels []string
	for part := range strings.SplitSeq(l.BaseDN, ",") {
		if key, value, _ := strings.Cut(part, "="); strings.EqualFold(strings.TrimSpace(key), "dc") {
			labels = append(labels, strings.TrimSpace(value))
		} else {
			labels = nil
		}
	}
	return strings.Join(labels, ".")
}

// ldapRule checks the options together, as PostgreSQL does, and fills in the defaults.
func (p *ruleParser) ldapRule(l *LDAP) {
	search := l.BaseDN != "" || l.BindDN != "" || l.BindPassword != "" || l.attribute != "" || l.Filter != ""
	simple := l.Prefix+l.Suffix != "" || l.affixed && !search
	switch {
	case len(l.Servers) == 0 && l.Domain() == "":
		p.problem(p.at, "ldap needs ldapserver or ldapurl, or an ldapbasedn that ends in dc parts, for DNS to list the servers")
	case simple && search:
		p.problem(p.at, "ldapprefix and ldapsuffix cannot be used together with a search (ldapbasedn, ldapbinddn, ldapbindpasswd, ldapsearchattribute, ldapsearchfilter, ldapurl)")
	case !simple && l.BaseDN == "":
		p.problem(p.at, "ldap needs ldapbasedn, or ldapprefix or ldapsuffix")
	case l.attribute != "" && l.Filter != "":
		p.problem(p.at, "ldapsearchattribute and ldapsearchfilter cannot be used together")
	case l.Secure && l.StartTLS:
		p.problem(p.at, "ldaptls cannot be used with ldaps, which is TLS already")
	case l.Scope != "" && !slices.Contains([]string{"base", "one", "sub"}, l.Scope):
		p.problem(p.at, "the scope in ldapurl must be base, one or sub, not %q", l.Scope)
	}
	if l.Port == 0 {
		if l.Port = 389; l.Secure {
			l.Port = 636
		}
	}
	l.Filter = cmp.Or(l.Filter, "("+cmp.Or(l.attribute, "uid")+"=$username)")
	if l.Filter[0] != '(' {
		l.Filter = "(" + l.Filter + ")"
	}
	l.Scope = cmp.Or(l.Scope, "sub")
}
