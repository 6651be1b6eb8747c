package hba

import (
	"net/netip"
	"slices"
	"strings"
)

// ruleParser reads one line of rules: TYPE DATABASE USER [ADDRESS [MASK]] METHOD [OPTION=VALUE …].
type ruleParser struct {
	*reader
	at     string
	fields [][]token
	own    []netip.Prefix
}

var kinds = []string{"local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"}

// elsewhere are PostgreSQL's methods that cannot be offered here, and why.
var elsewhere = map[string]string{
	"gss": "Fencepost does not support GSSAPI", "sspi": "Fencepost does not support SSPI", "bsd": "Fencepost does not support BSD authentication", "radius": "Fencepost does not support RADIUS",
	"oauth": "Fencepost does not support OAuth",
}

// single takes the next field, which must be one word.
func (p *ruleParser) single(what string) (token, bool) {
	if len(p.fields) == 0 {
		p.problem(p.at, "the line ends before its %s", what)
		return token{}, false
	}
	field := p.fields[0]
	if p.fields = p.fields[1:]; len(field) > 1 {
		p.problem(p.at, "there can be only one %s", what)
		return token{}, false
	}
	return field[0], true
}

// list takes the next field, of databases or users.
func (p *ruleParser) list(what string) ([]name, bool) {
	if len(p.fields) == 0 {
		p.problem(p.at, "the line ends before its %s", what)
		return nil, false
	}
	field := p.fields[0]
	p.fields = p.fields[1:]
	for _, t := range field {
		if t.is("samerole") || t.is("samegroup") || !t.quoted && strings.HasPrefix(t.text, "+") {
			p.problem(p.at, "%s cannot be used: only the server knows role memberships", t.text)
			return nil, false
		}
	}
	return p.names(p.at, field), true
}

func (p *ruleParser) rule() (r Rule, ok bool) {
	before := len(p.problems)
	r.At = p.at
	kind, ok := p.single("type")
	if !ok {
		return r, false
	}
	if !slices.Contains(kinds, kind.text) {
		p.problem(p.at, "the type must be one of %s, not %q", strings.Join(kinds, ", "), kind.text)
		return r, false
	}
	r.kind = kind.text
	if r.databases, ok = p.list("databases"); !ok {
		return r, false
	}
	if r.users, ok = p.list("users"); !ok {
		return r, false
	}
	if r.kind != "local" && !p.address(&r) {
		return r, false
	}
	method, ok := p.single("method")
	if !ok || !p.method(&r, method.text) {
		return r, false
	}
	if r.Instead != "" { // its options are those of the other method
		r.Method, p.fields = Reject, nil
	}
	for _, field := range p.fields {
		for _, t := range field {
			p.option(&r, t.text)
		}
	}
	if r.LDAP != nil && len(p.problems) == before {
		p.ldapRule(r.LDAP)
	}
	return r, len(p.problems) == before
}

func (p *ruleParser) address(r *Rule) bool {
	t, ok := p.single("address")
	switch {
	case !ok:
		return false
	case t.is("all"):
		return true
	case t.isEmptyFile:
		r.from = []netip.Prefix{}
		return true
	case t.is("samehost"), t.is("samenet"):
		r.from = []netip.Prefix{}
		for _, own := range p.own {
			if t.text == "samehost" {
				own = netip.PrefixFrom(own.Addr(), own.Addr().BitLen())
			}
			r.from = append(r.from, own.Masked())
		}
		return true
	}
	if strings.Contains(t.text, "/") {
		prefix, err := netip.ParsePrefix(t.text)
		if err != nil {
			p.problem(p.at, "%q is not an address with a prefix length, such as 10.0.0.0/8", t.text)
			return false
		}
		r.from = []netip.Prefix{prefix.Masked()}
		return true
	}
	addr, err := netip.ParseAddr(t.text)
	if err != nil {
		p.problem(p.at, "%q is not an address: host names cannot be used, write the network, such as 10.0.0.0/8", t.text)
		return false
	}
	mask, ok := p.single("mask")
	if !ok {
		return false
	}
	bits, ok := maskLength(mask.text, addr)
	if !ok {
		p.problem(p.at, "%q is not a mask for %s: write %s/%d for that address alone", mask.text, addr, addr, addr.BitLen())
		return false
	}
	r.from = []netip.Prefix{netip.PrefixFrom(addr, bits).Masked()}
	return true
}

// maskLength is 8 for 255.0.0.0.
func maskLength(mask string, of netip.Addr) (bits int, ok bool) {
	m, err := netip.ParseAddr(mask)
	if err != nil || m.BitLen() != of.BitLen() {
		return 0, false
	}
	for ones := true; bits < m.BitLen() && ones; {
		if ones = m.AsSlice()[bits/8]&(0x80>>(bits%8)) != 0; ones {
			bits++
		}
	}
	whole, err := m.Prefix(bits)
	return bits, err == nil && whole.Addr() == m
}

func (p *ruleParser) method(r *Rule, method string) bool {
	r.Method = Method(method)
	if why, there := elsewhere[method]; there {
		r.Instead = "the method " + method + " cannot be used: " + why
		return true
	}
	switch r.Method {
	case Trust, Reject, Password, MD5, SCRAM:
		return true
	case Directory:
		r.LDAP = &LDAP{}
		return true
	case PAM:
		r.Service = "postgresql"
		return true
	case "ident", Peer:
		if r.kind != "local" {
			r.Instead = "the method " + method + " can be used only for local connections"
		}
		r.Method = Peer
		return true
	case Cert:
		if r.kind != "hostssl" {
			p.problem(p.at, "the method cert can be used only for hostssl connections")
			return false
		}
		r.ClientCert = "verify-full"
		return true
	}
	p.problem(p.at, "there is no method %q", method)
	return false
}

func (p *ruleParser) option(r *Rule, text string) {
	key, value, ok := strings.Cut(text, "=")
	switch {
	case !ok:
		p.problem(p.at, "%q is not an option: options are written name=value", text)
	case r.LDAP != nil && p.ldapOption(r.LDAP, key, value):
	case key == "pamservice" && r.Method == PAM && value != "":
		r.Service = value
	case key == "map" && (r.Method == Peer || r.Method == Cert):
		r.Map = value
	case key == "map":
		p.problem(p.at, "map works with the methods peer and cert, not with %s", r.Method)
	case key == "clientcert" && r.kind != "hostssl":
		p.problem(p.at, "clientcert works only with hostssl connections")
	case key == "clientcert" && (value == "verify-full" || value == "verify-ca" && r.Method != Cert):
		r.ClientCert = value
	case key == "clientcert":
		p.problem(p.at, "clientcert must be verify-full or, unless the method is cert, verify-ca, not %q", value)
	case key == "clientname" && r.kind == "hostssl" && (value == "CN" || value == "DN"):
		r.DN = value == "DN"
	case key == "clientname":
		p.problem(p.at, "clientname must be CN or DN, and works only with hostssl connections")
	default:
		p.problem(p.at, "there is no option %q for the method %s", key, r.Method)
	}
}
