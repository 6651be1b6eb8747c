// Package hba reads host-based authentication in PostgreSQL's own syntax: rules (pg_hba.conf) say how whom may log in from
// where, maps (pg_ident.conf) which names of certificates or of the operating system are which users. It is pure.
//
// Whatever makes no sense before a pooler is refused with the line that has it, and never skipped: a rule that was left out
// would let in whom the next one lets in. For the same reason a line with a method that only a server has rejects its clients.
package hba

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Method is how a client has to prove who it is; the words are PostgreSQL's.
type Method string

// The methods.
const (
	Trust    Method = "trust"
	Reject   Method = "reject"
	Password Method = "password"
	MD5      Method = "md5"
	SCRAM    Method = "scram-sha-256"
	Peer     Method = "peer"
	Cert     Method = "cert"
	// Directory asks an LDAP server.
	Directory Method = "ldap"
	// PAM asks the system's authentication modules.
	PAM Method = "pam"
)

// Client is what rules are compared with.
type Client struct {
	User, Database string
	Alias          string     // the database's other name, which only the console has
	Addr           netip.Addr // the zero Addr: the Unix socket
	TLS            bool
	Physical       bool // a physical replication connection, which only the keyword replication matches
}

// Rules are a file's, in its order.
type Rules struct{ list []Rule }

// Rule is one line.
type Rule struct {
	At     string // "path:line"
	Method Method
	// Instead says why the line's own method cannot be offered, so that Method is Reject; "": Method is the line's.
	Instead string
	// Map names the map of user names, for peer and cert; "": the names are equal.
	Map string
	// ClientCert is verify-ca or verify-full where the client must show a certificate besides; "": it need not.
	ClientCert string
	// DN: it is the certificate's distinguished name that is compared, not its common name.
	DN bool
	// LDAP is how the directory is asked; nil with other methods.
	LDAP *LDAP
	// Service is PAM's (pamservice); "" with other methods.
	Service string

	kind             string
	databases, users []name
	from             []netip.Prefix // of host rules; nil: all
}

// name is one entry of a list of databases or users.
type name struct {
	token
	pattern *regexp.Regexp // of /…
}

func (n name) matches(s string) bool {
	if n.pattern != nil {
		return n.pattern.MatchString(s)
	}
	return n.text == s && !n.isEmptyFile
}

// Parse reads a file of rules. own are the addresses of this machine with their networks, for samehost and samenet. Every
// problem is named with its line; the rules are of no use if there is one.
func Parse(path string, files Files, own []netip.Prefix) (*Rules, []error) {
	r := &reader{files: files}
	rules := &Rules{}
	for _, rec := range r.records(path, path, 0) {
		p := ruleParser{reader: r, at: rec.at, fields: rec.fields, own: own}
		if rule, ok := p.rule(); ok {
			rules.list = append(rules.list, rule)
		}
	}
	return rules, r.problems
}

// Find returns the first rule for a client; nil: there is none, and it is not let in.
func (r *Rules) Find(c Client) *Rule {
	for i := range r.list {
		if r.list[i].matches(c) {
			return &r.list[i]
		}
	}
	return nil
}

// Applicable returns the rules that a client must all satisfy. With none it is not let in.
//
// They are the first rule for the name that the client gave, and the first rule for Alias. The latter is left out if it matches both
// names, as a final "all" does, because the former is then an exception to it. So Alias can only add a condition (decision 0020).
func (r *Rules) Applicable(c Client) []*Rule {
	own := r.Find(c)
	if own == nil {
		return nil
	}
	if c.Alias != "" {
		aliased := c
		aliased.Database = c.Alias
		if other := r.Find(aliased); other != nil && !other.matches(c) {
			return []*Rule{own, other}
		}
	}
	return []*Rule{own}
}

// MethodsFor returns the methods of the rules that a user can meet for a database. It tries one address of each rule.
func (r *Rules) MethodsFor(user, database string) (methods []Method) {
	for i, rule := range r.list {
		c := Client{User: user, Database: database, TLS: true}
		if len(rule.from) > 0 {
			c.Addr = rule.from[0].Addr()
		} else if rule.kind != "local" {
			c.Addr = netip.IPv4Unspecified()
		}
		if r.Find(c) == &r.list[i] {
			methods = append(methods, rule.Method)
		}
	}
	return methods
}

// EmptyFiles returns the entries among the rule's databases and users that are an @file without a name in it.
func (r *Rule) EmptyFiles() (entries []string) {
	for _, n := range slices.Concat(r.databases, r.users) {
		if n.isEmptyFile {
			entries = append(entries, n.text)
		}
	}
	return entries
}

// And returns the rules of both, r's first; either may be nil.
func (r *Rules) And(more *Rules) *Rules {
	if r == nil {
		return more
	}
	return &Rules{list: slices.Concat(r.list, more.list)}
}

// All returns the rules, which the caller must not change.
func (r *Rules) All() []Rule { return r.list }

func (r *Rule) matches(c Client) bool {
	local := !c.Addr.IsValid()
	switch r.kind {
	case "local":
		if !local {
			return false
		}
	case "hostssl":
		if local || !c.TLS {
			return false
		}
	case "hostnossl":
		if local || c.TLS {
			return false
		}
	case "hostgssenc":
		return false // there is no such connection here
	default:
		if local {
			return false
		}
	}
	addr := c.Addr.Unmap().WithZone("")
	if r.from != nil && !slices.ContainsFunc(r.from, func(p netip.Prefix) bool { return p.Contains(addr) }) {
		return false
	}
	return slices.ContainsFunc(r.databases, func(n name) bool {
		switch {
		case c.Physical || n.is("replication"):
			return c.Physical && n.is("replication")
		case n.is("all"):
			return true
		case n.is("sameuser"):
			return c.Database == c.User
		}
		return n.matches(c.Database)
	}) && slices.ContainsFunc(r.users, func(n name) bool { return n.is("all") || n.matches(c.User) })
}

// names compiles a list of databases or users.
func (r *reader) names(at string, field []token) (all []name) {
	for _, t := range field {
		n := name{token: t}
		if strings.HasPrefix(t.text, "/") {
			n.pattern = r.pattern(at, t.text[1:])
		}
		all = append(all, n)
	}
	return all
}

// pattern compiles a regular expression; nil if it is none.
func (r *reader) pattern(at, text string) *regexp.Regexp {
	p, err := regexp.Compile(text)
	if err != nil {
		r.problem(at, "the regular expression %q cannot be used: %v", text, strings.TrimPrefix(err.Error(), "error parsing regexp: "))
		return regexp.MustCompile(`[^\s\S]`) // matches nothing
	}
	return p
}

// String shows a rule as it can be written.
func (r *Rule) String() string { return fmt.Sprintf("%s (%s)", r.Method, r.At) }
