package catalog

import (
	"strings"

	"fencepost/internal/ownsql"
)

// loginSettings has a word for each thing that decides what a login finds: the OID of the role that it concerns, or 0, a colon and a hash.
// It does not read pg_proc, on which SELECT may be revoked. The quotes are left out because they depend on quote_all_identifiers.
const loginSettings = `(SELECT coalesce(string_agg(concat(who, ':', hash), ' ' ORDER BY who, hash), '') FROM (` +
	`SELECT setrole, hashtextextended(concat(setdatabase, setconfig), 0) FROM pg_db_role_setting` +
	` WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))` +
	` UNION ALL SELECT 0::oid, hashtextextended(replace(pg_get_functiondef(evtfoid), '"', ''), oid::int8) FROM ` + loginTriggers + `) AS s(who, hash))`

const loginTriggers = events + ` AND evtevent = 'login'`

// LoginQuery returns one row, for ReadLogin. It is one transaction, and needs no privilege.
var LoginQuery = ownsql.Prologue + ownsql.CatalogOnly + ` /* fencepost: login */;` +
	`SELECT ` + loginSettings + `, to_regrole(quote_ident(session_user))::oid, EXISTS (SELECT FROM ` + loginTriggers + `),` +
	` current_setting('synchronous_standby_names') <> '', current_setting('default_transaction_isolation')`

// LoginColumns is the number of columns of LoginQuery.
const LoginColumns = 5

// Login is what decides the beginning of one role's sessions in one database. The zero value is not known.
type Login struct {
	role, settings string
	// Triggers: the database has login triggers.
	Triggers bool
	// StandbysNamed says that the server had synchronous_standby_names set. It has no bearing on how a session begins.
	StandbysNamed bool
}

// ReadLogin reads the row of LoginQuery.
func ReadLogin(row [][]byte) Login {
	if len(row) != LoginColumns {
		return Login{}
	}
	role := string(row[1])
	return Login{role, concerning(role, string(row[0])), string(row[2]) == "t", string(row[3]) == "t"}
}

// BeginsLike reports whether sessions begin in the same way under both.
func (l Login) BeginsLike(other Login) bool {
	return l.role == other.role && l.settings == other.settings && l.Triggers == other.Triggers
}

// DefaultsToSerializable reports whether the row of LoginQuery is that of a session whose transactions are SERIALIZABLE by default.
func DefaultsToSerializable(row [][]byte) bool {
	return len(row) == LoginColumns && string(row[4]) == "serializable"
}

// Known reports whether a server has said it.
func (l Login) Known() bool { return l.role != "" }

// Differs reports whether the role begins in another way under these Catalog.LoginSettings.
func (l Login) Differs(settings string) bool {
	return l.Known() && concerning(l.role, settings) != l.settings
}

func concerning(role, settings string) string {
	var own strings.Builder
	for word := range strings.FieldsSeq(settings) {
		if who, _, _ := strings.Cut(word, ":"); who == role || who == "0" {
			own.WriteString(word + " ")
		}
	}
	return own.String()
}
