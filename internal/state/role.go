package state

import (
	"slices"
	"strings"
)

// Role is the value of the setting "role" in Settings. A name can pass from one role to another, so the value has the role's name,
// oidMark and its OID. Two roles of the same name therefore make different Settings. A Role without an OID is taken by its name.
type Role string

// NoRole is the Role of a session that runs as its login user.
const NoRole Role = "none"

const (
	role    = "role"
	oidMark = "\x01"
)

// currentOID needs no privilege on a system catalog.
const currentOID = `pg_catalog.to_regrole(pg_catalog.quote_ident(CURRENT_USER))::pg_catalog.oid`

// CurrentRole is an SQL expression for the session's Role, in hexadecimal. It looks the OID up twice, because the server may learn of a
// rename in the middle of the first lookup. The second is answered from the server's cache.
const CurrentRole = hexOf + `CASE WHEN pg_catalog.current_setting('role') OPERATOR(pg_catalog.=) 'none' THEN 'none'` +
	` ELSE pg_catalog.concat(CURRENT_USER,pg_catalog.chr(1),(ARRAY[` + currentOID + `,` + currentOID + `])[2]) END` + hexEnd

func (r Role) parts() (name, oid string) {
	at := strings.LastIndex(string(r), oidMark)
	if at < 0 || strings.Trim(string(r[at+1:]), "0123456789") != "" {
		return string(r), ""
	}
	return string(r[:at]), string(r[at+1:])
}

// Name is the name that the role had when it was last seen.
func (r Role) Name() string {
	name, _ := r.parts()
	return name
}

func (r Role) hasOID() bool {
	_, oid := r.parts()
	return oid != ""
}

// IsNamesakeOf reports whether two different roles have had the same name.
func (r Role) IsNamesakeOf(other Role) bool { return r != other && r.Name() == other.Name() }

// writeTaking writes the columns of a SELECT that take the role, until the transaction ends if local.
func (r Role) writeTaking(b *strings.Builder, local bool) {
	name, oid := r.parts()
	if oid == "" {
		SetConfig(b, role, name, local)
		return
	}
	scope := "false"
	if local {
		scope = "true"
	}
	b.WriteString("pg_catalog.set_config('role',pg_catalog.pg_get_userbyid('" + oid + "')," + scope + "),")
	// The name may pass to another role between those two calls. Then this column fails, because no role has an empty name.
	b.WriteString("CASE WHEN " + currentOID + " OPERATOR(pg_catalog.=) '" + oid + "' THEN NULL ELSE pg_catalog.set_config('role','',true) END")
}

// statement takes the role. SET accepts only a name, so a role with an OID needs a SELECT, which takes the transaction's snapshot.
func (r Role) statement(local bool) string {
	if !r.hasOID() {
		return setStatement(Setting{Name: role, Value: r.Name()}, local)
	}
	var b strings.Builder
	begin(&b)
	r.writeTaking(&b, local)
	return b.String()
}

// MayTake is an SQL condition: the login user may SET ROLE to the role that an expression gives by name or OID.
func MayTake(expression string) string {
	return `pg_catalog.pg_has_role(SESSION_USER, ` + expression +
		`, CASE WHEN pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.<) 160000 THEN 'MEMBER' ELSE 'SET' END)`
}

// StillHolds is an SQL condition: the role still has its name, and the login user may still take it.
func (r Role) StillHolds() string {
	name, oid := r.parts()
	if oid == "" {
		return "true"
	}
	var b strings.Builder
	b.WriteString(MayTake(oid+"::pg_catalog.oid") + " AND pg_catalog.pg_get_userbyid('" + oid + "') OPERATOR(pg_catalog.=) ")
	quoteBytes(&b, name)
	return b.String()
}

// Role is the role among the settings, or "" if they have none.
func (s Settings) Role() Role {
	value, _ := s.Value(role)
	return Role(value)
}

// WithRole is s with that role in place of any other.
func (s Settings) WithRole(r Role) Settings {
	return MakeSettings(append(s.List(), Setting{Name: role, Value: string(r)}))
}

// WithDoubtedRole is s with a role that no client has. Change then takes the client's role again, which makes the server check it.
func (s Settings) WithDoubtedRole() Settings { return s.WithRole(oidMark) }

// WithoutRoleOID is s for a server of another cluster, where the OID of its role may belong to any role.
func (s Settings) WithoutRoleOID() Settings {
	if r := s.Role(); r.hasOID() {
		return s.WithRole(Role(r.Name() + oidMark))
	}
	return s
}

// ForgetRoleOID does the same for a Return that leads back to home.
func (r *Return) ForgetRoleOID(home Settings) {
	for _, local := range []bool{false, true} {
		if i := slices.Index(r.Behind, home.Role().statement(local)); i >= 0 {
			r.Behind[i] = home.WithoutRoleOID().Role().statement(local)
		}
	}
}
