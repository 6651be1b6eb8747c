package connectcheck

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"fencepost/internal/config"
	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
)

// loginPrivileges says which logins a shard's catalog rules out, so that they need not be tried and refused one by one. The catalog can
// mislead if a proxy in front of the server has its own user or database names, so the result of a real login takes precedence.
type loginPrivileges struct {
	users, databases []string
	// refusalReasons is keyed by user and database, where "" stands for all. It is nil if the catalog was not read.
	refusalReasons map[[2]string]string
}

const loginPrivilegesQuery = `WITH
  u AS (SELECT n, r.oid, rolcanlogin FROM unnest(string_to_array($1, chr(10))) n LEFT JOIN pg_roles r ON rolname = n::name),
  d AS (SELECT n, b.oid, datallowconn FROM unnest(string_to_array($2, chr(10))) n LEFT JOIN pg_database b ON datname = n::name)
SELECT n, '', 'the role does not exist' FROM u WHERE oid IS NULL
UNION ALL SELECT n, '', 'the role has NOLOGIN' FROM u WHERE NOT rolcanlogin
UNION ALL SELECT '', n, 'the database "' || n || '" does not exist' FROM d WHERE oid IS NULL
UNION ALL SELECT '', n, 'the database "' || n || '" allows no connections' FROM d WHERE NOT datallowconn
UNION ALL SELECT u.n, d.n, 'the role lacks the CONNECT privilege' FROM u, d WHERE NOT has_database_privilege(u.oid, d.oid, 'CONNECT')`

func (r *loginPrivileges) addDatabase(db *config.Database) {
	if db.User != "" && !slices.Contains(r.users, db.User) {
		r.users = append(r.users, db.User)
	}
	if hasFixedDBName(db) {
		r.databases = append(r.databases, db.DBName)
	}
}

// loadFromCatalog fills refusalReasons, unless another host of the shard has already answered. If the query fails, the logins themselves
// find the refusals.
func (r *loginPrivileges) loadFromCatalog(ctx context.Context, conn *sideconn.Conn) {
	if r.refusalReasons != nil {
		return
	}
	found := map[[2]string]string{}
	query := sideconn.Statement{SQL: loginPrivilegesQuery, Settings: []string{ownsql.SetLoginRole, ownsql.SetSafeSearchPath},
		Args: [][]byte{[]byte(strings.Join(r.users, "\n")), []byte(strings.Join(r.databases, "\n"))}}
	err := conn.RunInTransaction(ctx, query, func(row [][]byte) error {
		if len(row) == 3 {
			found[[2]string{string(row[0]), string(row[1])}] = string(row[2])
		}
		return nil
	})
	if err == nil {
		r.refusalReasons = found
	}
}

// expectedRefusal returns the catalog's reason why the server would refuse user in database, or "" if no reason is known.
func (r *loginPrivileges) expectedRefusal(user, database string) string {
	return cmp.Or(r.refusalReasons[[2]string{"", database}], r.refusalReasons[[2]string{user, ""}], r.refusalReasons[[2]string{user, database}])
}
