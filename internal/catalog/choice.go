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

// Reason is why a text stays on the primary. Of several the highest counts.
type Reason uint8

// The reasons. docs/read-statements.md has them for users.
const (
	Anywhere        Reason = iota // none: a standby answers the text as the primary would
	CustomSetting                 // counts only if the servers have different defaults for one of Chooser.CustomSettings
	TransactionTime               // now() and its like, which count only inside a transaction
	Refused                       // a standby has refused its shape
	NoCatalog                     // there is no look for reads that holds
	Unknown                       // a name that the catalog lacks, or code that cannot be read
	Volatile                      // a VOLATILE function
	Server                        // statistics, settings, catalogs and identity of the server itself
	Unreplicated                  // an unlogged or foreign table
	Sequence                      // which a standby knows only in steps of 32
	Locks                         // FOR UPDATE and its like, advisory locks
	Writes                        // a writing part of WITH, SELECT INTO, a function that writes
	Unreadable                    // too long, too deep, or not read for certain
	Asked                         // by a comment
	Several                       // statements
	NotARead                      // no SELECT, VALUES, TABLE or WITH

	// Reasons is their number, with Anywhere.
	Reasons = int(NotARead) + 1
)

var reasonNames = [Reasons]string{"anywhere", "custom_setting", "transaction_time", "refused_before", "no_catalog", "unknown_object", "volatile_function", "server_state",
	"unreplicated_table", "sequence", "locks", "writes", "unreadable", "comment", "several_statements", "not_a_read"}

// String is the name in the console and the metrics.
func (r Reason) String() string { return reasonNames[r] }

// usage is what a text takes a name for.
type usage uint8

const (
	asRelation usage = iota
	asFunction       // f(…), which may be a type, too
	asType
	asRowField    // x.f where x is a row, which calls a function that takes one
	asScalarField // x.f where x may be anything
	asOperator
	asSchema
	usages
)

// meanings are what a name stands for in all schemas together.
type meanings struct {
	known uint8 // a bit for each usage
	stays [usages]Reason
}

// choice is the part of a Catalog that a Chooser reads. All that is behind a name has been decided when it was built.
type choice struct {
	names    table[meanings]
	types    map[uint32]Reason // of users, by OID
	always   Reason            // by what may run in any statement
	suspect  uint8             // a bit for each usage in which any name has a reason
	settable map[string]bool
	// custom has the custom settings that are read through a name, and customAlways those that any statement may read.
	custom       map[usedName][]string
	customAlways []string
	seed         maphash.Seed // keeps a Chooser's keys apart from those of other catalogs, and from clients' guesses
}

// noChoice knows no name.
var noChoice = &choice{}

// followers are settings without a dot that are the session's own on any server.
var followers = []string{"application_name", "client_encoding", "datestyle", "intervalstyle", "role", "search_path", "timezone"}

// setting is the reason of a current_setting with a name in lower case.
func (c *choice) setting(name []byte) Reason {
	if bytes.IndexByte(name, '.') < 0 {
		if slices.ContainsFunc(followers, func(f string) bool { return f == string(name) }) {
			return Anywhere
		}
		return Server
	}
	settable, declared := c.settable[string(name)]
	if declared && !settable || slices.ContainsFunc(privilegedPrefixes, func(p string) bool { return strings.HasPrefix(string(name[:min(len(name), len(p))]), p) }) {
		return Server
	}
	return CustomSetting
}

// Chooser says which texts may go to a standby, and remembers it. It serves any number of catalogs, on one goroutine. The zero value is ready.
type Chooser struct {
	verdicts *[remembered]verdict
	outline  []byte
	refused  map[uint64]time.Time // shapes, with the end of their refusal
	refusals uint64
	// customSettings has the results of CustomSettings, by the keys of verdicts.
	customSettings map[uint64][]string
	// now is the time of the last Advance, and nextExpiry when that next looks for refusals that have ended.
	now, nextExpiry time.Time
}

type verdict struct {
	key    uint64
	reason Reason
	// untimed takes the place of TransactionTime outside a transaction.
	untimed Reason
}

const (
	remembered = 2048     // verdicts, and refusals
	maxOutline = 16 << 10 // of a longer text the constants count, too
)

// Choose is the verdict on the body of a Query, or on that of a Parse from its SQL on. c is nil if no catalog holds. Texts with one outline are
// read once, as long as the verdict is remembered; that takes one pass and a lookup for each name. Only the first calls allocate.
func (ch *Chooser) Choose(c *Catalog, text []byte) Reason {
	return ch.choose(c, text, false)
}

// ChooseInTransaction is Choose for a statement of a transaction that may have to move to the primary later. The time at which a
// transaction has begun cannot move with it.
func (ch *Chooser) ChooseInTransaction(c *Catalog, text []byte) Reason {
	return ch.choose(c, text, true)
}

