package catalog

import "fencepost/internal/sqltext"

// HasNewHiddenStateSince reports whether a statement can leave hidden state according to c, although it could not according to an earlier
// catalog. No inspection has found such state, and no reset has removed it. before may be nil.
func (c *Catalog) HasNewHiddenStateSince(before *Catalog) bool {
	if c.allEffects.Flags&LeavesHiddenState == 0 {
		return false
	}
	if before == nil {
		before = NotLoaded
	}
	isNew := func(now, earlier SideEffects) bool { return now.Flags&^earlier.Flags&LeavesHiddenState != 0 }
	if isNew(c.commonEffects, before.commonEffects) {
		return true
	}
	for _, s := range c.names.slots {
		if s.valueIndex == 0 || s.name == anyName {
			continue
		}
		for as := range c.names.values[s.valueIndex-1].usesWithEffects.each {
			// Without a catalog, the inspection has searched the source of the functions that were called. If these functions counted as
			// new, the first server connections would be replaced after every start of Fencepost.
			wasSearched := before == NotLoaded && (as == useCall || as == useAttribute)
			if !wasSearched && isNew(c.effectsOfName(s.name, as), before.effectsOfName(s.name, as)) {
				return true
			}
		}
	}
	return false
}

func (c *Catalog) effectsOfName(name sqltext.Hash, as useKind) SideEffects {
	if e := c.names.get(name); e != nil {
		return c.effects[e.effectsIndex[as]]
	}
	return SideEffects{}
}
