package catalog

import (
	"math/bits"
	"strings"

	"fencepost/internal/sqltext"
)

// role is the way in which a statement uses a name or an object.
type role uint8

const (
	read      role = iota // any mention of a relation, type or operator
	call                  // f(…)
	attribute             // x.f, which calls a function of one argument
	insert
	update
	remove
	truncate
	defaults // UPDATE … SET c = DEFAULT, and part of insert
	maintain // checks, indexes and generated columns: DDL, and part of insert and update
	refresh
	define // DDL, of eventName
	// These are parts of others, and no name has them.
	bounds      // the partition keys of a table and those above it
	arrive      // insert without defaults: triggers and policies
	columnTypes // the checks of domains in a row
	identities  // the identity columns of a table, as part of defaults
	planned     // what the planner evaluates of checks, indexes and statistics, as part of read
	roleCount
)

// roles is a set of them.
type roles uint16

// allRoles are those that names have.
const allRoles roles = 1<<bounds - 1

func (r role) set() roles { return 1 << r }

// each yields the roles of a set.
func (s roles) each(yield func(role) bool) {
	for ; s != 0 && yield(role(bits.TrailingZeros16(uint16(s)))); s &= s - 1 {
	}
}

// Names that stand for many. No name in a database has a zero byte.
var (
	foreignName = sqltext.HashOf("\x00foreign") // all with bytes beyond ASCII
	oddName     = sqltext.HashOf("\x00odd")     // operators, and all that are no single word
	anyName     = sqltext.HashOf("\x00any")     // all
	eventName   = sqltext.HashOf("\x00event")   // the event triggers of DDL
)

// entry is what a name reaches.
type entry struct {
	reaches  roles // in which it reaches anything
	callable bool  // a function or type has the name
	at       [bounds]int32
}

// Catalog is what one look has found in a database. It is immutable. A nil *Catalog is a database of which nothing is known.
type Catalog struct {
	// LoginSettings changes with ALTER DATABASE … SET and ALTER ROLE … SET, as far as they concern this database, and with its login triggers.
	LoginSettings string

	identity      Identity
	snapshot      *snapshot // for the next Read
	relationCount int       // lets the next build make its maps at their full size
	bytes         int64

	operatorNames map[string]bool // of those that are not built in

	names     table[entry]
	reaches   []Reach // entry.at points here; the first is nothing
	used      roles   // in which any name reaches anything
	always    Reach   // what may run in any statement
	all       Reach
	login     Reach
	functions map[uint32]int32 // by OID, in reaches
	builtins  map[uint32]Effects
	types     map[uint32]int32
	settable  map[string]bool // by any user, for all declared settings that the look could see
	cached    bool
	suspects  []Suspect
	count     int
	choice    *choice // nil unless the look was for reads

	trustsEveryCall     bool // see TextOnly
	needsCustomPlans    bool
	hasUnknownExtension bool
	hasIndirectCaller   bool // an expression calls a function for which isIndirectCaller holds
	plannerRunsCode     bool // some table reaches something in the role planned
}

// Identity tells a Catalog from all others. Who keeps it does not keep the Catalog's memory.
type Identity *byte

// Identity is nil for a nil Catalog.
func (c *Catalog) Identity() Identity {
	if c == nil {
		return nil
	}
	return c.identity
}

// Reach says what a client's text can do through code that it does not show: what runs behind the names in it, and the bodies of DO.
// Of the text's own doings it has Draws, ReadsSequences, Defines, AltersTable and Sticks; the others are package state's. A zero byte ends
// the text. A text that is cut off is not covered: use All and Opaque.
//
// It allocates only for Settings that are merged or guessed, and for a DO.
func (c *Catalog) Reach(sql []byte) Reach {
	r := reader{c: c, source: source{l: sqltext.Lex(sql)}, own: true}
	if c == nil {
		r.Does = unknown
	} else if r.quick() {
		return r.Reach
	} else {
		r.Reach = c.always
	}
	r.run()
	if r.Does&Opaque != 0 {
		r.Does |= Draws
		if sqltext.MayNameAdvisoryLock(sql) { // It may be an argument that becomes dynamic SQL.
			r.Does |= TakesLocks
		}
		if sqltext.MayAskForSequenceValue(sql) {
			r.Does |= ReadsSequences
		}
	}
	if r.Does&(Opaque|Defines) != 0 {
		r.guess()
	}
	r.Does &^= depends
	return r.Reach
}

