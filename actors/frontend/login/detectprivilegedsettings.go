package login

import (
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A privilege can be revoked at any time. So if a startup packet sets a role, or a setting that not every user may change, a server checks
// the packet's settings at each login. This file finds out whether a packet has such a setting.

func isRoleSetting(w wire.Param) bool { return strings.EqualFold(w.Name, "role") }

// SettingsPrivilegeQuery returns a query that has a row if any startup setting needs a privilege. If the answer is known without a query, it
// sets st.settingsPrivilege and returns "".
func (st *Login) SettingsPrivilegeQuery() (sql string) {
	if st.settingsPrivilege != 0 {
		return ""
	}
	var names []string
	for _, w := range st.startupSettings {
		if isRoleSetting(w) {
			st.settingsPrivilege = client.PrivilegedSettings
			return ""
		}
		if !serversession.DefaultTrackedParams.Tracks(w.Name) {
			names = append(names, strings.ToLower(w.Name))
		}
	}
	if len(names) == 0 {
		st.settingsPrivilege = client.UnprivilegedSettings
		return ""
	}
	sql = ownsql.Prologue + state.PrivilegedSettingsQuery(names)
	st.settingsPrivilege, _ = st.cache.privileges.Get(settingsCacheKey{st.Route.Pool, st.PoolParams.Began, sql})
	if st.settingsPrivilege != 0 {
		return ""
	}
	return sql
}

// RecordSettingsPrivilege records the result of a query from SettingsPrivilegeQuery, given the number of its rows and its error, which may be
// nil. After an error, the settings count as privileged. The result is cached unless the error may be temporary.
func (st *Login) RecordSettingsPrivilege(sql string, rows int, e *pgerr.Error) {
	st.settingsPrivilege = client.PrivilegedSettings
	if e == nil && rows == 0 {
		st.settingsPrivilege = client.UnprivilegedSettings
	}
	if e == nil || e.Code == pgerr.InsufficientPrivilege { // Any other error may be temporary.
		st.cache.privileges.Put(settingsCacheKey{st.Route.Pool, st.PoolParams.Began, sql}, st.settingsPrivilege, len(sql))
	}
}
