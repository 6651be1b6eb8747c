package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// warnOfAuthQueries adds a warning for each auth_query in use whose result the owner of a database can change.
func (r *reader) warnOfAuthQueries(c *Config) {
	f := &c.Fencepost
	usesGeneralQuery := f.AuthUser != "" && f.AuthDBName != "" // The console uses the auth_query of [fencepost].
	generalRunsAnywhere := false
	for _, name := range sortedKeys(c.Databases) {
		db := c.Databases[name]
		runsAnywhere := name == "*" && cmp.Or(db.DBName, db.AuthDBName, f.AuthDBName) == ""
		switch {
		case cmp.Or(db.AuthUser, f.AuthUser) == "":
		case db.AuthQuery != "":
			r.warnOfAuthQuery(db.AuthQuery, runsAnywhere, "databases", name, "auth_query")
		default:
			usesGeneralQuery = true
			generalRunsAnywhere = generalRunsAnywhere || runsAnywhere
		}
	}
	if usesGeneralQuery {
		r.warnOfAuthQuery(f.AuthQuery, generalRunsAnywhere, "fencepost", "auth_query")
	}
}

// warnOfAuthQuery checks one query. The owner of a database can set its search_path, controls its schema public, and can create any
// schema that is missing. runsAnywhere says that the query runs in whichever database a client names.
func (r *reader) warnOfAuthQuery(query string, runsAnywhere bool, path ...string) {
	var unqualified, public, elsewhere []string
	for _, ref := range sqltext.ReferencedObjects(query) {
		switch ref.Schema {
		case "pg_catalog":
		case "":
			unqualified = append(unqualified, fmt.Sprintf("%q", ref.Name))
		case "public":
			public = append(public, fmt.Sprintf("%q", ref.Name))
		default:
			elsewhere = append(elsewhere, fmt.Sprintf("%q", ref.Schema))
		}
	}
	warn := func(cause string, names []string, remedy string) {
		if len(names) > 0 {
			const danger = ", so the owner of a database can change its result and log in as any user. "
			r.warn(fmt.Sprintf(cause, strings.Join(names, ", "))+danger+remedy+" (docs/logins.md)", nil, path...)
		}
	}
	const example = "SELECT * FROM fencepost_auth.user_lookup($1)"
	warn("uses %s without a schema", unqualified,
		"Name a schema that a superuser owns, as in "+example+". Write built-in objects like pg_catalog.pg_authid and OPERATOR(pg_catalog.=)")
	warn("uses %s in the schema public", public, "Use a schema that a superuser owns, as in "+example)
	if runsAnywhere {
		warn("also runs in databases that lack the schema %s", slices.Compact(elsewhere), "Set auth_dbname to a database that a superuser owns")
	}
}
