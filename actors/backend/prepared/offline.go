package prepared

import "fencepost/internal/pgerr"

// Known is Text for a statement that the client has now; empty for any other.
func (n *Names) Known(name []byte) []byte {
	if len(name) == 0 && !n.kept {
		return nil
	}
	return n.Text(name)
}

// Define is a Parse without a server, for the ROLLBACK or COMMIT that ends a lost block. No op may be open.
func (n *Names) Define(name, text []byte, env string) *pgerr.Error {
	switch {
	case len(name) == 0:
		n.DefineUnnamed(text)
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

// Forget is a Close without a server.
func (n *Names) Forget(name []byte) {
	if len(name) == 0 {
		n.Queried()
		return
	}
	n.remove(string(significant(name)))
}
