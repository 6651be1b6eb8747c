package catalog

import (
	"slices"
	"strings"
)

// EffectFlags is a set of effects that code may have on the session that runs it.
type EffectFlags uint64

// The effects.
const (
	// CallsUserFunction says that a function in SQL or a procedural language runs, which is user-defined and belongs to no extension.
	CallsUserFunction EffectFlags = 1 << iota
	// SetsNamedSettings says that the settings in SideEffects.ChangedSettings may change for the session. They are all settings that any
	// user may set, which includes "role".
	SetsNamedSettings
	// MayChangeParsing says that one of sqltext.ParseTimeSettings, or a setting with a computed name, may change before the transaction
	// ends.
	MayChangeParsing
	// SetsAnySetting says that settings may change which can be found only by reading pg_settings, or which only a privileged user may set.
	SetsAnySetting
	// SetsComputedName says that a setting whose name is computed at run time may change for the session. Without the name, no query can
	// ask for the setting.
	SetsComputedName
	// ChangesSessionObjects says that temporary objects, advisory locks, held cursors, SQL prepared statements or LISTEN channels may be
	// created or removed.
	ChangesSessionObjects
	// RunsUnlisten says that UNLISTEN may run.
	RunsUnlisten
	// LeavesHiddenState says that the code may leave session state that no reset removes, and that most queries cannot detect.
	LeavesHiddenState
	// AdvancesSequence says that nextval or setval may be called.
	AdvancesSequence
	// ReadsCurrval says that currval or lastval may be called.
	ReadsCurrval
	// FoldsSessionValue says that a cached plan may keep a value that belongs to one client. The value comes from an IMMUTABLE function
	// that depends on the session, or from a literal such as 'now'.
	FoldsSessionValue
	// RunsDDL says that the client's SQL has DDL that may change the catalog.
	RunsDDL
	// RunsOpaqueCode says that code runs which cannot be analysed, such as an unknown function or unreadable dynamic SQL.
	RunsOpaqueCode
	// FunctionMayRunDDL says that a function contains DDL that may change the catalog. The function may run that DDL at every call, or once
	// a month.
	FunctionMayRunDDL
	// callsVolatile says that a VOLATILE function in SQL or a procedural language runs, which PostgreSQL lets write. The function may
	// belong to an extension. The console does not show this.
	callsVolatile

	// readsSession says that the result may differ between sessions in any way. In an IMMUTABLE function it leads to FoldsSessionValue.
	readsSession

	// MayTakeSessionLock says that a session-level advisory lock may be taken. The console shows only the ChangesSessionObjects that comes
	// with it.
	MayTakeSessionLock
	// callsAdvisoryLock says that the code has a call which takes an advisory lock, for the session or for the transaction. The console
	// does not show this.
	callsAdvisoryLock
	// ChangesSQLPrepared says that SQL prepared statements may be created or removed. The console shows only the ChangesSessionObjects that
	// comes with it.
	ChangesSQLPrepared
	// runsProcedure says that the client's SQL has a CALL or DO. procedureCommits says that procedural code has a COMMIT. The console shows
	// neither.
	runsProcedure
	procedureCommits
	// ListsListenChannels says that pg_listening_channels() may be called. The console does not show this.
	ListsListenChannels
	// CatalogUntrusted is never set by a Catalog. A session adds it to the side effects of a statement if it does not trust its catalog.
	CatalogUntrusted
	// PlanDependsOnFormats says that a plan may keep a value that depends on one of sqltext.ParseTimeSettings, such as a timestamptz literal.
	PlanDependsOnFormats
	// UsesFDWSession says that postgres_fdw may use a session on another server, whose state no query shows.
	UsesFDWSession
	// MayLeaveHiddenState replaces LeavesHiddenState for a name that may be a column rather than a function call (columnorfunctioncall.go),
	// and for a copy of a replication slot that may be temporary.
	MayLeaveHiddenState
	// LeavesPrivateState comes with LeavesHiddenState, unless the state is a dblink connection or a replication slot, for which the server
	// can be asked, or a seed or session user, which can be replaced. The console does not show this.
	LeavesPrivateState
	// AltersLoginDefaults says that a function may alter a role or a database, so that new logins may get other settings. The console does not show this.
	AltersLoginDefaults
	// hasExternalEffect says that code runs whose effects a rollback is not known to undo (externaleffects.go). The console does not show
	// this.
	hasExternalEffect
	// AltersTable says that the client's text changes a table's columns or constraints, and adds no code (harmlessddl.go). The catalog stays
	// current, but prepared statements may have another meaning afterwards. The console does not show this.
	AltersTable
	// ListsPreparedStatements, ReportsProcessID, ListsProcesses and SignalsProcess say that the database's code has the trait of that name
	// in package sqltext. The console does not show them.
	ListsPreparedStatements
	ReportsProcessID
	ListsProcesses
	SignalsProcess
	// TestsSetting says that the database's code may tell whether one of Catalog.SettingsTested exists, and CreatesSetting that it may set
	// one of Catalog.SettingsCreated, if only for a transaction. The console shows neither.
	TestsSetting
	CreatesSetting
	// SetsSearchPath says that code may set search_path by name, if only for a transaction. The console does not show this.
	SetsSearchPath

	// convertsValues says that code converts values to or from text, or between date and time types.
	convertsValues
	// hasTimestamptz, hasFormattedType and hasOtherType say which types the values in the code may have. See flagsOfTypes.
	hasTimestamptz
	hasFormattedType
	hasOtherType
)

