package sqltext

// Facts are all that Fencepost knows about the text of a Query or Parse. They hold no reference to the text, and may be kept and copied.
type Facts struct {
	Session        *SessionReport // nil if there is nothing to report, as for almost all texts
	Kind           Kind
	TxnEffect      TxnEffect
	StatementCount uint16 // non-empty statements, up to 65,535; a guess for KindUnknown
	Traits         Traits
}

// Has reports whether the text has any of the given traits.
func (f Facts) Has(some Traits) bool { return f.Traits&some != 0 }

// MayAffectSession reports whether the text may have any of the effects d on its session.
func (f Facts) MayAffectSession(d SessionEffects) bool { return f.Session.MayHaveEffect(d) }

// IsSessionNeutral reports whether the text has nothing to report, apart from the settings that it reads.
func (f Facts) IsSessionNeutral() bool { return f.Session == nil || f.Session.isNeutral() }

// DeallocatedName returns the prepared statement's name if the text is a single DEALLOCATE of one statement, and "" otherwise.
func (f Facts) DeallocatedName() string {
	if f.Session == nil || f.StatementCount != 1 || len(f.Session.DeallocatedNames) == 0 {
		return ""
	}
	return f.Session.DeallocatedNames[0]
}

// ExecutedName returns the prepared statement's name if the SQL is one EXECUTE, also inside EXPLAIN or CREATE TABLE AS, and "" otherwise.
func (f Facts) ExecutedName() string {
	if f.Session == nil {
		return ""
	}
	return f.Session.ExecutedName
}

// Kind classifies the statements of a text, taken together.
type Kind uint8

// The kinds.
const (
	KindUnknown      Kind = iota // not certain, or transaction control among other statements
	KindEmpty                    // no statement
	KindShow                     // SHOW
	KindSet                      // SET, RESET or DISCARD, possibly with SHOW
	KindBegin                    // BEGIN, possibly with statements of KindShow and KindSet
	KindSelect                   // one SELECT, VALUES, TABLE or WITH, which may still write
	KindOther                    // other statements, none of which begins or ends a block
	KindBeginAndMore             // BEGIN, then statements that neither begin nor end a block
	KindCommit                   // COMMIT alone
	KindRollback                 // ROLLBACK alone
)

// FollowedBy returns the Kind of a text in which statements of kind k are followed by statements of kind next.
func (k Kind) FollowedBy(next Kind) Kind {
	within := func(k Kind) bool { return k == KindShow || k == KindSet || k == KindSelect || k == KindOther }
	switch {
	case k == KindEmpty:
		return next
	case next == KindEmpty:
		return k
	case k >= KindShow && k <= KindBegin && next >= KindShow && next <= KindBegin:
		return max(k, next)
	case within(k) && within(next):
		return KindOther
	case (k == KindBegin || k == KindBeginAndMore) && within(next):
		return KindBeginAndMore
	}
	return KindUnknown
}

// TxnEffect says what a text can do to the transaction block that it runs in. Only a TransactionStmt of PostgreSQL's grammar ends a block.
// CALL and DO cannot end a transaction while they run inside a block.
type TxnEffect uint8

// The effects.
const (
	MayCommit   TxnEffect = iota // may commit the block, or work that runs after its end; also any uncertain case
	NoStatement                  // there is no statement
	StaysInTxn                   // leaves the block open
	RollsBack                    // rolls the block back with its last statement
)

// FollowedBy returns the TxnEffect of a text in which statements with effect e are followed by statements with effect next.
func (e TxnEffect) FollowedBy(next TxnEffect) TxnEffect {
	switch {
	case next == NoStatement:
		return e
	case e == MayCommit, e == RollsBack:
		return MayCommit
	}
	return next
}

// Traits is a set of boolean facts about a text.
type Traits uint32

