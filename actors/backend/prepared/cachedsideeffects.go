package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
)

// cachedSideEffects holds the side effects of a prepared statement's SQL, as determined with one particular catalog.
type cachedSideEffects struct {
	catalog.SideEffects
	catalogID catalog.InstanceID // nil if the side effects are not known yet
}

func (f *cachedSideEffects) isFromCatalog(c *catalog.Catalog) bool {
	return c != nil && f.catalogID == c.InstanceID()
}

// estimateFor returns the cached side effects of SQL that is too long to be analysed again at once. known is true if they were determined
// with the catalog c. Otherwise the result also has the flag RunsOpaqueCode, which marks code that cannot be analysed.
func (f *cachedSideEffects) estimateFor(c *catalog.Catalog) (r catalog.SideEffects, known bool) {
	if f.isFromCatalog(c) {
		return f.SideEffects, true
	}
	r = f.SideEffects
	r.Flags |= catalog.RunsOpaqueCode
	if c.UnionOfAllEffects().Flags&catalog.LeavesHiddenState != 0 { // The text may by now call code that leaves hidden state.
		r.Flags |= catalog.MayLeaveHiddenState
	}
	return r, false
}

// SideEffects returns the result of request.IndirectEffectsOf for one of the client's statements. known is false if the statement's text is not
// kept, or if the text is long and was analysed with another catalog. The result may then be incomplete.
func (n *Names) SideEffects(c *catalog.Catalog, name []byte) (r catalog.SideEffects, known bool) {
	if len(name) == 0 {
		switch {
		case n.sideEffects != nil && n.exists:
			return n.sideEffects.estimateFor(c)
		case !n.hasText:
			return r, !n.exists
		}
		return request.IndirectEffectsOf(c, n.text), true
	}
	o := n.find(name)
	switch {
	case o == nil:
		return r, true // No server has this statement, unless SQL's PREPARE has created it.
	case o.st.reach.isFromCatalog(c):
	case o.st.isLong():
		return o.st.reach.estimateFor(c)
	default:
		o.st.reach = cachedSideEffects{request.IndirectEffectsOf(c, []byte(o.st.text)), c.InstanceID()}
	}
	return o.st.reach.SideEffects, true
}
