package catalog

import (
	"math/bits"
	"strings"

	"fencepost/internal/sqltext"
)

// useKind is the way in which a statement uses a name or an object.
type useKind uint8

const (
	useRead      useKind = iota // any mention of a relation, type or operator
	useCall                     // f(…)
	useAttribute                // x.f, which calls a function of one argument
	useInsert
	useUpdate
	useDelete
	useTruncate
	useDefaults         // UPDATE … SET c = DEFAULT; also part of useInsert
	useChecksAndIndexes // checks, indexes and generated columns: run by DDL; also part of useInsert, useUpdate and useRefresh
	useRefresh
	useDDL // DDL; applies only to eventTriggersName
	// The remaining kinds are only parts of the kinds above. They apply to objects, and never to names.
	usePartitionKeys   // the partition keys of a table and of its ancestors
	useRowArrival      // an INSERT without its defaults: triggers and policies
	useColumnTypes     // the domain checks of the columns' types
	useIdentityColumns // the identity columns of a table; part of useDefaults
	usePlanning        // what the planner evaluates in checks, indexes and statistics; part of useRead
	useKindCount
)

// useKindSet is a set of useKinds, with one bit for each.
type useKindSet uint16

// allNameUses are the useKinds that can apply to a name.
const allNameUses useKindSet = 1<<usePartitionKeys - 1

func (r useKind) asSet() useKindSet { return 1 << r }

// each yields the useKinds in the set.
func (s useKindSet) each(yield func(useKind) bool) {
	for ; s != 0 && yield(useKind(bits.TrailingZeros16(uint16(s)))); s &= s - 1 {
	}
}

// These pseudo-names each stand for a group of names. They cannot collide with a real name, which never has a zero byte.
var (
	nonASCIIName      = sqltext.HashName("\x00foreign") // all names with non-ASCII bytes
	nonWordName       = sqltext.HashName("\x00odd")     // operators, and all other names that are not a single word
	anyName           = sqltext.HashName("\x00any")     // all names
	eventTriggersName = sqltext.HashName("\x00event")   // the event triggers that DDL fires
)

// nameEffects has the side effects of one name, for each way in which a statement can use the name.
type nameEffects struct {
	usesWithEffects useKindSet // the uses that have any side effects
	isCallable      bool       // a function or type has the name
	effectsIndex    [usePartitionKeys]int32
}

// Catalog describes the code that one Fetch has found in a database, and that code's side effects. It is immutable. A nil *Catalog stands
// for a database of which nothing is known.
type Catalog struct {
	// LoginSettingsDigest changes when an ALTER DATABASE … SET or ALTER ROLE … SET affects this database, and when the database's login
	// triggers change.
	LoginSettingsDigest string
	// latestWriter is as in state.KnownCode.
	latestWriter string

	instanceID    InstanceID
	snapshot      *rowSnapshot // lets the next Fetch get only the changed rows
	relationCount int          // lets the next build make its maps at their full size
	bytes         int64

	operatorNames map[string]bool // the operators that are not built in

	names              nameTable[nameEffects]
	effects            []SideEffects // nameEffects.effectsIndex points here; entry 0 is empty
	usesWithEffects    useKindSet    // the uses for which any name has side effects
	commonEffects      SideEffects   // of the code that may run in any statement
	allEffects         SideEffects
	loginEffects       SideEffects
	functionEffects    map[uint32]int32 // index in effects, by the function's OID
	builtinEffects     map[uint32]EffectFlags
	typeEffects        map[uint32]int32
	userSettable       map[string]bool // by name, whether a setting that the server lists may be set without a privilege
	customSettingsRead []string
	settingUses        settingUses
	hasCachedSequences bool
	hasDomains         bool
	statefulCode       []StatefulCode
	functionCount      int
	standbySafety      *standbySafety // nil unless the catalog was fetched with ForStandbyReads

	trustsEveryCall     bool // see AssumeHarmless
	needsCustomPlans    bool
	hasUnknownExtension bool
	hasIndirectCaller   bool // an expression calls a function for which isIndirectCaller is true
	plannerRunsCode     bool // some table has side effects for usePlanning
}

// InstanceID identifies a Catalog, so that a cached result can say which catalog it came from. Catalogs that Fetch returns have the same
// InstanceID only if they differ in nothing but LoginSettingsDigest and latestWriter. Keeping an InstanceID does not keep the Catalog's
// memory alive.
type InstanceID *byte

// HasDomains reports whether the database has a domain that is not built in. It is false for a nil Catalog.
func (c *Catalog) HasDomains() bool { return c != nil && c.hasDomains }

// InstanceID is nil for a nil Catalog.
func (c *Catalog) InstanceID() InstanceID {
	if c == nil {
		return nil
	}
	return c.instanceID
}

