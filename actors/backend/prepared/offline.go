package prepared

import (
	"maps"
	"slices"

	"fencepost/internal/pgerr"
)

// Known is Text for a statement that the client has now; empty for any other.
func (n *Names) Known(name []byte) []byte {
	if len(name) == 0 && !n.hasText {
		return nil
	}
	return n.Text(name)
}

// Define is a Parse without a server, for the ROLLBACK or COMMIT that ends a lost block. No op may be open.
func (n *Names) Define(name, text []byte, env string) *pgerr.Error {
	switch {
	case len(name) == 0:
		n.DefineUnnamedLocally(text)
		return nil
	case n.Has(name):
		return pgerr.DuplicateStatement(string(name))
	case !n.hasRoomFor(name, len(text)):
		return pgerr.TooManyStatements()
	}
	st := n.store.intern(env, text)
	defer n.store.release(st)
	if !n.store.Budget.Fits(st.cost(len(name))) {
		return pgerr.TooManyStatements()
	}
	n.add(&owned{name: string(significant(name)), st: st, shape: &shape{state: lost}, holding: new(holding)})
	return nil
}

// AppendParses appends the messages that give a server all statements under the client's own names. Each name is closed first, because
// the connection may have it from an earlier client if server_reset_query is empty.
func (n *Names) AppendParses(out []byte) []byte {
	for _, name := range slices.Sorted(maps.Keys(n.byName)) {
		out = appendClose(out, name)
		out = appendParse(out, name, n.byName[name].st.text)
	}
	if n.hasText {
		out = appendParse(out, "", n.text)
	}
	return out
}

// Forget is a Close without a server.
func (n *Names) Forget(name []byte) {
	if len(name) == 0 {
		n.NoteSimpleQuery()
		return
	}
	n.remove(string(significant(name)))
}
