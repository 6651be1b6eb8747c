package prepared

import (
	"strings"

	"fencepost/internal/sqltext"
)

// CanPrepareUnderClientName reports whether the client has a statement of this name that SQL's PREPARE could also have created. Any other
// statement, such as COMMIT, would do more than Fencepost expects of an EXECUTE. It is false for a name that begins with Prefix, which a
// shared statement could have too.
func (n *Names) CanPrepareUnderClientName(name string) bool {
	o := n.byName[name]
	if o == nil || strings.HasPrefix(name, Prefix) {
		return false
	}
	return o.st.facts.Has(sqltext.SingleDML) || o.st.facts.Kind == sqltext.KindSelect
}

// PrepareUnderClientName appends the messages that give the server a copy of a client's statement under the client's own name.
// CanPrepareUnderClientName must be true. The caller must call CloseUnderClientName before another client gets the connection.
func (n *Names) PrepareUnderClientName(out []byte, c *Cache, name string) []byte {
	return n.parseUnderClientName(out, c, name, n.byName[name].typedText())
}

// DescribeUnderClientName appends a Describe of the statement that PrepareUnderClientName has sent under the client's own name. Cache.Asked
// then returns true until the server has created or refused that statement.
func (c *Cache) DescribeUnderClientName(out []byte, name string) []byte {
	return c.describe(out, name, new(shape))
}

// CloseUnderClientName appends a Close of the copy or placeholder that the server has under the client's own name. It appends nothing if
// the client has closed its statement, because the copy is gone then, and SQL's PREPARE may have taken the name.
func (n *Names) CloseUnderClientName(out []byte, name string) []byte {
	if n.byName[name] == nil {
		return out
	}
	return appendClose(out, name)
}

// placeholderText is the text of a Parse with no SQL and one parameter of the type trigger (OID 2279). A server accepts an empty statement
// even in a failed transaction, and takes no snapshot and no lock for it. No value has the type trigger, so an EXECUTE of the placeholder
// fails, and cannot be mistaken for a run of the client's statement.
const placeholderText = "\x00" + "\x00\x01" + "\x00\x00\x08\xe7"

// CanHavePlaceholder reports whether AppendPlaceholder may give the server an empty statement of this name.
// It may if the client has a statement of this name, and no statement that clients share on the server can have the same name.
func (n *Names) CanHavePlaceholder(name string) bool {
	return n.byName[name] != nil && !strings.HasPrefix(name, Prefix)
}

// AppendPlaceholder appends the messages that give the server an empty statement under the client's own name, for a DEALLOCATE to drop or
// for pg_prepared_statements to show. The caller must call CloseUnderClientName before another client gets the connection.
func (n *Names) AppendPlaceholder(out []byte, c *Cache, name string) []byte {
	return n.parseUnderClientName(out, c, name, placeholderText)
}

// parseUnderClientName appends a Parse under the name of one of the client's statements, after a Close in case the server has that name already.
func (n *Names) parseUnderClientName(out []byte, c *Cache, name, text string) []byte {
	n.byName[name].mayBeExposed = true
	c.sent(addedClose, op{})
	c.sent(addedParse, op{})
	return appendParse(appendClose(out, name), name, text)
}
