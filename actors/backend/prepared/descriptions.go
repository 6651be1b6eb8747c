package prepared

import (
	"bytes"
	"hash/maphash"
	"strings"

	"fencepost/internal/sqltext"
)

// Some drivers have a statement described once, parse its text again later, and still encode and decode values by that description.
// asyncpg does so without its statement cache. On one server only a concurrent migration can break that. But a lagging standby can have
// older columns than the primary for as long as it lags. So for a client that may read there, a statement that it binds without a
// Describe takes the shape that it was last told for the same text. The usual comparison of shapes does the rest.

// description is what a client was told about a text, and in which holding.
type description struct {
	shape      *shape
	connection uint64 // Cache.id
	held       uint32 // Cache.held
}

// keptDescriptions is how many texts a client's descriptions cover at least. They cover at most twice as many.
const keptDescriptions = 256

// descriptions are a client's latest ones, by the hash of their SQL.
type descriptions struct {
	newer, older map[uint64]description
	hasForgotten bool
}

func (d *descriptions) put(key uint64, told description) {
	if d.newer == nil || len(d.newer) >= keptDescriptions {
		d.hasForgotten = d.older != nil
		d.older = d.newer
		d.newer = map[uint64]description{}
	}
	d.newer[key] = told
}

// get returns the description of a text, and keeps it among the latest.
func (d *descriptions) get(key uint64) (told description, found bool) {
	if told, found = d.newer[key]; found {
		return told, true
	}
	if told, found = d.older[key]; found {
		d.put(key, told)
	}
	return told, found
}

// splitText returns the key of a Parse's text among the descriptions, and its list of parameter types.
func (n *Names) splitText(text []byte) (key uint64, types []byte) {
	sql, types, _ := bytes.Cut(text, []byte{0})
	return maphash.Bytes(n.store.Seed, sql), types
}

// RememberDescription is called just before the client's Describe of a statement that the server has. It appends what must precede that.
func (n *Names) RememberDescription(out []byte, c *Cache, name []byte) []byte {
	facts := n.Facts(name)
	if !n.HasText(name) || facts.Kind == sqltext.Write || facts.Is(sqltext.Borrows) {
		return out
	}
	told := description{connection: c.id, held: c.held}
	if o := n.find(name); o != nil {
		o.isShapeSettled = true
		told.shape = o.shape
	} else {
		told.shape = new(shape)
		out = c.describe(out, "", told.shape)
	}
	if n.descriptions == nil {
		n.descriptions = new(descriptions)
	}
	key, _ := n.splitText(n.Text(name))
	n.descriptions.put(key, told)
	return out
}

// HasDescriptions reports whether RememberDescription has kept any.
func (n *Names) HasDescriptions() bool { return n.descriptions != nil }

// HasForgottenDescriptions reports whether the client was told more descriptions than are kept. n may be nil.
func (n *Names) HasForgottenDescriptions() bool {
	return n != nil && n.descriptions != nil && n.descriptions.hasForgotten
}

// LacksDescription reports whether a Bind could not be compared with what the client was told. It is for a client that
// HasForgottenDescriptions. text is that of a Parse that is yet to define the name, or nil.
func (n *Names) LacksDescription(name, text []byte) bool {
	if text == nil {
		if n.hasOwnShape(name) {
			return false
		}
		text = n.Text(name)
	}
	key, _ := n.splitText(text)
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

// RecallDescription is called for a Bind, before Need or NeedUnnamed. describesPortal says that the client asks for the columns itself.
func (n *Names) RecallDescription(c *Cache, name []byte, describesPortal bool) {
	if len(name) == 0 {
		if !describesPortal {
			n.recallForUnnamed(c)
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
	if told := n.earlierShape(c, n.Text(name)); told != nil {
		o.shape = told
	}
}

func (n *Names) recallForUnnamed(c *Cache) {
	if !n.kept || n.described {
		return
	}
	told := n.earlierShape(c, n.text)
	if told == nil {
		return
	}
	n.resolveTypes([]byte(told.types.Value()))
	n.described = true
	n.columns = told.columns
	n.here = false // NeedUnnamed then parses the text with those types, and compares its columns.
}

// earlierShape returns what the client was told about a text in an earlier holding, or nil.
func (n *Names) earlierShape(c *Cache, text []byte) *shape {
	if n.descriptions == nil {
		return nil
	}
	key, declared := n.splitText(text)
	told, found := n.descriptions.get(key)
	isOfThisHolding := told.connection == c.id && told.held == c.held
	if !found || isOfThisHolding || told.shape.state != known || !typesAgree(declared, told.shape.types.Value()) {
		return nil
	}
	return told.shape
}

// typesAgree reports whether each type that a Parse declares is the resolved one. Both lists begin with their length.
func typesAgree(declared []byte, resolved string) bool {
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
