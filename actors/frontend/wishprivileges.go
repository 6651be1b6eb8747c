package frontend

import (
	"strings"

	"fencepost/actors/backend"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A privilege can be revoked at any time. So if a startup packet has a role, or a setting that not every user may change, a server checks
// it at each login. This file finds out whether a packet has one.

// wishKind says whether a startup packet takes a privilege. The zero value is not known.
type wishKind uint8

const (
	ordinaryWishes wishKind = iota + 1
	privilegedWishes
)

func isRoleWish(w wire.Param) bool { return strings.EqualFold(w.Name, "role") }

// classifyWishes sets st.kind if it can. Otherwise it returns a query that has a row if the wishes take a privilege.
func (st *startup) classifyWishes() (sql string) {
	if st.kind != 0 {
		return ""
	}
	var names []string
	for _, w := range st.wishes {
		if isRoleWish(w) {
			st.kind = privilegedWishes
			return ""
		}
		if !backend.BaseNames.Tracks(w.Name) {
			names = append(names, strings.ToLower(w.Name))
		}
	}
	if len(names) == 0 {
		st.kind = ordinaryWishes
		return ""
	}
	sql = ownsql.Prologue + state.PrivilegedQuery(names)
	st.kind = st.sessions.wishKinds.entries[wished{st.route.Pool, st.pool.Began, sql}]
	if st.kind != 0 {
		return ""
	}
	return sql
}

// askAboutPrivileges sends that query, and goes on with wish.
func (f *Frontend) askAboutPrivileges(sql string) {
	f.ask(ownSQL(beforeRequest, sql, func(f *Frontend, answers []byte) {
		st, e := f.startup, firstError(answers)
		st.kind = privilegedWishes
		if e == nil && len(wire.Rows(answers)) == 0 {
			st.kind = ordinaryWishes
		}
		if e == nil || e.Code == pgerr.InsufficientPrivilege { // Any other error may pass.
			st.sessions.wishKinds.put(wished{st.route.Pool, st.pool.Began, sql}, st.kind, len(sql))
		}
		f.wish()
	}))
}
