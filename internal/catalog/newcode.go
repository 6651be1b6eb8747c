package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// Usage is a kind of statement, as far as that decides what it can leave unnoticed in a session if the catalog lacks some code.
type Usage uint8

// The kinds of statements.
const (
	// AnyUsage includes the statements after which the session is inspected and reset. They can only leave what no reset removes.
	AnyUsage Usage = iota
	// TrustedRead is a SELECT that a catalog has judged, and TrustedWrite any other statement that it has judged.
	TrustedRead
	TrustedWrite
	// UsageCount is the number of kinds.
	UsageCount
)

// NewCode says, for each Usage, what statements can leave in a session by one catalog and could not by an earlier one.
type NewCode [UsageCount]Reach

// outlastsTransaction are the effects that a later client of the connection could notice. Draws is not among them, because every
// connection counts as having sequence values once any client asks for such values.
const outlastsTransaction = Sets | SetsAny | SetsComputed | Keeps | Prepares | TakesLocks | Sticks | MayStick | Folds | Converts | Remote | Opaque

// IsEmpty reports whether there is no new code that leaves anything.
func (n *NewCode) IsEmpty() bool { return n[AnyUsage].Does|n[TrustedWrite].Does == 0 }

// NewCodeSince compares the catalog with an earlier one, which may be nil.
func (c *Catalog) NewCodeSince(before *Catalog) (found NewCode) {
	if c.all.Does&outlastsTransaction == 0 {
		return found
	}
	if before == nil {
		before = None
	}
	found.add(c.always.beyond(before.always), read)
	for _, s := range c.names.slots {
		if s.at == 0 || s.name == anyName {
			continue
		}
		for as := range c.names.values[s.at-1].reaches.each {
			added := c.reachOfName(s.name, as).beyond(before.reachOfName(s.name, as))
			switch {
			case before == None && (as == call || as == attribute):
				// The inspection has searched the source of the functions that were called. Counting them here would replace
				// the first connections after every start.
			case as == call && !before.knowsFunction(s.name):
				found[AnyUsage].Does |= added.Does & Sticks // Each call of an unknown function was inspected.
			default:
				found.add(added, as)
			}
		}
	}
	if before != None { // A SELECT that the earlier catalog showed as harmless may have had only a reset, which leaves some of this.
		found[AnyUsage].Does |= found[TrustedRead].Does & (Prepares | Remote)
	}
	return found
}

// add notes what a name has gained in a role.
func (n *NewCode) add(added Reach, as role) {
	n[AnyUsage].Does |= added.Does & Sticks
	n[TrustedWrite].Add(added)
	if as == read || as == call || as == attribute {
		n[TrustedRead].Add(added)
	}
}

func (c *Catalog) reachOfName(name sqltext.Hash, as role) Reach {
	if e := c.names.get(name); e != nil {
		return c.reaches[e.at[as]]
	}
	return Reach{}
}

// knowsFunction reports whether a function of the database or a built-in one has the name.
func (c *Catalog) knowsFunction(hash sqltext.Hash) bool {
	builtin := words.get(hash)
	return builtin != nil && builtin.callable || c.callable(name{hash: hash})
}

// beyond returns what r can leave in a session and known cannot.
func (r Reach) beyond(known Reach) Reach {
	added := Reach{Does: r.Does &^ known.Does & outlastsTransaction}
	for _, setting := range r.Settings {
		if _, isKnown := slices.BinarySearch(known.Settings, setting); !isKnown {
			added.Does |= Sets
			added.Settings = append(added.Settings, setting)
		}
	}
	if added.Does&Opaque != 0 {
		added.Guesses = r.Guesses
	}
	return added
}
