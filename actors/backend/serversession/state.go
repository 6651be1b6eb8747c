// Package serversession tracks the state that a server's session keeps from one client to the next. It is pure.
//
// In transaction and statement mode, many clients use one session in turn. The invariant is that all state which Fencepost knows or
// suspects there stays recorded in one of the following, until a query has removed it.
//
//	recorded in              example                          who removes it, and when
//	TrackedParams,           TimeZone, work_mem, a role       frontend/settingsync sets the next client's values before its request
//	UnreportedSettings
//	LastClientLeftovers,     currval(), a folded plan         frontend/settingsync, before a request of another client (leftovers.go)
//	EarlierClientLeftovers
//	NeedsReset,              the client left in mid-request   package cleanup, before the connection is idle again (resetqueries.go)
//	MayBeListening
//
// The other reported parameters (UntrackedParams) need no removal of their own. A change in them only shows that some state in the table
// has changed. A client that is known to have a temporary table, an advisory lock or a cursor keeps its connection, and NeedsReset is set
// when the client leaves. Such state counts as Leftovers only where it is merely suspected.
//
// So the next client finds no setting, role or lock of an earlier client. The exceptions are these:
//
//   - All clients share the LoginDefaults, the objects of connect_query, and the statements that package prepared has named.
//   - No reset undoes the size in TempBuffers.
//   - No reset removes the names in CustomSettings.
//   - SequenceValues stay until a request may read them.
//   - docs/limits.md lists the state that Fencepost cannot see at all.
package serversession

