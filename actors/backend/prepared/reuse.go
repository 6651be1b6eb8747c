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

// With prepare_unnamed a client's unnamed statement runs under a name of ours, and a recent Parse of its text stands for the client's own.
// Such statements have keys of their own, and never serve a client's named one (docs/dev/decisions/0067-unnamed-statements-are-reused.md).

// MaxAge is how long a Parse stands for later ones.
const MaxAge = time.Second

// customPlans is how often the server plans a prepared statement for the values of its parameters, as it plans an unnamed one. At the next
// Bind it builds a generic plan (manual, "PREPARE", Notes), which locks every partition of the statement's tables.
const customPlans = 5

// maxSettingsBytes bounds the settings in a statement's key, which no other limit counts.
const maxSettingsBytes = 4 << 10

// Occasion is when and where a client parses.
type Occasion struct {
	Now  time.Time
	DDLs uint64 // another number after each DDL
	// Settings are all that the client has set and the server does not report. Any of them can affect a plan: even an application's own
	// does, through the row estimate for a condition with current_setting().
	Settings state.Settings
	// SearchPath is not among the Settings on servers that report it.
	SearchPath string
	Limit      int // of statements on the server connection
	// NeedsCustomPlans says that the server must not be led to build a generic plan.
	NeedsCustomPlans bool
}

// maxBinds returns how many Binds a Parse of text can serve.
func (at *Occasion) maxBinds(text []byte) int {
	mayHaveParameters := bytes.IndexByte(text, '$') >= 0
	mode, _ := at.Settings.Value("plan_cache_mode")
	isForced := mode == "force_custom_plan" || mode == "force_generic_plan"
	if at.NeedsCustomPlans && mayHaveParameters && !isForced {
		return customPlans
	}
	return math.MaxInt
}

// Reuse says what becomes of a client's Parse.
type Reuse uint8

// The outcomes.
const (
	AsItIs  Reuse = iota // nothing was done
	Parsing              // it is sent under a name
	Reused               // it is left out
)

// sighting is when the text with a hash came last.
type sighting struct {
	hash  uint64
	at    time.Time
	unfit bool
}

const sightings = 2048

// again notes a key that no server connection has, and reports whether its text is worth a name: one that never repeats would only
// displace others.
func (s *Store) again(key, text []byte, now time.Time) bool {
	if s.seen == nil {
		s.seen = new([sightings]sighting)
	}
	h := maphash.Bytes(s.Seed, key)
	slot := &s.seen[h%sightings]
	if slot.hash != h {
		*slot = sighting{hash: h, at: now}
		return false
	}
	soon := now.Sub(slot.at) < MaxAge
	slot.at, slot.unfit = now, slot.unfit || soon && !sqltext.Reusable(text)
	return soon && !slot.unfit
}

// hasRoom reports whether one more statement displaces none that is in use. More texts than a connection keeps would else take turns,
// and cost the named statements a round trip each time.
func hasRoom(c *Cache, size, limit int) bool {
	const idleHoldings = 4 // for each statement that is kept
	fitsBesideOthers := c.count < limit && c.bytes+size <= MaxCacheBytes
	oldestIsUnused := c.oldest != nil && int(c.held-c.oldest.held) > idleHoldings*limit
	return fitsBesideOthers || oldestIsUnused
}

// isFreshAt reports whether e can stand for a new Parse.
func (e *entry) isFreshAt(at *Occasion) bool {
	isRecent := e.ddls == at.DDLs && at.Now.Sub(e.parsed) < MaxAge
	return isRecent && !e.distrusted && e.bindsLeft > 0
}

// nameless is the owner of such statements, and has nothing resolved.
var nameless = owned{shape: &shape{state: lost}}

// ReuseUnnamed is ParseUnnamed for a harmless SELECT to a server at rest, outside a block. Unless the Parse is to go AsItIs, it has
// appended what takes its place, and the Bind that must follow gets name.
func (n *Names) ReuseUnnamed(out []byte, c *Cache, text []byte, facts sqltext.Facts, at *Occasion) (_ []byte, name string, _ Reuse) {
	settings := at.Settings.Text()
	settingsMayHaveChanged := c.reading.Change != 0 || c.reading.Call != 0
	if settingsMayHaveChanged || at.Limit == 0 || len(settings) > maxSettingsBytes {
		return out, "", AsItIs
	}
	if n.earlierShape(c, text) != nil { // Its Bind must go through RecallDescription.
		return out, "", AsItIs
	}
	s := n.store
	s.key = append(append(s.key[:0], 1), c.reading.Values...)
	s.key = append(append(s.key, at.SearchPath...), 0)
	s.key = binary.BigEndian.AppendUint16(s.key, uint16(len(settings)))
	s.key = append(s.key, settings...)
	s.key = append(s.key, text...)
	st := s.byKey[string(s.key)]
	e := c.first[st]
	if e != nil && e.isFreshAt(at) {
		e.bindsLeft--
		n.define(text, facts)
		c.use(e, &nameless)
		return out, e.name, Reused
	}
	if e == nil && !hasRoom(c, len(text), at.Limit) {
		return out, "", AsItIs
	}
	if st == nil {
		isWorthKeeping := s.again(s.key, text, at.Now)
		if !isWorthKeeping {
			return out, "", AsItIs
		}
		key := string(s.key)
		st = &Statement{key: key, text: key[len(key)-len(text):], facts: facts}
		s.add(st)
	}
	st.refs++
	defer s.release(st)
	var change op
	n.replace(&change.prior, text, facts, false)
	n.aboutUnnamed(c, &change)
	out, e = c.parse(out, &owned{st: st, shape: nameless.shape}, e, at.Limit, change)
	e.parsed, e.ddls, c.missed = at.Now, at.DDLs, e
	e.bindsLeft = at.maxBinds(text) - 1
	c.use(e, &nameless)
	return out, e.name, Parsing
}

// Unreliable has the statement that was used last on c parsed anew before its next use.
func Unreliable(c *Cache) {
	if c.newest != nil {
		c.newest.distrusted = true
	}
}
