package catalog

import "fencepost/internal/sqltext"

// nameTable is a hash table whose keys are the hashes of names. Every word of a statement is looked up twice, and most lookups miss. With
// open addressing and a key that is already a hash, a lookup takes a fraction of the time that a Go map needs.
type nameTable[V any] struct {
	slots  []nameSlot // the length is a power of two; at most half of the slots are in use
	values []V
}

type nameSlot struct {
	name       sqltext.Hash
	valueIndex int32 // index in values plus 1; 0 for an empty slot
}

// get returns nil for a name that is not there.
func (t *nameTable[V]) get(name sqltext.Hash) *V {
	if len(t.slots) == 0 {
		return nil
	}
	if s := t.findSlot(name); s.valueIndex != 0 {
		return &t.values[s.valueIndex-1]
	}
	return nil
}

func (t *nameTable[V]) findSlot(name sqltext.Hash) *nameSlot {
	for i := uint(name); ; i++ {
		if s := &t.slots[i&uint(len(t.slots)-1)]; s.valueIndex == 0 || s.name == name {
			return s
		}
	}
}

// getOrAdd returns the value for a name, and first adds a zero value if the name is missing. The pointer is valid until the next getOrAdd.
func (t *nameTable[V]) getOrAdd(name sqltext.Hash) *V {
	if 2*len(t.values) >= len(t.slots) {
		old := t.slots
		t.slots = make([]nameSlot, max(16, 2*len(old)))
		for _, s := range old {
			if s.valueIndex != 0 {
				*t.findSlot(s.name) = s
			}
		}
	}
	s := t.findSlot(name)
	if s.valueIndex == 0 {
		t.values = append(t.values, *new(V))
		*s = nameSlot{name, int32(len(t.values))}
	}
	return &t.values[s.valueIndex-1]
}
