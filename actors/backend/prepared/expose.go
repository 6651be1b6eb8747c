package prepared

import (
	"strings"

	"fencepost/internal/sqltext"
)

// CanExpose reports whether the client has a statement of this name that SQL's PREPARE could have made too. Another one, such as
// COMMIT, would do more than Fencepost expects of an EXECUTE.
func (n *Names) CanExpose(name string) bool {
	o := n.byName[name]
	if o == nil || strings.HasPrefix(name, Prefix) {
		return false
	}
	return o.st.facts.Is(sqltext.Plain) || o.st.facts.Kind == sqltext.Select
}

// Expose appends what gives the server a copy of such a statement under the client's own name. The caller must Conceal the copy
// before another client gets the connection.
func (n *Names) Expose(out []byte, c *Cache, name string) []byte {
	return n.occupy(out, c, name, n.byName[name].typedText())
}

// AwaitExposed appends a Describe of that copy, so that the cache has Asked until the server has made or refused it.
func (c *Cache) AwaitExposed(out []byte, name string) []byte {
	return c.describe(out, name, new(shape))
}

// Conceal appends the Close of that copy. If the client has closed its statement, the copy is gone, and SQL's PREPARE may have taken the name.
func (n *Names) Conceal(out []byte, name string) []byte {
	if n.byName[name] == nil {
		return out
	}
	return appendClose(out, name)
}

// placeholderText is the text of a Parse with no SQL and one parameter of the type trigger (OID 2279). A server accepts an empty
// statement even in a failed transaction, and takes no snapshot and no lock for it. No value has that type, so an EXECUTE of the
// placeholder fails, and cannot pass for a run of the client's statement.
const placeholderText = "\x00" + "\x00\x01" + "\x00\x00\x08\xe7"

// CanHavePlaceholder reports whether the client has a statement of this name, and no shared statement can have the same name.
func (n *Names) CanHavePlaceholder(name string) bool {
	return n.byName[name] != nil && !strings.HasPrefix(name, Prefix)
}

// AppendPlaceholder appends the messages that give the server an empty statement under the client's own name, for a DEALLOCATE to drop.
// The caller must Conceal the placeholder before another client gets the connection.
func (n *Names) AppendPlaceholder(out []byte, c *Cache, name string) []byte {
	return n.occupy(out, c, name, placeholderText)
}

// occupy appends a Parse under the name of one of the client's statements, after a Close in case the server has that name already.
func (n *Names) occupy(out []byte, c *Cache, name, text string) []byte {
	n.byName[name].mayBeExposed = true
	c.sent(addedClose, op{})
	c.sent(addedParse, op{})
	return appendParse(appendClose(out, name), name, text)
}