const (
	// sessionDependent has the flags for all the ways in which a result may differ between sessions. They are the input of
	// planEffectsIfImmutable, and never leave the package.
	sessionDependent = readsSession | convertsValues | hasTimestamptz | hasFormattedType | hasOtherType
	// trackedInClientSQL are the effects that are not reported if the client's own SQL has them directly, because package state tracks them
	// there.
	trackedInClientSQL = SetsNamedSettings | MayChangeParsing | SetsAnySetting | SetsComputedName | ChangesSessionObjects | RunsUnlisten | callsAdvisoryLock | ChangesSQLPrepared
	// costlyEffects are the effects that make a statement more expensive for Fencepost. Code that has any of them counts as StatefulCode.
	costlyEffects = SetsNamedSettings | SetsAnySetting | SetsComputedName | ChangesSessionObjects | RunsUnlisten | LeavesHiddenState | ReadsCurrval | FoldsSessionValue | FunctionMayRunDDL | RunsOpaqueCode | UsesFDWSession | MayLeaveHiddenState
	// stateLeavingEffects are the costlyEffects that concern more than a cached plan, plus AdvancesSequence.
	stateLeavingEffects = costlyEffects&^FoldsSessionValue | AdvancesSequence
	// unknownCodeEffects are the effects that are assumed for any statement while there is no catalog, and for a client's own call of an
	// unknown function. Such a call in a function's body counts as RunsOpaqueCode instead (linkNames).
	unknownCodeEffects = RunsOpaqueCode | CallsUserFunction | FoldsSessionValue | AdvancesSequence | MayTakeSessionLock
)

var effectNames = [...]string{"replaceable", "sets", "sets_local", "sets_any", "sets_computed", "keeps", "unlistens", "sticks", "draws",
	"reads_sequences", "folds", "defines", "opaque", "may_define"}

