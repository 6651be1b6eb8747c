package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// StatementRiskClass classifies statements by the state that they can leave unnoticed in a session, if they run code that the catalog does not
// know yet.
type StatementRiskClass uint8

// The kinds of statements.
const (
	// AnyStatement is any statement that may run code, even if the session is inspected and reset afterwards. So only the state that would
	// survive this counts for it.
	AnyStatement StatementRiskClass = iota
	// UninspectedRead is a single plain SELECT that writes no rows, and whose side effects were taken from a catalog instead of an
	// inspection of the session. UninspectedWrite is any other text that was treated that way.
	UninspectedRead
	UninspectedWrite
	// StatementKindCount is the number of kinds.
	StatementKindCount
)

// NewEffects holds the side effects that outlast a transaction, and that one catalog shows but an earlier catalog did not. It has an
// element for each kind of statement (StatementRiskClass).
type NewEffects [StatementKindCount]SideEffects

// outlastsTransaction are the effects that a later client of the connection could notice. AdvancesSequence is not among them, because every
// connection counts as having sequence values once any client asks for currval or lastval.
const outlastsTransaction = SetsNamedSettings | SetsAnySetting | SetsComputedName | ChangesSessionObjects | ChangesSQLPrepared | MayTakeSessionLock | LeavesHiddenState | MayLeaveHiddenState | FoldsSessionValue | PlanDependsOnFormats | UsesFDWSession | RunsOpaqueCode

// IsEmpty reports whether no new code can leave any state in a session.
func (n *NewEffects) IsEmpty() bool { return n[AnyStatement].Flags|n[UninspectedWrite].Flags == 0 }

// NewEffectsSince returns the lasting side effects that c shows and an earlier catalog did not. before may be nil.
func (c *Catalog) NewEffectsSince(before *Catalog) (found NewEffects) {
	if c.allEffects.Flags&outlastsTransaction == 0 {
		return found
	}
	if before == nil {
		before = NotLoaded
	}
	found.add(c.commonEffects.lastingEffectsNotIn(before.commonEffects), useRead)
	for _, s := range c.names.slots {
		if s.valueIndex == 0 || s.name == anyName {
			continue
		}
		for as := range c.names.values[s.valueIndex-1].usesWithEffects.each {
			added := c.effectsOfName(s.name, as).lastingEffectsNotIn(before.effectsOfName(s.name, as))
			switch {
			case before == NotLoaded && (as == useCall || as == useAttribute):
				// Without a catalog, the inspection of the session has searched the source of the functions that were called. If these
				// functions counted as new here, the first server connections would be replaced after every start of Fencepost.
			case as == useCall && !before.knowsFunction(s.name):
				found[AnyStatement].Flags |= added.Flags & LeavesHiddenState // The session was inspected after each call of an unknown function.
			default:
				found.add(added, as)
			}
		}
	}
	// A SELECT that the earlier catalog showed as harmless may have been followed by only a reset, without an inspection. A reset alone
	// removes neither SQL prepared statements nor postgres_fdw sessions.
	if before != NotLoaded {
		found[AnyStatement].Flags |= found[UninspectedRead].Flags & (ChangesSQLPrepared | UsesFDWSession)
	}
	return found
}

// add records the side effects that one use of a name has gained, under each StatementRiskClass that can include that use.
func (n *NewEffects) add(added SideEffects, as useKind) {
	n[AnyStatement].Flags |= added.Flags & LeavesHiddenState
	n[UninspectedWrite].Merge(added)
	if as == useRead || as == useCall || as == useAttribute {
		n[UninspectedRead].Merge(added)
	}
}

func (c *Catalog) effectsOfName(name sqltext.Hash, as useKind) SideEffects {
	if e := c.names.get(name); e != nil {
		return c.effects[e.effectsIndex[as]]
	}
	return SideEffects{}
}

// knowsFunction reports whether a function of the database or a built-in one has the name.
func (c *Catalog) knowsFunction(hash sqltext.Hash) bool {
	builtin := builtinWords.get(hash)
	return builtin != nil && builtin.isCallable || c.isCallable(hashedName{hash: hash})
}

// lastingEffectsNotIn returns the effects of r that outlast the transaction, without those that the argument has too.
func (r SideEffects) lastingEffectsNotIn(known SideEffects) SideEffects {
	added := SideEffects{Flags: r.Flags &^ known.Flags & outlastsTransaction}
	for _, setting := range r.ChangedSettings {
		if _, isKnown := slices.BinarySearch(known.ChangedSettings, setting); !isKnown {
			added.Flags |= SetsNamedSettings
			added.ChangedSettings = append(added.ChangedSettings, setting)
		}
	}
	if added.Flags&RunsOpaqueCode != 0 {
		added.GuessedSettings = r.GuessedSettings
	}
	return added
}
