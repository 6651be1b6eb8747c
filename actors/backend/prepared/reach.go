package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
)

// Reach is request.ReachOf a statement of the client's. known is false if the statement exists and its text is not kept.
func (n *Names) Reach(c *catalog.Catalog, name []byte) (r catalog.Reach, known bool) {
	if len(name) == 0 {
		if !n.kept {
			return r, !n.exists
		}
		return request.ReachOf(c, n.text), true
	}
	o := n.find(name)
	if o == nil {
		return r, true // no server has it, unless SQL has made it
	}
	if c == nil || o.st.reachBy != c.Identity() {
		o.st.reach = request.ReachOf(c, []byte(o.st.text))
		o.st.reachBy = c.Identity()
	}
	return o.st.reach, true
}

// ReachOfDroppedText returns what was found in the unnamed statement's text before that was dropped, or nil if it was never analysed.
func (n *Names) ReachOfDroppedText() *catalog.Reach { return n.reach }
