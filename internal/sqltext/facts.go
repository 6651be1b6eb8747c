package sqltext

// Facts are all that Fencepost knows of the text of a Query or Parse. They refer to nothing in the text, and may be kept and copied.
type Facts struct {
	Session    *Report // nil: it leaves nothing that outlives its transaction
	Kind       Kind
	Block      Effect
	Statements uint16 // that are not empty, up to 65,535; a guess where Kind is Opaque
	Traits     Traits
}

// Is reports whether the text has any of some traits.
func (f Facts) Is(some Traits) bool { return f.Traits&some != 0 }

// May reports whether the text may do any of d to its session.
func (f Facts) May(d Does) bool { return f.Session.May(d) }

// Deallocates is the name in a text that is DEALLOCATE of one statement and nothing else, "" for any other.
func (f Facts) Deallocates() string {
	if f.Session == nil || f.Statements != 1 || len(f.Session.Drops) == 0 {
		return ""
	}
	return f.Session.Drops[0]
}

// Executes is Report.Executes, or "" without a report.
func (f Facts) Executes() string {
	if f.Session == nil {
		return ""
	}
	return f.Session.Executes
}

// Kind is what the statements of a text are, taken together.
type Kind uint8

// The kinds.
const (
	Opaque   Kind = iota // not certain, or transaction control among other statements
	Empty                // no statement
	Show                 // SHOW
	Set                  // SET, RESET, DISCARD, with SHOW
	Begin                // BEGIN, with nothing but the two kinds above
	Select               // one SELECT, VALUES, TABLE or WITH, which may write all the same
	Write                // other statements, none of which begins or ends a block
	Opens                // Begin, then such statements
	Commit               // COMMIT alone
	Rollback             // ROLLBACK alone
)

// Then is the kind of k with next behind it.
func (k Kind) Then(next Kind) Kind {
	within := func(k Kind) bool { return k == Show || k == Set || k == Select || k == Write }
	switch {
	case k == Empty:
		return next
	case next == Empty:
		return k
	case k >= Show && k <= Begin && next >= Show && next <= Begin:
		return max(k, next)
	case within(k) && within(next):
		return Write
	case (k == Begin || k == Opens) && within(next):
		return Opens
	}
	return Opaque
}

// Effect is what a text can do to the transaction block that it runs in. Nothing but PostgreSQL's TransactionStmt ends a block; CALL
// and DO cannot, inside of one.
type Effect uint8

// The effects.
const (
	MayCommit Effect = iota // the block, or what runs behind its end; also all that is not certain
	Nothing                 // there is no statement
	Stays                   // in the block
	RollsBack               // the block, with its last statement
)

// Then is the effect of e with next behind it.
func (e Effect) Then(next Effect) Effect {
	switch {
	case next == Nothing:
		return e
	case e == MayCommit, e == RollsBack:
		return MayCommit
	}
	return next
}

// Traits are facts that hold or not.
type Traits uint32

// The traits.
const (
	// Plain: certainly one SELECT, INSERT, UPDATE, DELETE or the like. It ends no transaction, and its kind says whether it has columns.
	Plain Traits = 1 << iota
	// Borrows: FETCH or EXECUTE, whose columns are those that a cursor or another statement has when it runs. PostgreSQL does not hold them
	// against those of the Parse.
	Borrows
	// Steady: it means the same whenever it is parsed, since none of the Interpreting has a say. Only ReadPrepared finds that out.
	Steady
	// Snapshot: a BEGIN asks for REPEATABLE READ or SERIALIZABLE.
	Snapshot
	// EndsFirst: its first statement ends a block, and Rewinds: it goes back to a savepoint. A failed block takes no other.
	EndsFirst
	Rewinds
	// Restores: a statement of it leads settings back to those of the login, if only until the transaction ends.
	Restores
	// SetsLocally: it has a SET LOCAL, or a set_config to the same effect.
	SetsLocally
	// SetsTarget: it sets TargetOption or RoleOption, which a server would take without any effect.
	SetsTarget
	// Defines: it may change the catalog by itself. What functions do does not count.
	Defines
	// Vacates: it fails while one of Report.Subjects has other sessions. DROP DATABASE, CREATE DATABASE, and ALTER DATABASE with RENAME or SET TABLESPACE.
	Vacates
	// ChangesLogins: DDL of a role or a database, after which a login may fail or get other settings. The Subjects of a DO block are only its databases.
	ChangesLogins
	// WritesRows: it has an INSERT or MERGE anywhere, an UPDATE or DELETE in a WITH, or a statement that begins with UPDATE, DELETE or COPY.
	WritesRows
	// NamesReads: it sets or shows ReadsOption.
	NamesReads
	// NeedsPrimary: the rest of its transaction must not run on a standby that may lag, as after SET LOCAL fencepost.reads = 'primary'.
	NeedsPrimary
	// HasPlainCourse: ReadLong has found that its Course says no more than NeedsPrimary does.
	HasPlainCourse
	// CommitsInSteps: outside a transaction block it may commit a part of its work, so that a cancel leaves it half done.
	CommitsInSteps
)

// TargetOption is the startup option by which a client asks for another kind of server than its database's. RoleOption is PgDog's
// word for the same.
const (
	TargetOption = "fencepost.target"
	RoleOption   = "pgdog.role"
)

// ReadsOption is the name under which a client chooses the setting reads for itself, in its startup packet or with SET.
const ReadsOption = "fencepost.reads"

// Mention is a name, keyword or operator in a text.
type Mention struct {
	Hash      Hash
	Operator  bool
	Called    bool // a parenthesis follows
	Qualified bool // a dot is in front
	NonASCII  bool // its bytes are the client's encoding, so that Hash may miss: it may be any name beyond ASCII, or one cut there
	Anything  bool // the text cannot be read for certain, and may mention anything; there is no Hash
}

// Mentions hears of all in a text that can lead to an object of the database, in order and with repetitions. Left out are the contents of
// strings, which only Hidden texts run, and what follows SET, RESET, LISTEN and their like.
type Mentions interface{ Mention(Mention) }
