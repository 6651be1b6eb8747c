package catalog

// effectsInterner assigns IDs to SideEffects values, so that objects can share them. A large database has many objects, but only a few
// distinct SideEffects. The ID 0 stands for no side effects.
type effectsInterner struct {
	all       pagedList[SideEffects]
	idByFlags map[EffectFlags]int32 // the IDs of the values that name no settings
	unions    map[[2]int32]int32
	listBytes int64 // the size of the lists of setting names that union has allocated
}

func (s *effectsInterner) get(id int32) SideEffects {
	if id == 0 {
		return SideEffects{}
	}
	return *s.all.at(id)
}

func (s *effectsInterner) intern(r SideEffects) int32 {
	if r.Flags == 0 {
		return 0
	}
	if r.Flags&RunsOpaqueCode != 0 {
		r.Flags |= AdvancesSequence | sessionDependent
	}
	if r.namesSettings() {
		return s.all.add(r)
	}
	if s.idByFlags[r.Flags] == 0 {
		s.idByFlags[r.Flags] = s.all.add(r)
	}
	return s.idByFlags[r.Flags]
}

// union returns the ID of the merged side effects of two IDs. It returns first if second adds nothing to it.
func (s *effectsInterner) union(first, second int32) int32 {
	switch {
	case first == second, second == 0:
		return first
	case first == 0:
		return second
	}
	if id, found := s.unions[[2]int32{first, second}]; found {
		return id
	}
	a, b := s.get(first), s.get(second)
	id, sum := first, a
	if sum.Merge(b) {
		id = s.intern(sum)
		s.countNewListBytes(sum.ChangedSettings, a.ChangedSettings, b.ChangedSettings)
		s.countNewListBytes(sum.GuessedSettings, a.GuessedSettings, b.GuessedSettings)
	}
	s.unions[[2]int32{first, second}] = id
	return id
}

func (s *effectsInterner) countNewListBytes(names, first, second []string) {
	if backingArrayOf(names) != backingArrayOf(first) && backingArrayOf(names) != backingArrayOf(second) {
		s.listBytes += sliceBytes(names)
	}
}

// backingArrayOf returns the address of a list's first element, or nil. Lists that share their memory give the same result.
func backingArrayOf(names []string) *string {
	if len(names) == 0 {
		return nil
	}
	return &names[0]
}
