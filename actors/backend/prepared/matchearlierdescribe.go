package prepared

import (
	"bytes"
	"hash/maphash"
	"strings"

	"fencepost/internal/sqltext"
)

// Some drivers have a statement described once, parse its text again later, and still encode and decode values by the first description.
// asyncpg does that when its statement cache is off. On a single server only a concurrent migration can make the description wrong. But a
// lagging standby can have older columns than the primary for as long as it lags. So if a client may read on standbys and binds a statement
// without a Describe, the statement takes the shape that was last described to the client for the same text. The usual comparison of shapes
// then detects any difference.

// sentDescription holds the parameter types and columns that a client was told for a statement's SQL, with the lease in which it was told.
type sentDescription struct {
	shape       *shape
	cacheID     uint64 // Cache.id
	leaseNumber uint32 // Cache.held
}

// minKeptDescriptions is the number of most recent descriptions that a describeHistory always keeps. It keeps at most twice as many.
const minKeptDescriptions = 256

// describeHistory holds the latest descriptions that were sent to one client, keyed by the hash of their SQL.
type describeHistory struct {
	newer, older map[uint64]sentDescription
	hasEvicted   bool
}

func (d *describeHistory) put(key uint64, told sentDescription) {
	if d.newer == nil || len(d.newer) >= minKeptDescriptions {
		d.hasEvicted = d.older != nil
		d.older = d.newer
		d.newer = map[uint64]sentDescription{}
	}
	d.newer[key] = told
}

// get returns the description for a key, and keeps that description from being evicted next.
func (d *describeHistory) get(key uint64) (told sentDescription, found bool) {
	told, found = d.newer[key]
	if found {
		return told, true
	}
	told, found = d.older[key]
	if found {
		d.put(key, told)
	}
	return told, found
}

// hashAndParamTypes splits the text of a Parse. It returns the SQL's key in the describeHistory, and the declared list of parameter types.
func (n *Names) hashAndParamTypes(text []byte) (key uint64, types []byte) {
	sql, types, _ := bytes.Cut(text, []byte{0})
	return maphash.Bytes(n.store.Seed, sql), types
}

// RememberDescription records the parameter types and columns that the client is about to get in answer to its Describe. It must be called
// just before the client's Describe of a statement that the server has. It appends the messages that must precede the Describe. It does
// nothing if the statement's SQL is not kept, is of sqltext.KindOther, or is a FETCH or EXECUTE.
func (n *Names) RememberDescription(out []byte, c *Cache, name []byte) []byte {
	facts := n.Facts(name)
	if !n.HasText(name) || facts.Kind == sqltext.KindOther || facts.Has(sqltext.FetchOrExecute) {
		return out
	}
	told := sentDescription{cacheID: c.id, leaseNumber: c.held}
	if o := n.find(name); o != nil {
		o.isShapeSettled = true
		told.shape = o.shape
	} else {
		told.shape = new(shape)
		out = c.describe(out, "", told.shape)
	}
	if n.descriptions == nil {
		n.descriptions = new(describeHistory)
	}
	key, _ := n.hashAndParamTypes(n.Text(name))
	n.descriptions.put(key, told)
	return out
}

// HasDescriptions reports whether RememberDescription has recorded any description.
func (n *Names) HasDescriptions() bool { return n.descriptions != nil }

// HasEvictedDescriptions reports whether some of the answers to Describe that RememberDescription recorded for the client have been dropped
// to make room. n may be nil.
func (n *Names) HasEvictedDescriptions() bool {
	return n != nil && n.descriptions != nil && n.descriptions.hasEvicted
}

// LacksDescription reports whether a Bind of the statement would be checked against the answer to an earlier Describe, but no such answer
// is remembered. Call it only if HasEvictedDescriptions is true. If a Parse that defines the name has not been processed yet, text is the
// text of that Parse. Otherwise text is nil.
func (n *Names) LacksDescription(name, text []byte) bool {
	if text == nil {
		if n.hasOwnShape(name) {
			return false
		}
		text = n.Text(name)
	}
	key, _ := n.hashAndParamTypes(text)
	_, found := n.descriptions.get(key)
	return !found
}

func (n *Names) hasOwnShape(name []byte) bool {
	if len(name) == 0 {
		return n.described
	}
	o := n.find(name)
	return o == nil || o.isShapeSettled
}

// AdoptEarlierDescribedTypes gives a statement the parameter types and columns that were described to the client for the same SQL in an
// earlier lease, so that a difference on this server is detected. It is called for a Bind, before Need or EnsureUnnamedOnBackend.
// describesPortal says that the client asks for the columns itself, and then no earlier description is applied.
func (n *Names) AdoptEarlierDescribedTypes(c *Cache, name []byte, describesPortal bool) {
	if len(name) == 0 {
		if !describesPortal {
			n.applyEarlierDescriptionToUnnamed(c)
		}
		return
	}
	o := n.find(name)
	if o == nil || o.isShapeSettled {
		return
	}
	o.isShapeSettled = true
	if describesPortal {
		return
	}
	if told := n.shapeFromEarlierLease(c, n.Text(name)); told != nil {
		o.shape = told
	}
}

func (n *Names) applyEarlierDescriptionToUnnamed(c *Cache) {
	if !n.hasText || n.described {
		return
	}
	told := n.shapeFromEarlierLease(c, n.text)
	if told == nil {
		return
	}
	n.setUnnamedParamTypes([]byte(told.types.Value()))
	n.described = true
	n.columnsHash = told.columns
	n.here = false // EnsureUnnamedOnBackend then parses the text with those types, and compares its columns.
}

// shapeFromEarlierLease returns the parameter types and columns that were described to the client for the same SQL in an earlier lease, or
// nil.
func (n *Names) shapeFromEarlierLease(c *Cache, text []byte) *shape {
	if n.descriptions == nil {
		return nil
	}
	key, declared := n.hashAndParamTypes(text)
	told, found := n.descriptions.get(key)
	isOfThisHolding := told.cacheID == c.id && told.leaseNumber == c.held
	if !found || isOfThisHolding || told.shape.state != known || !paramTypesMatch(declared, told.shape.types.Value()) {
		return nil
	}
	return told.shape
}

// paramTypesMatch reports whether each parameter type that a Parse declares equals the resolved type. Both lists begin with their length.
func paramTypesMatch(declared []byte, resolved string) bool {
	const countSize, oidSize, undeclared = 2, 4, "\x00\x00\x00\x00"
	if len(declared) > len(resolved) {
		return false
	}
	for at := countSize; at+oidSize <= len(declared); at += oidSize {
		if oid := string(declared[at : at+oidSize]); oid != undeclared && !strings.HasPrefix(resolved[at:], oid) {
			return false
		}
	}
	return true
}
