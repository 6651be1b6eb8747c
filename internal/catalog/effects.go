package catalog

import (
	"slices"
	"strings"
)

// Effects are what code may do to the session that runs it.
type Effects uint16

// The effects.
const (
	// Replaceable: a user's function in SQL or a procedural language runs. However harmless, it may have been replaced since the look.
	Replaceable Effects = 1 << iota
	// Sets: the settings in Reach.Settings may change for the session. Any user may set them; "role" is one.
	Sets
	// SetsLocal: one of sqltext.Interpreting, or a setting with a computed name, may change before the transaction is over.
	SetsLocal
	// SetsAny: settings may change that only pg_settings can name, or that take a privilege.
	SetsAny
	// SetsComputed: a setting may change for the session under a name that nobody can ask for.
	SetsComputed
	// Keeps: temporary objects, advisory locks, held cursors, SQL's prepared statements or channels may come or go.
	Keeps
	// Unlistens: UNLISTEN.
	Unlistens
	// Sticks: state that no question shows and no reset removes.
	Sticks
	// Draws: nextval or setval.
	Draws
	// ReadsSequences: currval or lastval.
	ReadsSequences
	// Folds: an IMMUTABLE function depends on the session, so that a plan may hold one client's value.
	Folds
	// Defines: the client's text has DDL that may change the catalog.
	Defines
	// Opaque: code runs that cannot be read.
	Opaque
	// MayDefine: a function has such DDL, which it may run at every call or once a month.
	MayDefine
	// callsVolatile: one of the Replaceable functions is VOLATILE, so PostgreSQL lets it write. The console does not show this.
	callsVolatile

	// depends: the result may differ between sessions. It becomes Folds in an IMMUTABLE function, and never leaves the package.
	depends
)

const (
	// shown are left to package state where they stand in the client's own text.
	shown = Sets | SetsLocal | SetsAny | SetsComputed | Keeps | Unlistens
	// costly make a database pay.
	costly = Sets | SetsAny | SetsComputed | Keeps | Unlistens | Sticks | ReadsSequences | Folds | MayDefine | Opaque
	// unknown is what anything may do while there is no catalog.
	unknown = Opaque | Replaceable | Folds | Draws
)

var effectNames = [...]string{"replaceable", "sets", "sets_local", "sets_any", "sets_computed", "keeps", "unlistens", "sticks", "draws",
	"reads_sequences", "folds", "defines", "opaque", "may_define"}

// String has the names of the console, with commas between them.
func (e Effects) String() string {
	var on []string
	for i, name := range effectNames {
		if e&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	return strings.Join(on, ",")
}

// Reach is what a statement may do. The zero value is nothing.
type Reach struct {
	Does Effects
	// Sequence stands for the first table, function or sequence through which the text Draws; 0 if it has no name.
	Sequence uint32
	// Settings are names to ask the server for: in lower case, sorted, at most MaxSettings. With Opaque some are guesses, which need
	// not exist. They may belong to the Catalog: do not change them.
	Settings []string
}

// MaxSettings bounds Reach.Settings. More than that count as SetsComputed.
const MaxSettings = 200

// Add makes r the union of both, and reports whether it has grown. It allocates only if each has Settings that the other lacks.
func (r *Reach) Add(other Reach) (grown bool) {
	before := r.Does
	r.Does |= other.Does
	if r.Sequence == 0 {
		r.Sequence = other.Sequence
	}
	switch {
	case within(other.Settings, r.Settings):
	case within(r.Settings, other.Settings):
		r.Settings, grown = other.Settings, true
	case len(r.Settings) == MaxSettings:
		r.Does |= SetsComputed
	default:
		all := slices.Concat(r.Settings, other.Settings)
		slices.Sort(all)
		if all = slices.Compact(all); len(all) > MaxSettings {
			r.Does |= SetsComputed
		} else {
			r.Settings, grown = all, true
		}
	}
	return grown || r.Does != before
}

func within(some, all []string) bool {
	for _, name := range some {
		if _, found := slices.BinarySearch(all, name); !found {
			return false
		}
	}
	return true
}
