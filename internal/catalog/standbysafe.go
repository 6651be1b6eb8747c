package catalog

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/internal/sqltext"
)

// NeedsPrimaryReason says why a text must run on the primary. If several reasons apply, the one with the highest value is reported.
type NeedsPrimaryReason uint8

// The reasons. docs/reads.md explains them to users.
const (
	StandbySafe NeedsPrimaryReason = iota // no reason: a standby answers the text as the primary would
	// ReadsCustomSetting counts only if the servers have different defaults for one of the settings that
	// ReadClassifier.CustomSettingsReadBy returns.
	ReadsCustomSetting
	ReadsTransactionTime   // now() and similar functions; counts only inside a transaction
	RefusedByStandby       // a standby has refused a text with the same names in the same order
	NoCatalog              // there is no current catalog that was fetched with ForStandbyReads
	UsesUnknownObject      // a name that the catalog lacks, or code that cannot be analysed
	CallsVolatileFunction  // a VOLATILE function
	ReadsServerState       // statistics, settings, catalogs and identity of the server itself
	ReadsUnreplicatedTable // an unlogged or foreign table
	UsesSequence           // a sequence, whose value a standby knows only in steps of 32
	AcquiresLocks          // FOR UPDATE and similar clauses, advisory locks
	WritesData             // a data-modifying WITH query, SELECT INTO, a function that writes
	Unparsable             // the text is too long, too deeply nested, or ambiguous
	PrimaryHintComment     // a comment in the text asks for the primary
	MultipleStatements     // the text has more than one statement
	NotARead               // the statement is not a SELECT, VALUES, TABLE or WITH

	// PrimaryReasonCount is the number of NeedsPrimaryReason values, including StandbySafe.
	PrimaryReasonCount = int(NotARead) + 1
)

var reasonNames = [PrimaryReasonCount]string{"anywhere", "custom_setting", "transaction_time", "refused_before", "no_catalog", "unknown_object", "volatile_function", "server_state",
	"unreplicated_table", "sequence", "locks", "writes", "unreadable", "comment", "several_statements", "not_a_read"}

// String returns the reason's name in the console and the metrics.
func (r NeedsPrimaryReason) String() string { return reasonNames[r] }

// namePosition says as what kind of object a text uses a name.
type namePosition uint8

const (
	asRelation namePosition = iota
	asFunction              // f(…), which may also be a cast to the type f
	asType
	asRowField    // x.f where x is a row, which may call a function f that takes a row
	asScalarField // x.f where x may have any type
	asOperator
	asSchema
	namePositionCount
)

// nameReasons has the NeedsPrimaryReason of one name for each namePosition. It covers the objects of that name in all schemas together.
type nameReasons struct {
	knownPositions    uint8 // a bit for each namePosition in which the name is known
	sequencePositions uint8 // a bit for each namePosition in which the name leads to a sequence
	primaryReasons    [namePositionCount]NeedsPrimaryReason
}

// standbySafety is the part of a Catalog that a ReadClassifier reads. The reason stored for a name already covers all objects and code that
// the name leads to.
type standbySafety struct {
	names               nameTable[nameReasons]
	typeReasons         map[uint32]NeedsPrimaryReason // for user-defined types, by OID
	commonReason        NeedsPrimaryReason            // from the code that may run in any statement
	positionsWithReason uint8                         // a bit for each namePosition in which any name has a reason
	userSettable        map[string]bool
	// customSettingsByName has, for each name, the custom settings that its code reads. commonCustomSettings has the custom settings that
	// any statement may read.
	customSettingsByName map[positionedName][]string
	commonCustomSettings []string
	seed                 maphash.Seed // keeps a ReadClassifier's cache keys distinct between catalogs, and unguessable for clients
}

// emptyStandbySafety contains no names. It is used to classify a text while there is no catalog.
var emptyStandbySafety = &standbySafety{}

// sessionOwnedSettings are the settings without a dot whose value belongs to the client's session, and so is the same on any server.
var sessionOwnedSettings = []string{"application_name", "client_encoding", "datestyle", "intervalstyle", "role", "search_path", "timezone"}

// reasonForSetting returns the NeedsPrimaryReason for a call of current_setting. name must be in lower case.
func (c *standbySafety) reasonForSetting(name []byte) NeedsPrimaryReason {
	if bytes.IndexByte(name, '.') < 0 {
		if slices.ContainsFunc(sessionOwnedSettings, func(f string) bool { return f == string(name) }) {
			return StandbySafe
		}
		return ReadsServerState
	}
	settable, declared := c.userSettable[string(name)]
	if declared && !settable || slices.ContainsFunc(privilegedSettingPrefixes, func(p string) bool { return strings.HasPrefix(string(name[:min(len(name), len(p))]), p) }) {
		return ReadsServerState
	}
	return ReadsCustomSetting
}