import (
	"strings"

	"fencepost/internal/monotime"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// State is the state of one server session. Init must be called first. A State may be copied to move its connection to another loop.
type State struct {
	names TrackedParamNames
	// reported has the parameters as the server has reported them last.
	reported ReportedParams
	// paramsAfterReset is explained at ParamsAfterReset.
	paramsAfterReset ParamValues
	// settings are the session's settings that the server does not report.
	settings state.Settings
	// customSettings are the custom settings that clients may have created, and existingSettings those of them that are known to exist.
	customSettings, existingSettings state.SettingNames

	// These describe the login (detectstaledefaults.go).
	resetConstraints ResetConstraints
	defaults         LoginDefaults
	// defaultsVerifiedAt is when a new login was last known to get the same defaults.
	defaultsVerifiedAt monotime.Time
	// roleCheckedAt is explained at RoleCheckedAt.
	roleCheckedAt monotime.Time
	// verifiedLoginSettings is the catalog's LoginSettingsDigest that was last found to agree with defaults. It is nil before the first
	// such check.
	verifiedLoginSettings *string

	// lastClient has left lastClientLeftovers, and the clients before it have left earlierClientLeftovers.
	lastClient                                  uint64
	lastClientLeftovers, earlierClientLeftovers Leftovers
	hadSeveralClients                           bool
	// listens is set if the session may listen to channels. The next cleanup stops the listening.
	listens bool
	// needsReset is set if the session has more state than this struct describes. The next cleanup resets the session.
	needsReset bool

	tempBuffers TempBuffers
	inspections inspectionStats
	// planFormats are the settings on which the cached plans may depend. It is zero if they depend on none.
	planFormats FormatSettings
	plans       cachedPlans

	// lastKey is the last result of ParseSettingsKey.
	lastKey cachedParseSettingsKey
	// paramCache has the effects of recent ParameterStatus messages, so that a repeated message allocates nothing.
	paramCache paramChangeCache
}

// ReportedParams returns the parameters as the server has reported them last.
func (s *State) ReportedParams() ReportedParams { return s.reported }

// TrackedParams are the reported parameters that Fencepost sets for each client, such as TimeZone and application_name.
func (s *State) TrackedParams() ParamValues { return s.reported.Tracked }

// UntrackedParams are the parameters that the server reports and a session can change, but that Fencepost does not set for each client,
// such as is_superuser. An unexpected change in them shows that a function has changed the session.
func (s *State) UntrackedParams() ParamValues { return s.reported.Untracked }

// ParamsAfterReset returns the value that TrackedParams will have after a RESET ALL. A parameter that a login trigger has set has a
// placeholder instead (mismatchValue). That differs from every real value, so the parameter is set again.
func (s *State) ParamsAfterReset() ParamValues { return s.paramsAfterReset }

// UnreportedSettings are the session's settings that the server does not report.
func (s *State) UnreportedSettings() state.Settings { return s.settings }

// NoteSettings records the session's new UnreportedSettings. removed is the kinds of state left by a client that were cleared while the
// settings were applied.
func (s *State) NoteSettings(settings state.Settings, removed Leftovers) {
	if settings != s.settings {
		for x := range settings.All {
			if strings.Contains(x.Name, ".") {
				s.NoteExistingSetting(x.Name)
			}
		}
	}
	s.settings = settings
	s.NoteEarlierLeftoversRemoved(removed)
}

// CustomSettings returns the custom settings that clients have created in the session, as far as Fencepost has seen.
func (s *State) CustomSettings() state.SettingNames { return s.customSettings }

// NoteCustomSetting adds a name to CustomSettings.
func (s *State) NoteCustomSetting(name string) { s.customSettings.Add(name) }

// HasExistingSetting reports whether NoteExistingSetting has recorded the name.
func (s *State) HasExistingSetting(name string) bool { return s.existingSettings.Has(name) }

// NoteExistingSetting is like NoteCustomSetting, for a setting that is known to exist.
func (s *State) NoteExistingSetting(name string) {
	s.customSettings.Add(name)
	s.existingSettings.Add(name)
}

// NoteParameterStatus applies the well-formed body of a ParameterStatus message, and reports whether TrackedParams has changed.
func (s *State) NoteParameterStatus(body []byte) (changed bool) {
	before := s.reported.Tracked
	s.reported = s.PreviewParameterStatus(s.reported, body)
	return s.reported.Tracked != before
}

// PreviewParameterStatus returns the given parameters, updated by the body of a ParameterStatus message. It does not change the session's
// own parameters.
func (s *State) PreviewParameterStatus(before ReportedParams, body []byte) ReportedParams {
	return s.paramCache.apply(s.names, before, body)
}

// cachedParseSettingsKey is a result of ParseSettingsKey with its arguments.
type cachedParseSettingsKey struct {
	params   ParamValues
	settings state.Settings
	key      string
}

// ParseSettingsKey joins into one string the values of sqltext.ParseTimeSettings, such as DateStyle, which change what SQL means, and of
// the settings that affect plans. search_path is not among them. Each Bind of a named statement needs the key, so the last result is
// cached.
func (s *State) ParseSettingsKey(params ParamValues, settings state.Settings) string {
	if s.lastKey.params == params && s.lastKey.settings == settings {
		return s.lastKey.key
	}
	var key strings.Builder
	values := params.Values()
	for _, name := range sqltext.ParseTimeSettings {
		value, isSet := settings.Value(name)
		if i := s.names.Index(name); !isSet && i >= 0 && values[i] != UnknownValue {
			value = values[i]
		}
		key.WriteString(value)
		key.WriteByte(0)
	}
	settings.WritePlannerSettings(&key)
	key.WriteByte(0)
	s.lastKey = cachedParseSettingsKey{params, settings, key.String()}
	return s.lastKey.key
}

// TempBuffers tracks the size of a session's buffers for temporary tables. The first use of the buffers fixes their size, and no reset
// undoes that.
type TempBuffers struct {
	SizeMayBeFixed bool
	// Size is in kilobytes. It is 0 for the server's default, as in state.Settings.TempBuffersKB, and negative if it is not known.
	Size int64
	// FixedByClient is the client that may have fixed the size, or 0 if several clients may have.
	FixedByClient uint64
}

// TempBuffers returns the session's TempBuffers, for the holder to read and change.
func (s *State) TempBuffers() *TempBuffers { return &s.tempBuffers }
