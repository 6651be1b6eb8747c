package serversession

import (
	"maps"
	"slices"
	"strings"
	"unique"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// ALTER ROLE … SET or a new login trigger changes the defaults that later logins get. A connection that logged in before the change is then
// replaced, so that a new client sees what it would see on a connection of its own. This file keeps the facts of a login that are needed to
// detect such a change.

// LoginInfo is the information that was collected from the server at login.
type LoginInfo struct {
	ResetConstraints
	// Params are the values from the server's ParameterStatus messages.
	Params map[string]string
	// SetByTriggers are the settings that login triggers have made.
	SetByTriggers state.Settings
	Identity      catalog.LoginUserAndRole
	// StartedAt is a time before the server checked the login.
	StartedAt monotime.Time
}

// ResetConstraints are the facts of a login that decide how its session may be reset.
type ResetConstraints struct {
	// HasConnectQuery says that connect_query has run. Its objects and locks must stay in the session.
	HasConnectQuery bool
	// CannotBeReset says that a reset would remove state that login triggers or connect_query have created, and that cannot be restored.
	CannotBeReset bool
	// IsReadOnly says that the server was a standby, or read-only by its settings.
	IsReadOnly bool
	// HasRoleResetBug says that DISCARD ALL and RESET SESSION AUTHORIZATION end a SET ROLE on this server, but leave its value stored.
	// The end of a later SET LOCAL ROLE, which every fence has, then brings that role back. RESET ROLE removes the value.
	HasRoleResetBug bool
}

// LoginDefaults is the initial state of a session whose startup packet sets no parameters. It includes the settings made by login
// triggers, which Fencepost applies again after each reset (docs/dev/decisions/0055-surroundings.md).
type LoginDefaults struct {
	ReportedParams
	SetByTriggers      state.Settings // all settings that login triggers have made
	UnreportedSettings state.Settings // the part of SetByTriggers that is not in Tracked
	Identity           InternedLoginIdentity
}

// IsSetByTrigger reports whether login triggers have set a parameter. The triggers run after the startup packet is applied, so their values
// override the packet's.
func (d LoginDefaults) IsSetByTrigger(name string) bool {
	_, ok := d.SetByTriggers.Value(strings.ToLower(name))
	return ok
}

// MergeWithDefaults returns the ParameterStatus values in defaults, except that a parameter keeps its value from old if keeps returns true
// for its name.
func (n TrackedParamNames) MergeWithDefaults(old ReportedParams, defaults LoginDefaults, keeps func(name string) bool) ReportedParams {
	renew := func(names TrackedParamNames, was, is ParamValues) ParamValues {
		values := is.Values()
		for i, value := range was.Values() {
			if keeps(names[i]) {
				values[i] = value
			}
		}
		return MakeParamValues(values)
	}
	return ReportedParams{renew(n, old.Tracked, defaults.Tracked), renew(untrackedParamNames, old.Untracked, defaults.Untracked)}
}

// InternedLoginIdentity is a catalog.LoginUserAndRole in one word, so that an idle client can keep it and each lease can compare it.
type InternedLoginIdentity struct {
	handle unique.Handle[catalog.LoginUserAndRole]
}

// Value returns the user and role that i refers to. It is zero if i is zero.
func (i InternedLoginIdentity) Value() catalog.LoginUserAndRole {
	if i == (InternedLoginIdentity{}) {
		return catalog.LoginUserAndRole{}
	}
	return i.handle.Value()
}

// Init records the state of the session right after its login. names are the parameters that Fencepost sets for each client.
func (s *State) Init(names TrackedParamNames, login LoginInfo) {
	s.names = names
	s.resetConstraints = login.ResetConstraints
	s.defaultsVerifiedAt = login.StartedAt
	s.roleCheckedAt = login.StartedAt

	values := UnknownValues(len(names))
	reports := NoUntrackedParams
	for _, name := range slices.Sorted(maps.Keys(login.Params)) {
		value := login.Params[name]
		if i := names.Index(name); i >= 0 {
			values[i] = value
		} else {
			reports = reports.WithUntrackedReport(names, name, value)
		}
	}
	s.reported = ReportedParams{Tracked: MakeParamValues(values), Untracked: reports}

	isAmongParams := names.IsReportedFunc(s.reported.Tracked)
	s.settings = state.Settings{}.Beside(login.SetByTriggers, isAmongParams)
	s.defaults = LoginDefaults{
		ReportedParams:     s.reported,
		SetByTriggers:      login.SetByTriggers,
		UnreportedSettings: s.settings,
		Identity:           InternedLoginIdentity{unique.Make(login.Identity)},
	}

	s.paramsAfterReset = s.reported.Tracked
	for i, name := range names {
		if s.defaults.IsSetByTrigger(name) {
			// A reset does not restore a value that a login trigger has set. mismatchValue equals no real value, so the parameter is set
			// again.
			s.paramsAfterReset = s.paramsAfterReset.WithValue(i, mismatchValue)
		}
	}
}

// LoginDefaults returns the state that the session had right after its login.
func (s *State) LoginDefaults() LoginDefaults { return s.defaults }

// LoginIdentity returns the user and the default role with which the session began.
func (s *State) LoginIdentity() InternedLoginIdentity { return s.defaults.Identity }

// HasRoleResetBug reports whether DISCARD ALL and RESET SESSION AUTHORIZATION leave the value of a SET ROLE stored on this server, so that
// the role can come back. ResetConstraints has the details.
func (s *State) HasRoleResetBug() bool { return s.resetConstraints.HasRoleResetBug }

// DefaultsVerifiedAt returns the last time at which a new login was known to get the same defaults as this session.
func (s *State) DefaultsVerifiedAt() monotime.Time { return s.defaultsVerifiedAt }

// NoteDefaultsVerified sets DefaultsVerifiedAt. It is given the time at which the query that has confirmed the login's defaults was sent.
func (s *State) NoteDefaultsVerified(sent monotime.Time) { s.defaultsVerifiedAt = sent }

// RoleCheckedAt returns a time no later than the server's last check that the login user may assume the session's role.
func (s *State) RoleCheckedAt() monotime.Time { return s.roleCheckedAt }

// RequireSetRoleAgain causes the session's role to be set again before the session serves a client, so that the server checks the permission
// again.
func (s *State) RequireSetRoleAgain(now monotime.Time) {
	s.settings = s.settings.WithRoleForcingRecheck()
	s.roleCheckedAt = now
}

// DefaultsHaveChanged reports whether the catalog c shows that a new login would get other defaults than this session did. c must have been
// read after the login. If it is nil, the result is false. The parameter origin is the state that determined this session's defaults.
func (s *State) DefaultsHaveChanged(origin *catalog.LoginState, c *catalog.Catalog) bool {
	if c == nil || s.verifiedLoginSettings != nil && c.LoginSettingsDigest == *s.verifiedLoginSettings {
		return false
	}
	if origin.HasStaleDefaults(c.LoginSettingsDigest) {
		return true
	}
	s.verifiedLoginSettings = new(c.LoginSettingsDigest)
	return false
}
