package state

import (
	"slices"

	"fencepost/internal/sqltext"
)

// If a SET LOCAL follows a RESET, PostgreSQL shows the default as a value of the session after the commit. A RESET inside of a function
// would then pass for a SET, and the client would lose its startup setting for good.

// codeResets are the startup settings that code may have reset. masked are those of them that a SET LOCAL may have followed.
type codeResets struct{ names, masked []string }

// forget takes a setting that the client has set since.
func (r *codeResets) forget(name string) {
	r.names = without(r.names, name)
	r.masked = without(r.masked, name)
}

// SuspectResets notes code that resets some settings. c may be nil.
func (c *Changes) SuspectResets(startup Settings, isReset func(name string) bool) {
	for _, x := range startup.List() {
		if c != nil && isReset(x.Name) {
			c.resets.names = sqltext.Note(c.resets.names, x.Name)
		}
	}
}

// NoteSetLocal notes a statement that may have a SET LOCAL. c may be nil.
func (c *Changes) NoteSetLocal() {
	if c != nil {
		c.resets.masked = slices.Clone(c.resets.names)
	}
}

// isMaskedReset reports whether a setting of the answer only seems to be set.
func (c *Changes) isMaskedReset(name string, a *Answer) bool {
	return slices.Contains(c.resets.masked, name) && slices.Contains(a.atDefault, name)
}
