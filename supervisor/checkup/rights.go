package checkup

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"fencepost/internal/config"
	"fencepost/internal/ownsql"
	"fencepost/internal/side"
)

// rights says which logins a shard's catalog rules out, so that they need not be refused one by one. It can be wrong behind a
// proxy that has names of its own, so a real login has the last word.
type rights struct {
	users, databases []string
	// obstacles are by user and database, where "" stands for all. It is nil if the catalog was not read.
	obstacles map[[2]string]string
}

const rightsQuery = `WITH
  u AS (SELECT n, r.oid, rolcanlogin FROM unnest(string_to_array($1, chr(10))) n LEFT JOIN pg_roles r ON rolname = n::name),
  d AS (SELECT n, b.oid, datallowconn FROM unnest(string_to_array($2, chr(10))) n LEFT JOIN pg_database b ON datname = n::name)
SELECT n, '', 'the role does not exist' FROM u WHERE oid IS NULL
UNION ALL SELECT n, '', 'the role has NOLOGIN' FROM u WHERE NOT rolcanlogin
UNION ALL SELECT '', n, 'the database "' || n || '" does not exist' FROM d WHERE oid IS NULL
UNION ALL SELECT '', n, 'the database "' || n || '" allows no connections' FROM d WHERE NOT datallowconn
UNION ALL SELECT u.n, d.n, 'the role lacks the CONNECT privilege' FROM u, d WHERE NOT has_database_privilege(u.oid, d.oid, 'CONNECT')`

func (r *rights) include(db *config.Database) {
	if db.User != "" && !slices.Contains(r.users, db.User) {
		r.users = append(r.users, db.User)
	}
	if isNamed(db) {
		r.databases = append(r.databases, db.DBName)
	}
}

// read queries the catalog, unless another host has answered. If it fails, logins find the obstacles.
func (r *rights) read(ctx context.Context, conn *side.Conn) {
	if r.obstacles != nil {
		return
	}
	found := map[[2]string]string{}
	query := side.Statement{SQL: rightsQuery, Settings: []string{ownsql.LoginRole, ownsql.CatalogOnly},
		Args: [][]byte{[]byte(strings.Join(r.users, "\n")), []byte(strings.Join(r.databases, "\n"))}}
	err := conn.Run(ctx, query, func(row [][]byte) error {
		if len(row) == 3 {
			found[[2]string{string(row[0]), string(row[1])}] = string(row[2])
		}
		return nil
	})
	if err == nil {
		r.obstacles = found
	}
}

// obstacle returns "" if none is known.
func (r *rights) obstacle(user, database string) string {
	return cmp.Or(r.obstacles[[2]string{"", database}], r.obstacles[[2]string{user, ""}], r.obstacles[[2]string{user, database}])
}
