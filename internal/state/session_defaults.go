package state

import (
	"slices"
	"unique"

	"fencepost/internal/sqltext"
)

// PostgreSQL applies ALTER ROLE … SET and ALTER DATABASE … SET only at a login, so a session keeps the defaults with which it began. A
// client that moves to a later server connection must be given its own (docs/dev/decisions/0144-clients-keep-their-defaults.md).

// DefaultValues are the values with which a server's session has begun. They have only settings that its user may change.
type DefaultValues struct {
	// Altered has the settings that ALTER ROLE … SET or ALTER DATABASE … SET names. BuiltIn has PostgreSQL's own defaults for those.
	Altered, BuiltIn Settings
	// Configured has the other settings that differ from PostgreSQL's own defaults, as through postgresql.conf.
	Configured Settings
	// FromPacket has the parameters of the server connection's startup packet, which override all others.
	FromPacket Settings
}

// Defaults are interned DefaultValues. The zero value means unknown.
type Defaults struct{ h unique.Handle[DefaultValues] }

// MakeDefaults interns v.
func MakeDefaults(v DefaultValues) Defaults { return Defaults{unique.Make(v)} }

// IsKnown reports whether d comes from MakeDefaults.
func (d Defaults) IsKnown() bool { return d != Defaults{} }

// IsAlteredLike reports whether ALTER … SET has given two sessions the same values. Both must be known.
func (d Defaults) IsAlteredLike(other Defaults) bool {
	return d.h.Value().Altered == other.h.Value().Altered
}

// Has reports whether a session begins with a setting that differs from PostgreSQL's own defaults.
func (d Defaults) Has(name string) bool {
	return d.IsKnown() && (d.h.Value().Altered.has(name) || d.h.Value().Configured.has(name))
}

// PacketHasAny reports whether the startup packet has set one of the settings. d must be known.
func (d Defaults) PacketHasAny(settings Settings) bool {
	return slices.ContainsFunc(settings.List(), func(x Setting) bool { return d.h.Value().FromPacket.has(x.Name) })
}

// ValuesToKeep returns the values of d that a session with the defaults other lacks because of ALTER … SET. Both must be known. A custom
// setting that d does not have gets the empty string, because a session cannot remove a setting.
func (d Defaults) ValuesToKeep(other Defaults) Settings {
	ours, theirs := d.h.Value(), other.h.Value()
	var keep []Setting
	for _, x := range slices.Concat(ours.Altered.List(), theirs.Altered.List()) {
		if ours.FromPacket.has(x.Name) || theirs.FromPacket.has(x.Name) {
			continue
		}
		if value := ours.valueOf(x.Name, theirs.BuiltIn); value != theirs.valueOf(x.Name, ours.BuiltIn) {
			keep = append(keep, Setting{Name: x.Name, Value: value})
		}
	}
	return MakeSettings(keep)
}

func (v DefaultValues) valueOf(name string, builtIn Settings) string {
	for _, source := range []Settings{v.Altered, v.Configured, builtIn} {
		if value, found := source.Value(name); found {
			return value
		}
	}
	return ""
}

func (s Settings) has(name string) bool {
	_, found := s.Find(name)
	return found
}

// KeptDefaults are the defaults that a client keeps, although later server connections begin with others. They count as settings of its
// startup packet, so that a RESET restores them.
type KeptDefaults struct {
	// ComparedWith are the defaults of the last connection that differed from the client's.
	ComparedWith Defaults
	Values       Settings
	// chosen has the names among Values that the client has set itself. Such a setting is the client's own, even with the default's value.
	chosen []string
}

// Keep adds values to the client's state, except for the settings of its startup packet. The function isReported says which settings the
// server reports. The client has those already.
func (k *KeptDefaults) Keep(values Settings, session *SessionState, isReported func(name string) bool) {
	values = Settings{}.Beside(values, session.StartupSettings.has)
	k.Values = k.Values.Beside(values, noSetting)
	session.StartupSettings = session.StartupSettings.Beside(values, noSetting)
	settings := session.Settings.List()
	for _, x := range values.List() {
		if own, found := session.Settings.Find(x.Name); found && !own.IsReset {
			k.chosen = append(k.chosen, x.Name)
		} else if !isReported(x.Name) {
			settings = append(settings, x)
		}
	}
	session.Settings = MakeSettings(settings)
}

func noSetting(string) bool { return false }

// NoteChanges records which of the kept settings a transaction has set or reset. k may be nil.
func (k *KeptDefaults) NoteChanges(c *PossibleChanges) {
	if k == nil {
		return
	}
	if c.MayHaveEffect(sqltext.ResetsAll) {
		k.chosen = nil
	}
	// After a reset, the SET may be Fencepost's own, which has restored the kept value.
	mayBeRestored := c.MayHaveEffect(sqltext.ResetsAll | sqltext.ResetsSettings)
	for _, name := range c.setNames {
		k.chosen = without(k.chosen, name)
		if k.Values.has(name) && !mayBeRestored {
			k.chosen = append(k.chosen, name)
		}
	}
}

// Release removes all kept defaults from the client's state. The client keeps the values that it has set itself.
func (k *KeptDefaults) Release(session *SessionState) {
	for _, x := range k.Values.List() {
		k.release(x, session)
	}
}

// ReleaseRefused removes the kept default that a server's error message names, and reports whether there was one. The default may belong to
// an extension that refuses the value, or that reserves it for a superuser. k may be nil.
func (k *KeptDefaults) ReleaseRefused(refusal string, session *SessionState) bool {
	if k == nil {
		return false
	}
	for _, x := range k.Values.List() {
		if mentionsSetting(refusal, x.Name) {
			k.release(x, session)
			return true
		}
	}
	return false
}

func (k *KeptDefaults) release(x Setting, session *SessionState) {
	isNamed := func(name string) bool { return name == x.Name }
	k.Values = Settings{}.Beside(k.Values, isNamed)
	session.StartupSettings = Settings{}.Beside(session.StartupSettings, isNamed)
	if own, _ := session.Settings.Value(x.Name); own == x.Value && !slices.Contains(k.chosen, x.Name) {
		session.Settings = Settings{}.Beside(session.Settings, isNamed)
	}
}