// ReadClassifier decides which texts may run on a standby, and caches its verdicts. It can serve any number of catalogs, but must be used
// on only one goroutine. The zero value is ready for use.
type ReadClassifier struct {
	verdicts          *[verdictCacheSize]cachedVerdict
	maskedTextBuffer  []byte
	refusedUntil      map[uint64]time.Time // when each refusal expires, by the hash of the text's names
	refusalGeneration uint64
	// customSettings caches the results of CustomSettingsReadBy, by cachedVerdict.key.
	customSettings map[uint64][]string
	// now is the time of the last call of ExpireRefusals. nextExpiry is the earliest time at which that method scans refusedUntil again.
	now, nextExpiry time.Time
}

type cachedVerdict struct {
	key    uint64
	reason NeedsPrimaryReason
	// reasonOutsideTransaction takes the place of ReadsTransactionTime outside a transaction.
	reasonOutsideTransaction NeedsPrimaryReason
}

const (
	verdictCacheSize   = 2048     // the limit for cached verdicts, and also for refusals
	maxMaskedTextBytes = 16 << 10 // a longer text is cached with its literals unmasked
)

// Classify returns the reason why a text must run on the primary, or StandbySafe. text is the body of a Query message, or the body of a
// Parse message from its SQL on. c is nil if there is no current catalog.
//
// Up to maxMaskedTextBytes, texts that differ only in their literals usually share one cached verdict. A cache miss usually costs one pass
// over the text and a few lookups for each name. A cache hit does not allocate.
func (ch *ReadClassifier) Classify(c *Catalog, text []byte) NeedsPrimaryReason {
	return ch.classify(c, text, false)
}

// ClassifyInTransaction is like Classify, for a statement in a transaction that may have to move to the primary later. It also reports
// ReadsTransactionTime, because the transaction's start time cannot move with the transaction.
func (ch *ReadClassifier) ClassifyInTransaction(c *Catalog, text []byte) NeedsPrimaryReason {
	return ch.classify(c, text, true)
}

func (ch *ReadClassifier) classify(c *Catalog, text []byte, inTransaction bool) NeedsPrimaryReason {
	sql, types, _ := bytes.Cut(text, []byte{0})
	if !c.hasStandbySafety() {
		reason, _ := emptyStandbySafety.classifySQL(sql)
		return max(NoCatalog, reason.ignoringUnknownObject())
	}
	v := ch.lookupVerdict(c.standbySafety, sql)
	reason := v.reason
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		if oid := binary.BigEndian.Uint32(types); oid >= firstUserOID {
			stays, found := c.standbySafety.typeReasons[oid]
			reason = max(reason, stays)
			if !found {
				reason = max(reason, UsesUnknownObject)
			}
		}
	}
	if reason == ReadsTransactionTime && !inTransaction {
		return v.reasonOutsideTransaction
	}
	return reason
}

// MayUseSequence reports whether any statement in an SQL text uses a sequence, a function such as lastval, or pg_sequences, directly or
// through other objects. It does not analyse the bodies of VOLATILE functions and DO blocks. It returns false if the text is too long, or
// if c was not fetched with ForStandbyReads.
func (ch *ReadClassifier) MayUseSequence(c *Catalog, text []byte) bool {
	if !c.hasStandbySafety() || len(text) > sqltext.MaxAnalyzedBytes || ch.Classify(c, text) < UsesSequence {
		return false
	}
	s := safetyScanner{safety: c.standbySafety, l: sqltext.NewLexer(text), acceptsAnyCommand: true}
	s.scan()
	return s.usesSequence
}

// ignoringUnknownObject returns r, except that it turns UsesUnknownObject into StandbySafe, because a catalog might have known the object.
func (r NeedsPrimaryReason) ignoringUnknownObject() NeedsPrimaryReason {
	if r == UsesUnknownObject {
		return StandbySafe
	}
	return r
}

