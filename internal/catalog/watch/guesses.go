package watch

import (
	"slices"
	"strings"
)

// PostgreSQL cannot list custom settings such as app.tenant, so an inspection has to ask for them by name. While the catalog is not
// current, it asks for the names in the last catalog and for hints: names in DDL that has passed, and in a sample of the functions.

// maxHints bounds the hints. The newest ones are kept.
const maxHints = 64

// Guesses returns those names. The caller must not change them.
func (w *Watch) Guesses() []string { return w.load().guesses }

// Hint notes names that code of the database may set. They count for the standbys too.
func (w *Watch) Hint(names []string) {
	if w == nil || len(names) == 0 {
		return
	}
	w.standby.Hint(names)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hints = slices.DeleteFunc(w.hints, func(name string) bool { return slices.Contains(names, name) })
	w.hints = append(w.hints, names...)
	w.hints = slices.Delete(w.hints, 0, max(0, len(w.hints)-maxHints))
	w.updateGuesses()
	w.publish()
}

func (w *Watch) updateGuesses() {
	known := w.last.All()
	names := slices.Concat(w.hints, known.Settings, known.Guesses)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, ".") })
	slices.Sort(names)
	w.guesses = slices.Compact(names)
}
