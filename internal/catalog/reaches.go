package catalog

// reachSet gives numbers to values of Reach. A large database has many objects, but they reach only a few different things.
// The number 0 is the Reach that does nothing.
type reachSet struct {
	all       list[Reach]
	byEffects map[Effects]int32 // those without names of settings
	unions    map[[2]int32]int32
	listBytes int64 // of the lists of names that union has made
}

func (s *reachSet) get(id int32) Reach {
	if id == 0 {
		return Reach{}
	}
	return *s.all.at(id)
}

func (s *reachSet) put(r Reach) int32 {
	if r.Does == 0 {
		return 0
	}
	if r.Does&Opaque != 0 {
		r.Does |= Draws | depends
	}
	if r.hasNames() {
		return s.all.add(r)
	}
	if s.byEffects[r.Does] == 0 {
		s.byEffects[r.Does] = s.all.add(r)
	}
	return s.byEffects[r.Does]
}

// union returns first itself if second adds nothing to it.
func (s *reachSet) union(first, second int32) int32 {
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
	if sum.Add(b) {
		id = s.put(sum)
		s.countIfNew(sum.Settings, a.Settings, b.Settings)
		s.countIfNew(sum.Guesses, a.Guesses, b.Guesses)
	}
	s.unions[[2]int32{first, second}] = id
	return id
}

func (s *reachSet) countIfNew(names, first, second []string) {
	if storageOf(names) != storageOf(first) && storageOf(names) != storageOf(second) {
		s.listBytes += sliceBytes(names)
	}
}

// storageOf is equal for lists that share their memory.
func storageOf(names []string) *string {
	if len(names) == 0 {
		return nil
	}
	return &names[0]
}
