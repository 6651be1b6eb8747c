package sessions

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// Before 12.21, DISCARD ALL ends a SET ROLE but leaves its value stored. The end of a later SET LOCAL ROLE, as in a fence, brings it back.
func TestDiscardedRoleDoesNotReturn(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12") {
		node, db := NewDatabase(t, version)
		l := &Lab{T: t, Node: node, DB: db}
		role := "discarded_" + db
		l.SQL(fmt.Sprintf("CREATE ROLE %s ROLE %s", role, AnyUser))
		l.Pooler = StartPooler(t, Settings{Host: node.Addr(), DBName: db, Lines: []string{"default_pool_size = 1"}})
		l.KnowsCatalog(MustLogin(t, l.Transaction()))
		for ending, mode := range map[string]string{
			"SELECT": "session", "DISCARD ALL": "transaction",
			"RESET SESSION AUTHORIZATION": "transaction", "SET SESSION AUTHORIZATION DEFAULT": "transaction",
		} {
			first := MustLogin(t, l.Mode(mode))
			first.Does(t, "SET ROLE "+role)
			first.Does(t, ending)
			first.Terminate()

			next := MustLogin(t, l.Mode(mode))
			next.Does(t, "SET LOCAL ROLE NONE; SELECT")
			user, err := next.Query("SELECT current_user")
			Must(t, err)
			Same(t, "the next client's user after "+ending, user, AnyUser)
		}
	}
}