// lookupVerdict returns the cached verdict for sql, and classifies sql first on a cache miss. The cache key is a hash of the text's
// outline, which is the text with its literals masked.
func (ch *ReadClassifier) lookupVerdict(c *standbySafety, sql []byte) *cachedVerdict {
	if ch.verdicts == nil {
		ch.verdicts = new([verdictCacheSize]cachedVerdict)
		ch.maskedTextBuffer = make([]byte, 0, maxMaskedTextBytes)
	}
	outline := sql
	if len(sql) <= maxMaskedTextBytes {
		outline = sqltext.AppendWithBlankLiterals(ch.maskedTextBuffer, sql)
	}
	key := maphash.Bytes(c.seed, outline)
	v := &ch.verdicts[key%verdictCacheSize]
	if v.key == key && key != 0 {
		return v
	}
	reason, shape := c.classifySQL(sql)
	if reason <= ReadsTransactionTime && len(ch.refusedUntil) > 0 {
		if _, found := ch.refusedUntil[maphash.Comparable(c.seed, shape)]; found {
			reason = RefusedByStandby
		}
	}
	*v = cachedVerdict{key: key, reason: reason}
	if reason == ReadsCustomSetting || reason == ReadsTransactionTime && len(c.customSettingsOf(sql)) > 0 {
		v.reasonOutsideTransaction = ReadsCustomSetting
	}
	return v
}

// RecordStandbyRefusal records that a standby has refused a text. All texts with the same names in the same order are then classified as
// RefusedByStandby, unless a higher reason applies. The refusal lasts for a minute from the time that ExpireRefusals was last given, so
// call that method first. It ends earlier if the database's catalog changes, or if thousands of other texts are refused.
func (ch *ReadClassifier) RecordStandbyRefusal(c *Catalog, text []byte) {
	if !c.hasStandbySafety() {
		return
	}
	if ch.refusedUntil == nil || len(ch.refusedUntil) >= verdictCacheSize {
		ch.refusedUntil = map[uint64]time.Time{}
	}
	_, shape := c.standbySafety.classifySQL(text)
	ch.refusedUntil[maphash.Comparable(c.standbySafety.seed, shape)] = ch.now.Add(time.Minute)
	ch.forgetVerdicts()
}

// ExpireRefusals sets the classifier's current time, and removes the refusals that have expired. It looks for them at most once a second.
func (ch *ReadClassifier) ExpireRefusals(now time.Time) {
	ch.now = now
	before := len(ch.refusedUntil)
	if before == 0 || now.Before(ch.nextExpiry) {
		return
	}
	ch.nextExpiry = now.Add(time.Second)
	maps.DeleteFunc(ch.refusedUntil, func(_ uint64, end time.Time) bool { return !now.Before(end) })
	if len(ch.refusedUntil) < before {
		ch.forgetVerdicts()
	}
}

func (ch *ReadClassifier) forgetVerdicts() {
	ch.refusalGeneration++
	if ch.verdicts != nil {
		clear(ch.verdicts[:])
	}
}

// RefusalGeneration returns a counter that increases whenever the set of refused texts changes. A verdict stays valid as long as this
// counter and the catalog are unchanged.
func (ch *ReadClassifier) RefusalGeneration() uint64 { return ch.refusalGeneration }

// classifySQL classifies a client's SQL without the cache. It also returns the text's shape, which is a hash of its names in order.
//
// If the text's meaning depends on standard_conforming_strings, as with Hibernate's ESCAPE '\', it is scanned under both values. A scan
// with the setting off is ignored if it finds an unterminated string in an ASCII text, because that is a syntax error on any server.
func (c *standbySafety) classifySQL(sql []byte) (NeedsPrimaryReason, sqltext.Hash) {
	if len(sql) > sqltext.MaxAnalyzedBytes {
		return Unparsable, 0
	}
	s := safetyScanner{safety: c, l: sqltext.NewLexer(sql)}
	s.scan()
	if !s.l.Ambiguous || s.primaryReason == NotARead {
		return max(s.primaryReason, c.commonReason), s.shape
	}
	reason, shape := c.commonReason, s.shape
	for _, way := range [...]sqltext.ConformingStrings{sqltext.ConformingOn, sqltext.ConformingOff} {
		s = safetyScanner{safety: c, l: sqltext.NewLexer(sql)}
		s.l.ConformingStrings = way
		s.scan()
		switch {
		case !s.l.Ambiguous:
			reason = max(reason, s.primaryReason)
		case way == sqltext.ConformingOn || !s.l.Unterminated || slices.ContainsFunc(sql, func(b byte) bool { return b >= 0x80 }):
			reason = max(reason, Unparsable)
		}
	}
	return reason, shape
}
