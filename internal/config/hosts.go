package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// hosts decodes a list of hosts: strings, or tables with addr and role. The value of a problem is never shown: a
// connection string written here by mistake may hold a password.
func (r *reader) hosts(raw any, at []string) []Host {
	elements, ok := elementsOf(raw)
	if !ok {
		r.problem(cmp.Or(urlAsHostsHint(raw), `must be a list, such as ["127.0.0.1:5432"]`), nil, at...)
		return nil
	}
	var hosts []Host
	for _, element := range elements {
		host, rule := parseHost(element)
		if rule != "" {
			r.problem(rule, nil, at...)
		}
		hosts = append(hosts, host)
	}
	if rule := listRule(hosts); rule != "" {
		r.problem(rule, nil, at...)
	}
	return hosts
}

// elementsOf are those of a list; false if raw is none.
func elementsOf(raw any) (elements []any, ok bool) {
	if tables, ok := raw.([]map[string]any); ok { // the library's type for tables only
		for _, table := range tables {
			elements = append(elements, table)
		}
		return elements, true
	}
	elements, ok = raw.([]any)
	return elements, ok
}

// listRule says what is wrong with hosts each of which is right, or could be made out at least.
func listRule(hosts []Host) string {
	if len(hosts) == 0 {
		return `must name a host, such as ["127.0.0.1:5432"]`
	}
	without := 0
	seen := map[string]bool{}
	for _, h := range hosts {
		if h.Addr == "" {
			return "" // wrong by itself
		}
		key := h.CanonicalAddr()
		if seen[key] {
			return fmt.Sprintf("must name each address once, not %s twice", h.Addr)
		}
		seen[key] = true
		if h.Role == RoleAny {
			without++
		}
	}
	if without > 0 && without < len(hosts) {
		return `must not mix the role "any" with others: either all hosts of a shard have monitors, or none`
	}
	return ""
}

func parseHost(raw any) (Host, string) {
	switch written := raw.(type) {
	case string:
		addr, ok := parseAddr(written)
		if !ok && strings.Contains(written, ",") {
			return Host{}, cmp.Or(urlAsHostsHint(raw), `must have each address in its own quotes, such as ["pg1:5432", "pg2:5432"]`)
		}
		if !ok {
			return Host{}, cmp.Or(urlAsHostsHint(raw), `must be addresses: "host:port", "[ipv6]:port" or "/directory" of a Unix socket; the default port is 5432`)
		}
		return Host{Addr: addr, Role: RoleAuto}, ""
	case map[string]any:
		own, rule := parseOwnTLS(written)
		if rule != "" {
			return Host{}, rule
		}
		host, rule := parseHost(written["addr"])
		host.TLS = own
		if _, nested := written["addr"].(string); !nested {
			return Host{}, "must have an addr that is a string in each host"
		}
		if role, ok := written["role"]; ok && rule == "" {
			host.Role, rule = parseRole(role)
		}
		return host, rule
	}
	return Host{}, `must be addresses such as "127.0.0.1:5432", or tables such as { addr = "127.0.0.1:5432" }`
}

// parseOwnTLS reads the keys of a host besides addr and role.
func parseOwnTLS(written map[string]any) (own OwnTLS, rule string) {
	fields := map[string]*string{"server_tls_sslmode": (*string)(&own.Mode), "server_tls_ca_file": &own.CAFile, "server_tls_crl_file": &own.CRLFile,
		"server_tls_cert_file": &own.CertFile, "server_tls_key_file": &own.KeyFile}
	for _, key := range sortedKeys(written) {
		text, _ := written[key].(string)
		switch {
		case key == "addr" || key == "role":
		case fields[key] == nil:
			return own, fmt.Sprintf("must have only addr, role and a shard's server_tls keys in a host, not %q", key)
		case key == "server_tls_sslmode" && !slices.Contains(own.Mode.words(), text):
			return own, "must have a server_tls_sslmode that is one of " + quotedList(own.Mode.words())
		case text == "":
			return own, "must have a path as " + key
		default:
			*fields[key] = text
		}
	}
	return own, ""
}

func parseRole(raw any) (Role, string) {
	word, _ := raw.(string)
	if slices.Contains(RoleAuto.words(), word) {
		return Role(word), ""
	}
	return RoleAuto, "must have a role that is one of " + quotedList(RoleAuto.words())
}
