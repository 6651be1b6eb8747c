package catalog

import (
	"slices"
	"strings"
)

// Effects are what code may do to the session that runs it.
type Effects uint64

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
	// Folds: a plan may hold one client's value, from an IMMUTABLE function that depends on the session or from a literal such as 'now'.
	Folds
	// Defines: the client's text has DDL that may change the catalog.
	Defines
	// Opaque: code runs that cannot be read.
	Opaque
	// MayDefine: a function has such DDL, which it may run at every call or once a month.
	MayDefine
	// callsVolatile: one of the Replaceable functions is VOLATILE, so PostgreSQL lets it write. The console does not show this.
	callsVolatile

	// readsSession says that the result may differ between sessions in any way. It becomes Folds in an IMMUTABLE function.
	readsSession

	// TakesLocks: an advisory lock may be taken for the session. The console shows only the Keeps that comes with it.
	TakesLocks
	// callsLock says that the code has a call which takes an advisory lock of either kind. The console does not show this.
	callsLock
	// Prepares says that SQL's prepared statements may come or go. The console shows only the Keeps that comes with it.
	Prepares
	// runsProcedure says that the client's text has a CALL or DO, and commits that procedural code has a COMMIT. The console shows neither.
	runsProcedure
	commits
	// ListsChannels says that pg_listening_channels() may be called. The console does not show this.
	ListsChannels
	// Unjudged is never found by a Catalog. Sessions add it to the reach of a statement if they do not trust their catalog.
	Unjudged
	// Converts says that a plan may keep a value that depends on one of sqltext.Interpreting, such as a timestamptz literal.
	Converts
	// Remote says that postgres_fdw may use a session on another server, whose state no query shows.
	Remote
	// MayStick stands for Sticks where a name may as well be that of a column.
	MayStick
	// AltersLogins says that a function may alter a role or a database, so that new logins may get other settings. The console does not show this.
	AltersLogins
	// external says that something runs which is not known to stay local (local.go). The console does not show this.
	external
	// AltersTable says that the client's text changes a table's columns or constraints, and adds no code (plainddl.go). The catalog stays
	// current, but prepared statements may have another meaning afterwards. The console does not show this.
	AltersTable

	// convertsValues says that code converts values to or from text, or between types of time.
	convertsValues
	// hasTimestamptz, hasFormattedType and hasOtherType say which types those values may have. See ofTypes.
	hasTimestamptz
	hasFormattedType
	hasOtherType
)

const (
	// depends are all the ways in which a result may differ between sessions. They are for ofImmutable, and never leave the package.
	depends = readsSession | convertsValues | hasTimestamptz | hasFormattedType | hasOtherType
	// shown are left to package state where they stand in the client's own text.
	shown = Sets | SetsLocal | SetsAny | SetsComputed | Keeps | Unlistens | callsLock | Prepares
	// costly make a database pay.
	costly = Sets | SetsAny | SetsComputed | Keeps | Unlistens | Sticks | ReadsSequences | Folds | MayDefine | Opaque | Remote | MayStick
	// leavesState are the costly effects that concern more than a plan, with Draws.
	leavesState = costly&^Folds | Draws
	// unknown is what anything may do while there is no catalog.
	unknown = Opaque | Replaceable | Folds | Draws | TakesLocks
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
	if e&(Converts|Folds) == Converts { // Folds includes it.
		on = append(on, "converts")
	}
	if e&Remote != 0 {
		on = append(on, "remote")
	}
	if e&MayStick != 0 {
		on = append(on, "may_stick")
	}
	return strings.Join(on, ",")
}

// MayWrite reports whether the code may change data other than sequences.
func (e Effects) MayWrite() bool { return e&(callsVolatile|Opaque|Defines|MayDefine|AltersTable) != 0 }

// CallsAdvisoryLock reports whether the code has a call that takes an advisory lock. TakesLocks may be only a guess.
func (e Effects) CallsAdvisoryLock() bool { return e&callsLock != 0 }

// IsAtomicProcedure reports whether a single statement is a CALL or DO whose code is known, and has no COMMIT.
func (e Effects) IsAtomicProcedure() bool {
	return e&runsProcedure != 0 && e&(commits|Opaque|Unjudged) == 0
}

// ActsOutside is MayActOutside for code of which ExternalCodeTest could not show the opposite.
func (e Effects) ActsOutside() bool { return e&external != 0 }

// MayActOutside reports whether the code may have effects that a rollback does not undo, other than on sequences and its own session.
func (e Effects) MayActOutside() bool { return e&(external|Remote|Opaque|Sticks) != 0 }

// Reach is what a statement may do. The zero value is nothing.
type Reach struct {
	Does Effects
	// Sequence stands for the first table, function or sequence through which the text Draws; 0 if it has no name.
	Sequence uint32
	// Settings are the names of the settings that it sets. Guesses are strings in Opaque code or in DDL that may be names of custom
	// settings. Both are in lower case and sorted. They may belong to the Catalog, so they must not be changed.
	Settings, Guesses []string
	Resets            *Resets
}

// MaxSettings bounds Reach.Settings. More than that count as SetsAny.
const MaxSettings = 200

// Add makes r the union of both, and reports whether it has grown. It allocates only if each has names that the other lacks.
func (r *Reach) Add(other Reach) (grown bool) {
	effectsBefore, namesBefore := r.Does, len(r.Settings)+len(r.Guesses)
	r.Does |= other.Does
	if r.Sequence == 0 {
		r.Sequence = other.Sequence
	}
	if !other.hasNames() {
		return r.Does != effectsBefore
	}
	var isComplete bool
	r.Settings, isComplete = union(r.Settings, other.Settings, MaxSettings)
	if !isComplete {
		r.Does |= SetsAny
	}
	r.Guesses, _ = union(r.Guesses, other.Guesses, maxGuesses)
	resetsBefore := r.Resets
	r.Resets = r.Resets.with(other.Resets)
	return r.Does != effectsBefore || r.Resets != resetsBefore || len(r.Settings)+len(r.Guesses) != namesBefore
}

// hasNames reports whether r names any setting.
func (r *Reach) hasNames() bool { return len(r.Settings)+len(r.Guesses) > 0 || r.Resets != nil }

// union joins two sorted lists without changing them. Past the limit it leaves out names of the second one.
func union(first, second []string, limit int) (all []string, isComplete bool) {
	switch {
	case within(second, first):
		return first, true
	case within(first, second) && len(second) <= limit:
		return second, true
	case len(first) >= limit:
		return first, false
	}
	all = slices.Clone(first)
	for _, name := range second {
		if _, found := slices.BinarySearch(first, name); !found {
			all = append(all, name)
		}
	}
	isComplete = len(all) <= limit
	all = all[:min(len(all), limit)]
	slices.Sort(all)
	return all, isComplete
}

func within(some, all []string) bool {
	for _, name := range some {
		if _, found := slices.BinarySearch(all, name); !found {
			return false
		}
	}
	return true
}