// The traits.
const (
	// SingleDML means that the text is certainly one SELECT, INSERT, UPDATE, DELETE or the like. Such a statement ends no transaction, and
	// the kind of statement determines whether it returns columns.
	SingleDML Traits = 1 << iota
	// FetchOrExecute means that the text is a FETCH or EXECUTE. Its result columns are those that the cursor or prepared statement has at
	// execution. PostgreSQL does not compare them with the columns at the time of the Parse.
	FetchOrExecute
	// SettingIndependent means that the text has the same meaning whenever it is parsed, because none of the ParseTimeSettings affects it.
	// Only AnalyzePrepared determines this trait.
	SettingIndependent
	// BeginsSnapshotTxn means that the text has a BEGIN that asks for REPEATABLE READ or SERIALIZABLE.
	BeginsSnapshotTxn
	// StartsByEndingTxn means that the text's first statement ends a transaction block. RollsBackToSavepoint means that the first statement
	// rolls back to a savepoint. A failed block accepts no other statement.
	StartsByEndingTxn
	RollsBackToSavepoint
	// RestoresLoginSettings means that a RESET, SET … TO DEFAULT or DISCARD ALL resets settings to their values at login, even if only
	// until the transaction ends. A call of set_config with NULL does not count.
	RestoresLoginSettings
	// SetsLocally means that the text has a SET LOCAL, or a set_config with the same effect.
	SetsLocally
	// SetsTargetOption means that the text sets TargetOption or PgDogRoleOption, which a server would accept without any effect.
	SetsTargetOption
	// MayChangeCatalog means that the text itself may change the catalog. Changes by the functions that it calls do not count.
	MayChangeCatalog
	// NeedsUnusedDatabase means that the text fails while a database in SessionReport.DDLTargets has other sessions. That applies to DROP
	// DATABASE, CREATE DATABASE, and ALTER DATABASE with RENAME or SET TABLESPACE.
	NeedsUnusedDatabase
	// ChangesLogins means that the text has DDL on a role or a database, or a GRANT or REVOKE of CONNECT, after which a login may have
	// another outcome or get other settings. For a DO block, SessionReport.DDLTargets lists only the databases.
	ChangesLogins
	// WritesRows means that a statement begins with INSERT, UPDATE, DELETE, MERGE or COPY, is a WITH that has an UPDATE or DELETE, or
	// contains INSERT INTO or MERGE INTO. The bodies of DO and PREPARE do not count.
	WritesRows
	// UsesReadsOption means that the text sets or shows ReadsOption.
	UsesReadsOption
	// NeedsPrimary means that the rest of the transaction must not run on a standby that may lag, as after SET LOCAL fencepost.reads =
	// 'primary'. AnalyzeOversized also sets it for an advisory lock, a shared snapshot, or a comment that asks for the primary.
	NeedsPrimary
	// NoReadOnlyTxnFacts means that AnalyzeOversized has found that the text neither starts with BEGIN nor ends a transaction block.
	// AnalyzeReadOnlyTxn then does not read the text, and reports only WantsPrimary, from the trait NeedsPrimary.
	NoReadOnlyTxnFacts
	// MayCommitPartway means that, outside a transaction block, the text may commit a part of its work. A cancel can then leave the work
	// half done.
	MayCommitPartway
	// HasCopy means that a statement begins with COPY.
	HasCopy
	// FinishesByEndingTxn means that the last of several statements is a COMMIT or ROLLBACK that begins no further transaction.
	FinishesByEndingTxn
	// ListsPreparedStatements means that the text names pg_prepared_statements. Like all SystemMentions, the name may be in a string.
	ListsPreparedStatements
	// ReportsProcessID means that the text names pg_backend_pid().
	ReportsProcessID
	// ListsProcesses means that the text names pg_stat_activity, or a similar source of current process IDs.
	ListsProcesses
	// SignalsProcess means that the text names pg_cancel_backend() or pg_terminate_backend().
	SignalsProcess
)

// TargetOption is the startup option by which a client asks for another kind of server than its database is configured for. PgDogRoleOption
// is PgDog's name for the same option.
const (
	TargetOption    = "fencepost.target"
	PgDogRoleOption = "pgdog.role"
)

// ReadsOption is the option by which a client overrides the Fencepost setting "reads" for itself, in its startup packet or with SET.
const ReadsOption = "fencepost.reads"

// NameUse is one occurrence of a name, keyword or operator in a text.
type NameUse struct {
	Hash        Hash
	IsOperator  bool
	IsCall      bool // a parenthesis follows
	IsQualified bool // a dot precedes it
	// NonASCII is set for a name with bytes in the client's encoding, so that Hash may not match. The name may then be any non-ASCII name,
	// or a name that was truncated at a non-ASCII character.
	NonASCII     bool
	MayBeAnyName bool // set if the text is too long or could not be tokenized with certainty, and so may mention any name; Hash is then not set
}

// NameVisitor receives every name in a text that can refer to a database object, in order and with repetitions. It does not receive the
// contents of strings, which only texts with RunsUnseenCode execute. Nor does it receive the setting's name in a SET or RESET, or the
// channel of a LISTEN or UNLISTEN.
type NameVisitor interface{ VisitName(NameUse) }
