package state

import (
	"slices"
	"strings"
)

// Role is the value of the setting "role" in Settings. A name can pass from one role to another, so the value consists of the role's name,
// roleOIDSeparator and the role's OID. Two roles of the same name therefore make different Settings. A Role without an OID is set by its
// name.
type Role string

// NoRole is the Role of a session that runs as its login user.
const NoRole Role = "none"

const (
	roleSettingName  = "role"
	roleOIDSeparator = "\x01"
)

// currentRoleOIDSQL is an SQL expression for the OID of the current role. It needs no privilege on a system catalog.
const currentRoleOIDSQL = `pg_catalog.to_regrole(pg_catalog.quote_ident(CURRENT_USER))::pg_catalog.oid`

// CurrentRoleSQL is an SQL expression for the session's Role, in hexadecimal. It looks the OID up twice, because the server may learn of a
// rename in the middle of the first lookup. The second lookup is answered from the server's cache.
const CurrentRoleSQL = hexEncodePrefix + `CASE WHEN pg_catalog.current_setting('role') OPERATOR(pg_catalog.=) 'none' THEN 'none'` +
	` ELSE pg_catalog.concat(CURRENT_USER,pg_catalog.chr(1),(ARRAY[` + currentRoleOIDSQL + `,` + currentRoleOIDSQL + `])[2]) END` + hexEncodeSuffix

func (r Role) nameAndOID() (name, oid string) {
	at := strings.LastIndex(string(r), roleOIDSeparator)
	if at < 0 || strings.Trim(string(r[at+1:]), "0123456789") != "" {
		return string(r), ""
	}
	return string(r[:at]), string(r[at+1:])
}

// Name is the name that the role had when it was last seen.
func (r Role) Name() string {
	name, _ := r.nameAndOID()
	return name
}

// HasOID reports whether the role is known by more than its name.
func (r Role) HasOID() bool {
	_, oid := r.nameAndOID()
	return oid != ""
}

// IsOtherRoleWithSameName reports whether two different roles have had the same name.
func (r Role) IsOtherRoleWithSameName(other Role) bool { return r != other && r.Name() == other.Name() }

// writeSetRoleColumns writes the columns of a SELECT that switches the session to the role. If local is true, the switch ends with the
// transaction.
func (r Role) writeSetRoleColumns(b *strings.Builder, local bool) {
	name, oid := r.nameAndOID()
	if oid == "" {
		SetConfig(b, roleSettingName, name, local)
		return
	}
	scope := "false"
	if local {
		scope = "true"
	}
	b.WriteString("pg_catalog.set_config('role',pg_catalog.pg_get_userbyid('" + oid + "')," + scope + "),")
	// The name may pass to another role between the calls of pg_get_userbyid and set_config. Then this column fails, because no role has an
	// empty name.
	b.WriteString("CASE WHEN " + currentRoleOIDSQL + " OPERATOR(pg_catalog.=) '" + oid + "' THEN NULL ELSE pg_catalog.set_config('role','',true) END")
}

// setRoleSQL returns the statement that switches the session to the role. SET accepts only a name, so a role with an OID needs a SELECT,
// which takes the transaction's snapshot.
func (r Role) setRoleSQL(local bool) string {
	if !r.HasOID() {
		return setStatement(Setting{Name: roleSettingName, Value: r.Name()}, local)
	}
	var b strings.Builder
	begin(&b)
	r.writeSetRoleColumns(&b, local)
	return b.String()
}

// CanSetRoleSQL is an SQL condition: the login user may SET ROLE to the role that an expression gives by name or OID.
func CanSetRoleSQL(expression string) string {
	return `pg_catalog.pg_has_role(SESSION_USER, ` + expression +
		`, CASE WHEN pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.<) 160000 THEN 'MEMBER' ELSE 'SET' END)`
}

// IsStillValidSQL returns the SQL condition that the role still has its name, and that the login user may still SET ROLE to it. For a Role
// without an OID it returns "true".
func (r Role) IsStillValidSQL() string {
	name, oid := r.nameAndOID()
	if oid == "" {
		return "true"
	}
	var b strings.Builder
	b.WriteString(CanSetRoleSQL(oid+"::pg_catalog.oid") + " AND pg_catalog.pg_get_userbyid('" + oid + "') OPERATOR(pg_catalog.=) ")
	quoteBytes(&b, name)
	return b.String()
}

// Role is the role among the settings, or "" if they have none.
func (s Settings) Role() Role {
	value, _ := s.Value(roleSettingName)
	return Role(value)
}

// WithRole returns s with its role set to r.
func (s Settings) WithRole(r Role) Settings {
	return MakeSettings(append(s.List(), Setting{Name: roleSettingName, Value: string(r)}))
}

// WithRoleForcingRecheck returns s with a role that no client has. The next Change from these settings then sets the client's role again,
// which makes the server check that role.
func (s Settings) WithRoleForcingRecheck() Settings { return s.WithRole(roleOIDSeparator) }

// WithoutRoleOID returns s without the OID of its role. Use it for a server of another cluster, where that OID may belong to any role.
func (s Settings) WithoutRoleOID() Settings {
	if r := s.Role(); r.HasOID() {
		return s.WithRole(Role(r.Name() + roleOIDSeparator))
	}
	return s
}

// ForgetRoleOID makes the FollowUpStatements set the role by its name instead of its OID, for a server of another cluster (see
// Settings.WithoutRoleOID). The argument must be the startup settings for which r was made.
func (r *ResetRewrite) ForgetRoleOID(startup Settings) {
	for _, local := range []bool{false, true} {
		if i := slices.Index(r.FollowUpStatements, startup.Role().setRoleSQL(local)); i >= 0 {
			r.FollowUpStatements[i] = startup.WithoutRoleOID().Role().setRoleSQL(local)
		}
	}
}
