package serversession

import (
	"strings"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// A server keeps a cached plan when a planner setting changes, and when a new table hides the one in the plan. This file decides when a
// client must not get the plans that a session has (docs/dev/decisions/0146-when-shared-plans-are-discarded.md).

// A new client causes at most one discard for each newClientInterval, after a burst of newClientBurst. Clients that log in for each request
// would otherwise have every statement planned again all the time.
const (
	newClientInterval = time.Second
	newClientBurst    = 20
)

// SchemaVersion changes when DDL is reported, and when a read of the catalog finds a change.
type SchemaVersion struct {
	Catalog       catalog.InstanceID
	Invalidations uint64
}

// cachedPlans describes the plans of a session's functions and prepared statements.
type cachedPlans struct {
	// schema is the version at the start of the last lease.
	schema    SchemaVersion
	functions functionPlans
	// newClientsPaidUntil grows by newClientInterval with each discard for a new client.
	newClientsPaidUntil monotime.Time
}

// functionPlans describes the plans inside functions. The zero value means that there are none.
type functionPlans struct {
	since    monotime.Time
	settings state.Settings
	// areInherited is set if an earlier client may have made some of them.
	areInherited bool
}

// NoteSchemaVersion records the version at the start of a lease. It reports whether a table may have been created since the last one.
func (s *State) NoteSchemaVersion(present SchemaVersion) (hasChanged bool) {
	hasChanged = s.plans.schema != present
	s.plans.schema = present
	return hasChanged
}

// NoteFunctionPlans notes that a function may cache plans under the given settings.
func (s *State) NoteFunctionPlans(settings state.Settings, now monotime.Time) {
	if !s.HasFunctionPlans() {
		s.plans.functions = functionPlans{since: now, settings: settings}
	}
}

// ForgetFunctionPlans must be called when DISCARD PLANS is going to precede the next statement.
func (s *State) ForgetFunctionPlans() { s.plans.functions = functionPlans{} }

// HasFunctionPlans reports whether a function may have cached a plan.
func (s *State) HasFunctionPlans() bool { return s.plans.functions.since != 0 }

// HasInheritedFunctionPlans reports whether a function may have cached a plan for another client than the LastClient.
func (s *State) HasInheritedFunctionPlans() bool { return s.plans.functions.areInherited }

// FunctionPlansMatch reports whether the plans inside functions were made under the same planner settings as the given ones.
func (s *State) FunctionPlansMatch(settings state.Settings) bool {
	made := s.plans.functions.settings
	return made == settings || plannerSettingsKey(made) == plannerSettingsKey(settings)
}

// HasPlannerSettings reports whether any of the settings affects plans.
func HasPlannerSettings(settings state.Settings) bool { return plannerSettingsKey(settings) != "" }

func plannerSettingsKey(settings state.Settings) string {
	var key strings.Builder
	settings.WritePlannerSettings(&key)
	return key.String()
}

// TakeDiscardForNewClient reports whether the plans inside functions are to be discarded because they are older than a client. DDL that
// bypasses Fencepost may have created a table between the two, and nothing would show that before the client's first statement.
func (s *State) TakeDiscardForNewClient(connected, now monotime.Time) bool {
	p := &s.plans
	if p.functions.since >= connected || p.newClientsPaidUntil.Sub(now) >= newClientBurst*newClientInterval {
		return false
	}
	p.newClientsPaidUntil = max(p.newClientsPaidUntil, now).Add(newClientInterval)
	return true
}
