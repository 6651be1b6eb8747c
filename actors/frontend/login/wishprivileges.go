package login

import (
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A privilege can be revoked at any time. So if a startup packet has a role, or a setting that not every user may change, a server checks
// it at each login. This file finds out whether a packet has one.

func isRoleWish(w wire.Param) bool { return strings.EqualFold(w.Name, "role") }

// ClassifyWishes sets st.kind if it can. Otherwise it returns a query that has a row if the wishes take a privilege.
func (st *Login) ClassifyWishes() (sql string) {
	if st.kind != 0 {
		return ""
	}
	var names []string
	for _, w := range st.wishes {
		if isRoleWish(w) {
			st.kind = client.PrivilegedWishes
			return ""
		}
		if !backend.BaseNames.Tracks(w.Name) {
			names = append(names, strings.ToLower(w.Name))
		}
	}
	if len(names) == 0 {
		st.kind = client.OrdinaryWishes
		return ""
	}
	sql = ownsql.Prologue + state.PrivilegedQuery(names)
	st.kind, _ = st.memory.wishKinds.Get(wished{st.Route.Pool, st.Pool.Began, sql})
	if st.kind != 0 {
		return ""
	}
	return sql
}

// Classified takes the rows or the error of that query.
func (st *Login) Classified(sql string, rows int, e *pgerr.Error) {
	st.kind = client.PrivilegedWishes
	if e == nil && rows == 0 {
		st.kind = client.OrdinaryWishes
	}
	if e == nil || e.Code == pgerr.InsufficientPrivilege { // Any other error may pass.
		st.memory.wishKinds.Put(wished{st.Route.Pool, st.Pool.Began, sql}, st.kind, len(sql))
	}
}
