package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
)

// foundReach is the reach of a text by one catalog.
type foundReach struct {
	catalog.Reach
	by catalog.Identity // nil if the reach is not known yet
}

func (f *foundReach) isBy(c *catalog.Catalog) bool { return c != nil && f.by == c.Identity() }

// under returns the reach of a text that is too long to be analysed again at once, and reports whether c has found it.
func (f *foundReach) under(c *catalog.Catalog) (r catalog.Reach, known bool) {
	if f.isBy(c) {
		return f.Reach, true
	}
	r = f.Reach
	r.Does |= catalog.Opaque
	if c.All().Does&catalog.Sticks != 0 { // The text may reach that code by now.
		r.Does |= catalog.MayStick
	}
	return r, false
}

// Reach is request.ReachOf a statement of the client's. known is false if the statement exists, and its text is not kept or is long and
// was analysed with another catalog. The result may then lack something.
func (n *Names) Reach(c *catalog.Catalog, name []byte) (r catalog.Reach, known bool) {
	if len(name) == 0 {
		switch {
		case n.reach != nil && n.exists:
			return n.reach.under(c)
		case !n.kept:
			return r, !n.exists
		}
		return request.ReachOf(c, n.text), true
	}
	o := n.find(name)
	switch {
	case o == nil:
		return r, true // no server has it, unless SQL has made it
	case o.st.reach.isBy(c):
	case o.st.isLong():
		return o.st.reach.under(c)
	default:
		o.st.reach = foundReach{request.ReachOf(c, []byte(o.st.text)), c.Identity()}
	}
	return o.st.reach.Reach, true
}