// IndirectEffectsOf returns what a client's SQL can do through code that it runs indirectly: the functions, triggers and other code that
// its names lead to, and the bodies of DO blocks. The result also has effects of the SQL itself, such as AdvancesSequence, ReadsCurrval,
// RunsDDL, AltersTable and LeavesHiddenState. It leaves out those that package state tracks: the SQL's own SET statements, and the flags in
// trackedInClientSQL.
//
// A zero byte ends the text. The result is not valid for a truncated text: use UnionOfAllEffects together with RunsOpaqueCode instead.
//
// IndirectEffectsOf allocates only in uncommon cases, such as to merge or guess the names of settings, or for a DO block.
func (c *Catalog) IndirectEffectsOf(sql []byte) SideEffects {
	r := sqlAnalyzer{c: c, sourceText: sourceText{l: sqltext.NewLexer(sql)}, isClientSQL: true}
	if c == nil {
		r.Flags = unknownCodeEffects
	} else if r.tryFastPath() {
		return r.SideEffects
	} else {
		r.SideEffects = c.commonEffects
	}
	r.analyze()
	if r.Flags&RunsOpaqueCode != 0 {
		r.Flags |= AdvancesSequence
		if sqltext.MentionsSessionAdvisoryLock(sql) { // The lock call may be in an argument that becomes dynamic SQL.
			r.Flags |= MayTakeSessionLock
		}
		if sqltext.MayCallCurrvalInString(sql) {
			r.Flags |= ReadsCurrval
		}
	}
	if r.Flags&(RunsOpaqueCode|RunsDDL) != 0 {
		r.guessSettingNames()
	}
	r.Flags &^= sessionDependent
	return r.SideEffects
}

// UnionOfAllEffects returns the union of the side effects that the database's code can have in any statement.
func (c *Catalog) UnionOfAllEffects() SideEffects {
	if c == nil {
		return SideEffects{Flags: unknownCodeEffects}
	}
	return c.allEffects
}

// EffectsOfEveryStatement returns the side effects that every statement may have, whatever its text is. An example is a function that a
// user-defined cast calls.
func (c *Catalog) EffectsOfEveryStatement() SideEffects {
	if c == nil {
		return SideEffects{Flags: unknownCodeEffects}
	}
	return c.commonEffects
}

// LoginTriggerEffects returns the side effects of the database's login triggers.
func (c *Catalog) LoginTriggerEffects() SideEffects {
	if c == nil {
		return SideEffects{Flags: unknownCodeEffects}
	}
	return c.loginEffects
}

// FastPathCallEffects returns the side effects of a FunctionCall message for the function with this OID.
func (c *Catalog) FastPathCallEffects(oid uint32) SideEffects {
	if c == nil {
		return SideEffects{Flags: unknownCodeEffects}
	}
	r := c.commonEffects
	if at, found := c.functionEffects[oid]; found {
		r.Merge(c.effects[at])
	} else if oid >= firstUserOID {
		r.Flags |= unknownCodeEffects
	}
	r.Flags |= c.builtinEffects[oid]
	return r
}

// ParameterTypeEffects returns the side effects of a parameter whose type a Parse message gives by OID. They come from the checks of
// domains.
func (c *Catalog) ParameterTypeEffects(oid uint32) SideEffects {
	switch {
	case oid < firstUserOID:
		return SideEffects{}
	case c == nil:
		return SideEffects{Flags: unknownCodeEffects}
	}
	return c.effects[c.typeEffects[oid]]
}

// MayHaveCachedSequences reports whether a sequence may have a CACHE above 1, whose numbers DISCARD SEQUENCES would waste.
func (c *Catalog) MayHaveCachedSequences() bool { return c == nil || c.hasCachedSequences }

// NeedsCustomPlans reports whether a generic plan may behave differently from a custom plan in this database. A generic plan locks every
// partition of a table. With an extension's index type, such as pgvector's, it may also find other rows.
func (c *Catalog) NeedsCustomPlans() bool { return c == nil || c.snapshot == nil || c.needsCustomPlans }

// StatefulCode describes a function or stored expression that has one of the costlyEffects, such as changing the session's settings. Every
// statement that can run such code is more expensive for Fencepost.
type StatefulCode struct {
	// Name is the schema-qualified name of a function, or a description of other code, such as "default of public.orders".
	Name            string
	Flags           EffectFlags
	Reason          string
	IndirectCallers string // a few of the functions, triggers and other objects that run the code; "" if there are none
	Extension       string // the extension to which the code belongs, if any
}

// StatefulCode returns the database's stateful code: first the users' own, then that of each extension, each group sorted by name. The
// slice belongs to the Catalog.
func (c *Catalog) StatefulCode() []StatefulCode {
	if c == nil {
		return nil
	}
	return c.statefulCode
}

// UserFunctionCount is the number of functions, procedures and aggregates that are not built in.
func (c *Catalog) UserFunctionCount() int {
	if c == nil {
		return 0
	}
	return c.functionCount
}

// privilegedSettingPrefixes are prefixes of settings that only a privileged user may set. They belong to modules that the connection used
// by Fetch may not have loaded, so the settings can be missing from Catalog.userSettable.
var privilegedSettingPrefixes = []string{"auto_explain.", "pg_stat_statements.", "pgaudit.", "plperl.", "pltcl.", "plpgsql.variable_conflict",
	"postgis.gdal_", "postgis.enable_outdb_rasters"}

// effectsOfSet returns the side effects of changing the named setting for the rest of the session. c may be nil.
func (c *Catalog) effectsOfSet(name string) SideEffects {
	settable, declared := name == "role", name == "role"
	if c != nil && !declared {
		settable, declared = c.userSettable[name]
	}
	if !declared && strings.Contains(name, ".") {
		settable = true
		for _, prefix := range privilegedSettingPrefixes {
			settable = settable && !strings.HasPrefix(name, prefix)
		}
	}
	if !settable {
		return SideEffects{Flags: SetsAnySetting}
	}
	return SideEffects{Flags: SetsNamedSettings, ChangedSettings: []string{name}}
}
