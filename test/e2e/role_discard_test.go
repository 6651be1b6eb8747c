package e2e

import (
	"fmt"
	"testing"
)

// Before 12.21, DISCARD ALL ends a SET ROLE but leaves its value stored. The end of a later SET LOCAL ROLE, as in a fence, brings it back.
func TestDiscardedRoleDoesNotReturn(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "12") {
		node, db := newDatabase(t, version)
		l := &lab{t: t, node: node, db: db}
		role := "discarded_" + db
		l.sql(fmt.Sprintf("CREATE ROLE %s ROLE %s", role, anyUser))
		l.pooler = startPooler(t, settings{host: node.Addr(), dbname: db, lines: []string{"default_pool_size = 1"}})
		l.knowsCatalog(mustLogin(t, l.transaction()))
		for ending, mode := range map[string]string{
			"SELECT": "session", "DISCARD ALL": "transaction",
			"RESET SESSION AUTHORIZATION": "transaction", "SET SESSION AUTHORIZATION DEFAULT": "transaction",
		} {
			first := mustLogin(t, l.mode(mode))
			first.does(t, "SET ROLE "+role)
			first.does(t, ending)
			first.close()

			next := mustLogin(t, l.mode(mode))
			next.does(t, "SET LOCAL ROLE NONE; SELECT")
			user, err := next.query("SELECT current_user")
			must(t, err)
			same(t, "the next client's user after "+ending, user, anyUser)
		}
	}
}