// All is the union of what any statement can reach.
func (c *Catalog) All() Reach {
	if c == nil {
		return Reach{Does: unknown}
	}
	return c.all
}

// Everywhere is the part of every statement's Reach that does not depend on its text, such as the functions of users' casts.
func (c *Catalog) Everywhere() Reach {
	if c == nil {
		return Reach{Does: unknown}
	}
	return c.always
}

// AtLogin is what the database's login triggers can do.
func (c *Catalog) AtLogin() Reach {
	if c == nil {
		return Reach{Does: unknown}
	}
	return c.login
}

// Function is the Reach of a FunctionCall.
func (c *Catalog) Function(oid uint32) Reach {
	if c == nil {
		return Reach{Does: unknown}
	}
	r := c.always
	if at, found := c.functions[oid]; found {
		r.Add(c.reaches[at])
	} else if oid >= firstUserOID {
		r.Does |= unknown
	}
	r.Does |= c.builtins[oid]
	return r
}

// Type is what a parameter reaches whose type a Parse gives by its OID: the checks of domains.
func (c *Catalog) Type(oid uint32) Reach {
	switch {
	case oid < firstUserOID:
		return Reach{}
	case c == nil:
		return Reach{Does: unknown}
	}
	return c.reaches[c.types[oid]]
}

// CachedSequences reports whether a sequence may have a CACHE above 1, whose numbers DISCARD SEQUENCES would waste.
func (c *Catalog) CachedSequences() bool { return c == nil || c.cached }

// NeedsCustomPlans reports whether a generic plan may do other things than a plan for the values of the parameters. It locks every
// partition of a table, and with an index type of an extension, such as pgvector's, it may find other rows.
func (c *Catalog) NeedsCustomPlans() bool { return c == nil || c.snapshot == nil || c.needsCustomPlans }

// Suspect is code that makes the statements pay that can reach it.
type Suspect struct {
	// Name is a function's, with its schema, or says what else it is: "default of public.orders".
	Name      string
	Does      Effects
	Why       string
	ReachedBy string // what runs it without the client naming it; "" if nothing does
	Extension string // to which it belongs
}

// Suspects are sorted by name, users' before extensions'. They belong to the Catalog.
func (c *Catalog) Suspects() []Suspect {
	if c == nil {
		return nil
	}
	return c.suspects
}

// Functions is the number of functions, procedures and aggregates that are not built in.
func (c *Catalog) Functions() int {
	if c == nil {
		return 0
	}
	return c.count
}

// privilegedPrefixes begin settings that take a privilege, of modules which the look's connection need not have loaded.
var privilegedPrefixes = []string{"auto_explain.", "pg_stat_statements.", "pgaudit.", "plperl.", "pltcl.", "plpgsql.variable_conflict",
	"postgis.gdal_", "postgis.enable_outdb_rasters"}

// setting is the Reach of a change of one for the session.
func (c *Catalog) setting(name string) Reach {
	settable, declared := name == "role", name == "role"
	if c != nil && !declared {
		settable, declared = c.settable[name]
	}
	if !declared && strings.Contains(name, ".") {
		settable = true
		for _, prefix := range privilegedPrefixes {
			settable = settable && !strings.HasPrefix(name, prefix)
		}
	}
	if !settable {
		return Reach{Does: SetsAny}
	}
	return Reach{Does: Sets, Settings: []string{name}}
}
