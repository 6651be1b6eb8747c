package client

import (
	"slices"
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/lane"
	"fencepost/internal/state"
)

// ApplicationNameParam is the name of PostgreSQL's parameter application_name.
const ApplicationNameParam = "application_name"

// NoSettings is the empty set of settings.
var NoSettings state.Settings

// AcceptedStartupSettings is the result of applying the settings of a startup packet on a server. It is immutable.
type AcceptedStartupSettings struct {
	Params            serversession.ParamValues // the session's tracked parameters, without the client's application_name
	Settings          state.Settings            // the settings that are not in Params
	ResetValues       state.Settings            // the values that RESET must restore, where the pool's connections have other defaults
	ParameterStatuses [][2]string               // names and values to report to the client in place of the pool's values
	Privilege         PrivilegeRequirement
}

// Equals reports whether clients could not tell the two apart.
func (g *AcceptedStartupSettings) Equals(other *AcceptedStartupSettings) bool {
	hasSameSettings := g.Params == other.Params && g.Settings == other.Settings && g.ResetValues == other.ResetValues
	return hasSameSettings && g.Privilege == other.Privilege && slices.Equal(g.ParameterStatuses, other.ParameterStatuses)
}

// MemorySize returns roughly how many bytes g retains.
func (g *AcceptedStartupSettings) MemorySize() int {
	bytes := InternedBytes(g.Params.Key(), g.Settings.Key(), g.ResetValues.Key())
	for _, report := range g.ParameterStatuses {
		bytes += len(report[0]) + len(report[1])
	}
	return bytes
}

// LoginResponse is the initial state of a session, together with the messages that report it to the client at the end of its login. It is
// immutable.
type LoginResponse struct {
	AcceptedStartupSettings
	// PoolParams are the pool's cached startup parameters, from which the response was built.
	PoolParams *lane.StartupParams
	// RequestedParamBits has a bit for each tracked parameter that the startup packet sets.
	RequestedParamBits uint64
	RequestedSettings  state.Settings // Settings, without the settings that login triggers make
	// UntrackedParams has the values of the untracked parameters that Messages reports.
	UntrackedParams serversession.ParamValues
	Messages        []byte
}

// PrivilegeRequirement says whether the settings of a startup packet require a privilege. The zero value means that this is not known.
type PrivilegeRequirement uint8

// The known values of PrivilegeRequirement.
const (
	UnprivilegedSettings PrivilegeRequirement = iota + 1
	PrivilegedSettings
)

// WasInStartupPacket reports whether the client's startup packet has a value for a parameter.
func (g *LoginResponse) WasInStartupPacket(tracked serversession.TrackedParamNames, name string) bool {
	if _, found := g.RequestedSettings.Value(strings.ToLower(name)); found {
		return true
	}
	i := tracked.Index(name)
	return i >= 0 && g.RequestedParamBits&(1<<i) != 0
}

// InitialSettings returns the settings that a session begins with, given the login defaults and the settings of its startup packet. A
// setting made by a login trigger overrides the startup packet.
func InitialSettings(defaults serversession.LoginDefaults, asked state.Settings) state.Settings {
	return defaults.UnreportedSettings.Beside(asked, defaults.IsSetByTrigger)
}