func (ch *Chooser) choose(c *Catalog, text []byte, inTransaction bool) Reason {
	sql, types, _ := bytes.Cut(text, []byte{0})
	if !c.forReads() {
		reason, _ := noChoice.judge(sql)
		return max(NoCatalog, reason.known())
	}
	v := ch.verdict(c.choice, sql)
	reason := v.reason
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		if oid := binary.BigEndian.Uint32(types); oid >= firstUserOID {
			stays, found := c.choice.types[oid]
			if reason = max(reason, stays); !found {
				reason = max(reason, Unknown)
			}
		}
	}
	if reason == TransactionTime && !inTransaction {
		return v.untimed
	}
	return reason
}

// MayUseSequence reports whether any statement in a text leads to the name of a sequence. The bodies of VOLATILE functions and of DO are not read.
func (ch *Chooser) MayUseSequence(c *Catalog, text []byte) bool {
	if !c.forReads() || len(text) > sqltext.MaxRead || ch.Choose(c, text) < Sequence {
		return false
	}
	s := scanner{choice: c.choice, l: sqltext.Lex(text), takesAnyCommand: true}
	s.run()
	return s.usesSequence
}

// known is r, unless a catalog might have led to another.
func (r Reason) known() Reason {
	if r == Unknown {
		return Anywhere
	}
	return r
}

func (ch *Chooser) verdict(c *choice, sql []byte) *verdict {
	if ch.verdicts == nil {
		ch.verdicts, ch.outline = new([remembered]verdict), make([]byte, 0, maxOutline)
	}
	outline := sql
	if len(sql) <= maxOutline {
		outline = sqltext.AppendOutline(ch.outline, sql)
	}
	key := maphash.Bytes(c.seed, outline)
	v := &ch.verdicts[key%remembered]
	if v.key == key && key != 0 {
		return v
	}
	reason, shape := c.judge(sql)
	if reason <= TransactionTime && len(ch.refused) > 0 {
		if _, found := ch.refused[maphash.Comparable(c.seed, shape)]; found {
			reason = Refused
		}
	}
	*v = verdict{key: key, reason: reason}
	if reason == CustomSetting || reason == TransactionTime && len(c.customSettingsOf(sql)) > 0 {
		v.untimed = CustomSetting
	}
	return v
}

// Refuse notes that a standby has refused a text. Those with the same names in the same order are Refused for a minute from the last
// Advance, or until the database's catalog changes or thousands of others have been.
func (ch *Chooser) Refuse(c *Catalog, text []byte) {
	if !c.forReads() {
		return
	}
	if ch.refused == nil || len(ch.refused) >= remembered {
		ch.refused = map[uint64]time.Time{}
	}
	_, shape := c.choice.judge(text)
	ch.refused[maphash.Comparable(c.choice.seed, shape)] = ch.now.Add(time.Minute)
	ch.forgetVerdicts()
}

// Advance tells the Chooser the time, so that refusals end.
func (ch *Chooser) Advance(now time.Time) {
	ch.now = now
	before := len(ch.refused)
	if before == 0 || now.Before(ch.nextExpiry) {
		return
	}
	ch.nextExpiry = now.Add(time.Second)
	maps.DeleteFunc(ch.refused, func(_ uint64, end time.Time) bool { return !now.Before(end) })
	if len(ch.refused) < before {
		ch.forgetVerdicts()
	}
}

func (ch *Chooser) forgetVerdicts() {
	ch.refusals++
	if ch.verdicts != nil {
		clear(ch.verdicts[:])
	}
}

// Refusals counts the changes of what is refused. A verdict holds as long as that number and the catalog are the same.
func (ch *Chooser) Refusals() uint64 { return ch.refusals }

// judge reads a client's text. Where standard_conforming_strings has a say, as in Hibernate's ESCAPE '\', it is read both ways; one in which
// a string does not end is a syntax error on any server.
func (c *choice) judge(sql []byte) (Reason, sqltext.Hash) {
	if len(sql) > sqltext.MaxRead {
		return Unreadable, 0
	}
	s := scanner{choice: c, l: sqltext.Lex(sql)}
	s.run()
	if !s.l.Unsure || s.stays == NotARead {
		return max(s.stays, c.always), s.shape
	}
	reason, shape := c.always, s.shape
	for _, way := range [...]sqltext.Conforming{sqltext.Conforms, sqltext.Escapes} {
		s = scanner{choice: c, l: sqltext.Lex(sql)}
		s.l.Conforming = way
		switch s.run(); {
		case !s.l.Unsure:
			reason = max(reason, s.stays)
		case way == sqltext.Conforms || !s.l.Broken || slices.ContainsFunc(sql, func(b byte) bool { return b >= 0x80 }):
			reason = max(reason, Unreadable)
		}
	}
	return reason, shape
}