// String returns the names that the console uses for the effects, separated by commas.
func (e EffectFlags) String() string {
	var on []string
	for i, name := range effectNames {
		if e&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	if e&(PlanDependsOnFormats|FoldsSessionValue) == PlanDependsOnFormats { // FoldsSessionValue implies PlanDependsOnFormats.
		on = append(on, "converts")
	}
	if e&UsesFDWSession != 0 {
		on = append(on, "remote")
	}
	if e&MayLeaveHiddenState != 0 {
		on = append(on, "may_stick")
	}
	return strings.Join(on, ",")
}

// MayWrite reports whether a statement may write through DDL, a VOLATILE function (see callsVolatile) or code that cannot be analysed.
// The statement's own INSERT, UPDATE or DELETE does not count, and neither does a change of a sequence.
func (e EffectFlags) MayWrite() bool {
	return e&(callsVolatile|RunsOpaqueCode|RunsDDL|FunctionMayRunDDL|AltersTable) != 0
}

// MayCallUnknownFunction reports whether a statement has all the effects that are assumed for a function which the catalog lacks.
func (e EffectFlags) MayCallUnknownFunction() bool { return e&unknownCodeEffects == unknownCodeEffects }

// CallsAdvisoryLock reports whether the code has a call that takes an advisory lock. In contrast, MayTakeSessionLock may be only a guess.
func (e EffectFlags) CallsAdvisoryLock() bool { return e&callsAdvisoryLock != 0 }

// IsProcedureWithoutCommit reports whether a single statement is a CALL or DO whose code is known, and has no COMMIT.
func (e EffectFlags) IsProcedureWithoutCommit() bool {
	return e&runsProcedure != 0 && e&(procedureCommits|RunsOpaqueCode|CatalogUntrusted) == 0
}

// HasExternalEffect reports whether the code is external: not known to keep its effects inside the transaction, by the rule in
// externaleffects.go. A rollback may then leave effects behind, whatever the database-wide query HasExternalCodeSQL finds.
// MaySurviveRollback is wider: it also covers code that is merely unknown, such as a function that the catalog lacks.
func (e EffectFlags) HasExternalEffect() bool { return e&hasExternalEffect != 0 }

// MaySurviveRollback reports whether the code may have effects that a rollback does not undo, other than on sequences and its own session.
func (e EffectFlags) MaySurviveRollback() bool {
	return e&(hasExternalEffect|UsesFDWSession|RunsOpaqueCode|LeavesHiddenState) != 0
}

// SideEffects describes what a statement may do. The zero value means no side effects.
type SideEffects struct {
	Flags EffectFlags
	// SequenceKey identifies the first table, function or sequence in the text that leads to AdvancesSequence. It is a fixed non-zero value
	// if every statement may advance a sequence. It can be 0 although that flag is set, as when the flag is only assumed for code that
	// cannot be analysed.
	SequenceKey uint32
	// ChangedSettings are the names of the settings that the statement may set. GuessedSettings are strings that may be names of custom
	// settings, found in DDL or in code that cannot be analysed. Both lists are in lower case and sorted. They may belong to the Catalog,
	// so they must not be changed.
	ChangedSettings, GuessedSettings []string
	ResetSettings                    *SettingsResetByCode
}

// MaxSettingNames limits the length of SideEffects.ChangedSettings. If more settings change, the statement counts as SetsAnySetting.
const MaxSettingNames = 200

// Merge adds other to r, and reports whether r has gained a flag or a setting name. It allocates only if both name settings, and other
// has a name that r lacks.
func (r *SideEffects) Merge(other SideEffects) (grown bool) {
	effectsBefore, namesBefore := r.Flags, len(r.ChangedSettings)+len(r.GuessedSettings)
	r.Flags |= other.Flags
	if r.SequenceKey == 0 {
		r.SequenceKey = other.SequenceKey
	}
	if !other.namesSettings() {
		return r.Flags != effectsBefore
	}
	var isComplete bool
	r.ChangedSettings, isComplete = sortedUnion(r.ChangedSettings, other.ChangedSettings, MaxSettingNames)
	if !isComplete {
		r.Flags |= SetsAnySetting
	}
	r.GuessedSettings, _ = sortedUnion(r.GuessedSettings, other.GuessedSettings, maxGuessedSettings)
	resetsBefore := r.ResetSettings
	r.ResetSettings = r.ResetSettings.union(other.ResetSettings)
	return r.Flags != effectsBefore || r.ResetSettings != resetsBefore || len(r.ChangedSettings)+len(r.GuessedSettings) != namesBefore
}

// namesSettings reports whether r names any setting.
func (r *SideEffects) namesSettings() bool {
	return len(r.ChangedSettings)+len(r.GuessedSettings) > 0 || r.ResetSettings != nil
}

// sortedUnion returns the union of two sorted lists, and changes neither. If the union has more than limit names, it leaves out names of
// the second list, and isComplete is false.
func sortedUnion(first, second []string, limit int) (all []string, isComplete bool) {
	switch {
	case isSubset(second, first):
		return first, true
	case isSubset(first, second) && len(second) <= limit:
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

func isSubset(some, all []string) bool {
	for _, name := range some {
		if _, found := slices.BinarySearch(all, name); !found {
			return false
		}
	}
	return true
}
