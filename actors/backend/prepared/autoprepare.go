package prepared

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"time"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file implements prepare_unnamed. A client's unnamed statement runs under a name that Fencepost generates, and a recent Parse of the
// same text replaces the client's own Parse. Auto-prepared statements have separate keys in the Store, and never serve a client's named
// statement (docs/dev/decisions/0067-unnamed-statements-are-reused.md).

// MaxAutoPrepareAge is how long an auto-prepared statement may be reused for clients' Parses of the same SQL, before the server must parse
// it again.
const MaxAutoPrepareAge = time.Second

// bindsBeforeGenericPlan is how many times the server plans a prepared statement for its actual parameter values, as it does for an unnamed
// statement. At the next Bind the server builds a generic plan (manual, "PREPARE", Notes), which locks every partition of the statement's
// tables.
const bindsBeforeGenericPlan = 5

// maxSettingsBytes bounds the settings in a statement's key, which no other limit counts.
const maxSettingsBytes = 4 << 10

// AutoPrepareContext describes the time, the session and the limits under which a client's Parse arrives.
type AutoPrepareContext struct {
	Now           time.Time
	DDLGeneration uint64 // changes with each DDL that Fencepost notices
	// Settings are the client's settings that the server does not report. Any of them can affect a plan. Even an application's custom
	// setting can, through the row estimate for a condition with current_setting().
	Settings state.Settings
	// SearchPath is a separate field, because Settings lacks search_path on servers that report it.
	SearchPath    string
	MaxStatements int // the limit on statements per server connection
	// NeedsCustomPlans says that the server must not be led to build a generic plan.
	NeedsCustomPlans bool
}

// maxBinds returns how many Binds one Parse of the given text may serve before the text must be parsed again.
func (at *AutoPrepareContext) maxBinds(text []byte) int {
	mayHaveParameters := bytes.IndexByte(text, '$') >= 0
	mode, _ := at.Settings.Value("plan_cache_mode")
	isForced := mode == "force_custom_plan" || mode == "force_generic_plan"
	if at.NeedsCustomPlans && mayHaveParameters && !isForced {
		return bindsBeforeGenericPlan
	}
	return math.MaxInt
}

// AutoPrepareOutcome says how AutoPrepareUnnamed has handled a client's Parse.
type AutoPrepareOutcome uint8

// The outcomes.
const (
	SentUnchanged   AutoPrepareOutcome = iota // the caller must send the Parse as it is
	SentAsNamed                               // the Parse is sent under a generated name
	ServedFromCache                           // the Parse is left out, because a recent one is reused
)

// recentText records when the text with a given hash was last seen.
type recentText struct {
	hash          uint64
	lastSeen      time.Time
	notPreparable bool
}

const recentTextSlots = 2048

// isRepeatedText records the key of a statement that no server connection has, and reports whether its text is worth preparing under a
// name. A text that never repeats would only evict other statements.
func (s *Store) isRepeatedText(key, text []byte, now time.Time) bool {
	if s.seen == nil {
		s.seen = new([recentTextSlots]recentText)
	}
	h := maphash.Bytes(s.Seed, key)
	slot := &s.seen[h%recentTextSlots]
	if slot.hash != h {
		*slot = recentText{hash: h, lastSeen: now}
		return false
	}
	soon := now.Sub(slot.lastSeen) < MaxAutoPrepareAge
	slot.lastSeen = now
	slot.notPreparable = slot.notPreparable || soon && !sqltext.CanReuseParse(text)
	return soon && !slot.notPreparable
}

// fitsWithoutEvictingUsed reports whether the cache can take one more statement without evicting a statement that is in use. Without this
// check, a workload with more texts than a connection keeps would evict them in turn, and cost the named statements a round trip each time.
func fitsWithoutEvictingUsed(c *Cache, size, limit int) bool {
	const idleLeases = 4 // leases without a use, per statement that the cache may keep
	fitsBesideOthers := c.count < limit && c.bytes+size <= MaxCacheBytes
	oldestIsUnused := c.oldest != nil && int(c.held-c.oldest.lastUsedLease) > idleLeases*limit
	return fitsBesideOthers || oldestIsUnused
}

// isFreshAt reports whether e can be reused in place of a new Parse.
func (e *cacheEntry) isFreshAt(at *AutoPrepareContext) bool {
	isRecent := e.ddlGeneration == at.DDLGeneration && at.Now.Sub(e.parsedAt) < MaxAutoPrepareAge
	return isRecent && !e.mustReparse && e.bindsLeft > 0
}

// autoPreparedOwner is the placeholder owner of all auto-prepared statements. Its shape has no resolved parameter types or columns.
var autoPreparedOwner = owned{shape: &shape{state: lost}}

// AutoPrepareUnnamed tries to serve a client's Parse of the unnamed statement with a named statement, which later Parses of the same SQL
// can reuse. Call it instead of NoteUnnamedParse for a SELECT without side effects that goes to an idle server, outside a transaction
// block.
//
// Unless the outcome is SentUnchanged, it has appended to out whatever messages replace the client's Parse. A Bind must then follow, and
// must use the returned name.
func (n *Names) AutoPrepareUnnamed(out []byte, c *Cache, text []byte, facts sqltext.Facts, at *AutoPrepareContext) (_ []byte, name string, _ AutoPrepareOutcome) {
	settings := at.Settings.Encoded()
	settingsMayHaveChanged := c.reading.ChangeID != 0 || c.reading.FunctionCallID != 0
	if settingsMayHaveChanged || at.MaxStatements == 0 || len(settings) > maxSettingsBytes {
		return out, "", SentUnchanged
	}
	if n.shapeFromEarlierLease(c, text) != nil { // Its Bind must go through AdoptEarlierDescribedTypes.
		return out, "", SentUnchanged
	}
	s := n.store
	s.key = append(append(s.key[:0], 1), c.reading.SettingValues...)
	s.key = append(append(s.key, at.SearchPath...), 0)
	s.key = binary.BigEndian.AppendUint16(s.key, uint16(len(settings)))
	s.key = append(s.key, settings...)
	s.key = append(s.key, text...)
	st := s.byKey[string(s.key)]
	e := c.byStatement[st]
	if e != nil && e.isFreshAt(at) {
		e.bindsLeft--
		n.defineUnnamed(text, facts)
		c.recordUse(e, &autoPreparedOwner)
		return out, e.name, ServedFromCache
	}
	if e == nil && !fitsWithoutEvictingUsed(c, len(text), at.MaxStatements) {
		return out, "", SentUnchanged
	}
	if st == nil {
		isWorthKeeping := s.isRepeatedText(s.key, text, at.Now)
		if !isWorthKeeping {
			return out, "", SentUnchanged
		}
		key := string(s.key)
		st = &Statement{key: key, text: key[len(key)-len(text):], facts: facts}
		s.add(st)
	}
	st.refs++
	defer s.release(st)
	var change op
	n.replaceUnnamed(&change.prior, text, facts, false)
	n.recordUnnamedOp(c, &change)
	out, e = c.parse(out, &owned{st: st, shape: autoPreparedOwner.shape}, e, at.MaxStatements, change)
	e.parsedAt = at.Now
	e.ddlGeneration = at.DDLGeneration
	c.missed = e
	e.bindsLeft = at.maxBinds(text) - 1
	c.recordUse(e, &autoPreparedOwner)
	return out, e.name, SentAsNamed
}

// ForceReparseOfLastUsed makes c parse its most recently used statement again before that statement's next use.
func ForceReparseOfLastUsed(c *Cache) {
	if c.newest != nil {
		c.newest.mustReparse = true
	}
}
