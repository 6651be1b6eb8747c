package client

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/state"
)

// ApplicationName is the name of the parameter.
const ApplicationName = "application_name"

// NoSettings is what a client without settings of its own has.
var NoSettings state.Settings

// GrantedWishes is what a server has made of the settings in a startup packet. It is never changed.
type GrantedWishes struct {
	Params   backend.Params // of the session, without its application_name
	Settings state.Settings // those that are not in Params
	Home     state.Settings // what RESET leads back to, if that is not what the pool's servers have
	Reported [][2]string    // ParameterStatus that the client is to be told in place of the pool's
	Kind     WishKind
}

// Equals reports whether clients could not tell the two apart.
func (g *GrantedWishes) Equals(other *GrantedWishes) bool {
	hasSameSettings := g.Params == other.Params && g.Settings == other.Settings && g.Home == other.Home
	return hasSameSettings && g.Kind == other.Kind && slices.Equal(g.Reported, other.Reported)
}

// Bytes is about the memory that g keeps.
func (g *GrantedWishes) Bytes() int {
	bytes := InternedBytes(g.Params.Key(), g.Settings.Key(), g.Home.Key())
	for _, report := range g.Reported {
		bytes += len(report[0]) + len(report[1])
	}
	return bytes
}

// Greeting is how a session begins, and the messages that say so; immutable.
type Greeting struct {
	GrantedWishes
	Pool      *lane.StartupParams
	Tracked   uint64
	WishedFor state.Settings // settings, without those of login triggers
	Reports   backend.Params
	Messages  []byte
}

// WishKind says whether a startup packet takes a privilege. The zero value is not known.
type WishKind uint8

// These are the kinds of wishes.
const (
	OrdinaryWishes WishKind = iota + 1
	PrivilegedWishes
)

// WasAskedFor reports whether the client's startup packet has a value for a parameter.
func (g *Greeting) WasAskedFor(tracked backend.Names, name string) bool {
	if _, found := g.WishedFor.Value(strings.ToLower(name)); found {
		return true
	}
	i := tracked.Index(name)
	return i >= 0 && g.Tracked&(1<<i) != 0
}

// InitialSettings returns the settings that a session begins with if its startup packet has asked for some. Login triggers win over that packet.
func InitialSettings(began backend.Beginning, asked state.Settings) state.Settings {
	return began.Settings.Beside(asked, began.IsSetByTrigger)
}
