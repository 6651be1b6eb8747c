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
	o := n.byName[name]
	o.mayBeExposed = true
	c.sent(addedClose, op{})
	c.sent(addedParse, op{})
	return appendParse(appendClose(out, name), name, o.typedText())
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
