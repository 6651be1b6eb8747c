package catalog

import "fencepost/internal/sqltext"

// table finds something by a name's hash. Every word of a statement is looked up twice, and most are not there: with open addressing
// and a key that is a hash already, that takes a fraction of a map's time.
type table[V any] struct {
	slots  []slot // a power of two, at most half of them in use
	values []V
}

type slot struct {
	name sqltext.Hash
	at   int32 // in values, from 1 on
}

// get returns nil for a name that is not there.
func (t *table[V]) get(name sqltext.Hash) *V {
	if len(t.slots) == 0 {
		return nil
	}
	if s := t.find(name); s.at != 0 {
		return &t.values[s.at-1]
	}
	return nil
}

func (t *table[V]) find(name sqltext.Hash) *slot {
	for i := uint(name); ; i++ {
		if s := &t.slots[i&uint(len(t.slots)-1)]; s.at == 0 || s.name == name {
			return s
		}
	}
}

// put returns the value of a name, which it adds if need be. The pointer is valid until the next put.
func (t *table[V]) put(name sqltext.Hash) *V {
	if 2*len(t.values) >= len(t.slots) {
		old := t.slots
		t.slots = make([]slot, max(16, 2*len(old)))
		for _, s := range old {
			if s.at != 0 {
				*t.find(s.name) = s
			}
		}
	}
	s := t.find(name)
	if s.at == 0 {
		t.values = append(t.values, *new(V))
		*s = slot{name, int32(len(t.values))}
	}
	return &t.values[s.at-1]
}
