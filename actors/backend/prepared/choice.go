package prepared

import "fencepost/internal/catalog"

// choice is a Chooser's verdict on a statement, with what it depends on.
type choice struct {
	by       catalog.Identity
	chooser  *catalog.Chooser
	refusals uint64
	stays    catalog.Reason
}

// Choose is the verdict on a statement of the client's: why it stays on the primary. A named one is judged once for each catalog.
func Choose(n *Names, ch *catalog.Chooser, c *catalog.Catalog, name []byte) catalog.Reason {
	o := n.find(name)
	switch {
	case len(name) == 0 && n.kept:
		return ch.Choose(c, n.text)
	case o == nil, o.st.isLong():
		return catalog.Unreadable
	}
	if k := &o.st.choice; k.by != c.Identity() || k.chooser != ch || k.refusals != ch.Refusals() {
		*k = choice{c.Identity(), ch, ch.Refusals(), ch.Choose(c, []byte(o.st.text))}
	}
	return o.st.choice.stays
}
