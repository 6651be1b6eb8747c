package state

import (
	"slices"

	"fencepost/internal/sqltext"
)

// If a SET LOCAL follows a RESET, PostgreSQL shows the default as a value of the session after the commit. A RESET inside a function would
// then be mistaken for a SET, and the client would lose its startup setting permanently.

// resetsInFunctions tracks the startup settings that a function may have reset. names lists them all. masked lists those for which a later
// SET LOCAL may hide the reset, by making the setting look as if it were still set.
type resetsInFunctions struct{ names, masked []string }

// forget removes a setting from both lists. It is called when the client has set the setting again.
func (r *resetsInFunctions) forget(name string) {
	r.names = without(r.names, name)
	r.masked = without(r.masked, name)
}

// NoteFunctionMayReset records that a function may reset those startup settings for which isReset returns true. c may be nil.
func (c *PossibleChanges) NoteFunctionMayReset(startup Settings, isReset func(name string) bool) {
	for _, x := range startup.List() {
		if c != nil && isReset(x.Name) {
			c.functionResets.names = sqltext.AppendUniqueNameUpToLimit(c.functionResets.names, x.Name)
		}
	}
}

// NoteSetLocal notes a statement that may have a SET LOCAL, which can hide that a function has reset a startup setting. Every such reset
// that is suspected so far then counts as masked. c may be nil.
func (c *PossibleChanges) NoteSetLocal() {
	if c != nil {
		c.functionResets.masked = slices.Clone(c.functionResets.names)
	}
}

// isMaskedReset reports whether a setting only seems to be set in a, the result of querying the session's state. That is so if it has its
// default value, and a SET LOCAL may have hidden that a function has reset it.
func (c *PossibleChanges) isMaskedReset(name string, a *InspectionResult) bool {
	return slices.Contains(c.functionResets.masked, name) && slices.Contains(a.atDefault, name)
}
