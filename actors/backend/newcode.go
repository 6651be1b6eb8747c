package backend

import (
	"slices"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/mono"
)

// DDL that bypasses Fencepost can make a statement leave state, although the catalog shows it as harmless. So a backend remembers when
// it was used. When a later catalog has new code, all that this code can leave becomes Residue of the clients that may have run it.

// Usages is a set of catalog.Usage.
type Usages [catalog.UsageCount]bool

// usedUntil has, for each catalog.Usage, the end of the last transaction with such a statement. It is 0 if there was none.
type usedUntil [catalog.UsageCount]mono.Time

func (u *usedUntil) lastTrusted() mono.Time {
	return max(u[catalog.TrustedRead], u[catalog.TrustedWrite])
}

// mayHaveRun returns the part of the new code that the statements may have run.
func (u *usedUntil) mayHaveRun(d *watch.Discovery) (reach catalog.Reach) {
	for usage, until := range u {
		if until != 0 && until >= d.CreatedAfter {
			reach.Add(d.Code[usage])
		}
	}
	return reach
}

// exposure is what a backend knows about its use while the catalog may have lacked some code.
type exposure struct {
	// own is the use by the LastClient, and foreign that by the clients before it.
	own, foreign usedUntil
	// reviewed is the FoundAt of the last discovery that was taken into account.
	reviewed mono.Time
	// removed is the residue that was removed after the last trusted statement in foreign.
	removed Residue
	// hasUnseenOwnState says that the LastClient, and nobody before it, may have run new code.
	hasUnseenOwnState bool
	mayHoldLocks      bool
	// inheritedSettings are those that new code may have set for an earlier client.
	inheritedSettings []string
}

func (e *exposure) changeClient() {
	if e.own.lastTrusted() != 0 {
		e.removed = 0
	}
	for usage, until := range e.own {
		e.foreign[usage] = max(e.foreign[usage], until)
	}
	e.own = usedUntil{}
	e.hasUnseenOwnState = false
}

func (e *exposure) noteRemoved(removed Residue) {
	e.removed |= removed
	if removed.Has(UnlistedSettings) {
		e.inheritedSettings = nil
	}
}

// NoteUsages notes that a transaction of the LastClient with such statements has just ended. The set must not be empty.
func (b *Backend) NoteUsages(usages *Usages) {
	own, now := &b.exposure.own, b.clock.Now()
	own[catalog.AnyUsage] = now
	if usages[catalog.TrustedRead] {
		own[catalog.TrustedRead] = now
	}
	if usages[catalog.TrustedWrite] {
		own[catalog.TrustedWrite] = now
	}
}

// ReviewNewCode turns the watch's latest discoveries into residue. It must be called between transactions.
func (b *Backend) ReviewNewCode(w *watch.Watch) {
	found := w.DiscoveriesAfter(b.exposure.reviewed)
	for i := range found {
		b.review(&found[i])
	}
}

func (b *Backend) review(d *watch.Discovery) {
	e := &b.exposure
	e.reviewed = d.FoundAt
	own, foreign := e.own.mayHaveRun(d), e.foreign.mayHaveRun(d)
	inherited := b.residueOfNewCode(foreign.Does) &^ e.removed
	b.ownResidue |= b.residueOfNewCode(own.Does)
	b.foreignResidue |= inherited
	e.hasUnseenOwnState = (e.hasUnseenOwnState || own.Does != 0) && inherited == 0
	e.mayHoldLocks = e.mayHoldLocks || (own.Does|foreign.Does)&catalog.TakesLocks != 0
	if inherited.Has(UnlistedSettings) {
		e.inheritedSettings = slices.Concat(e.inheritedSettings, foreign.Settings, foreign.Guesses)
		if foreign.Does&(catalog.SetsAny|catalog.SetsComputed|catalog.Opaque) != 0 {
			e.inheritedSettings = append(e.inheritedSettings, "role")
		}
	}
}

// residueOfNewCode is what code may have left if no inspection has followed it.
func (b *Backend) residueOfNewCode(does catalog.Effects) (residue Residue) {
	if does&(catalog.Sets|catalog.SetsAny|catalog.SetsComputed) != 0 {
		residue |= UnlistedSettings
	}
	if does&(catalog.Folds|catalog.Converts) != 0 {
		residue |= FoldedPlans
	}
	if does&catalog.Opaque != 0 {
		residue |= b.residueOfUnknownCode() | RandomSeed
	}
	// PREPARE cannot be undone without dropping the statements that clients share.
	irremovable := catalog.Prepares | catalog.TakesLocks | catalog.Sticks | catalog.MayStick | catalog.Remote
	if b.target.Connect != nil { // A reset would drop the objects of connect_query.
		irremovable |= catalog.Keeps
	} else if does&catalog.Keeps != 0 {
		residue |= UnseenObjects
	}
	if does&irremovable != 0 {
		residue |= Irremovable
	}
	return residue
}

func (b *Backend) residueOfUnknownCode() Residue {
	residue := UnlistedSettings | FoldedPlans
	if b.target.Connect != nil { // The objects and locks of connect_query must stay.
		return residue
	}
	return residue | UnseenObjects | UnseenLocks
}

// SuspectMissedCode is for a connection that gets a client while the catalog is not current. The next read may show that earlier clients
// have left something. That must go now, because the inspection would otherwise take it for the state of this client.
func (b *Backend) SuspectMissedCode(w *watch.Watch, isLastClient bool) {
	e := &b.exposure
	if e.foreign.lastTrusted() > w.CompleteUntil() {
		b.foreignResidue |= b.residueOfUnknownCode() &^ e.removed
	}
	if !isLastClient && e.own.lastTrusted() > w.CompleteUntil() {
		b.ownResidue |= b.residueOfUnknownCode()
	}
}

// AwaitsCatalog reports whether only a further read of the catalog can show that the connection's statements have run no new code.
func (b *Backend) AwaitsCatalog(w *watch.Watch) bool {
	return max(b.exposure.own.lastTrusted(), b.exposure.foreign.lastTrusted()) > w.CompleteUntil()
}

// NeedsReview reports whether ReviewNewCode has anything to do.
func (b *Backend) NeedsReview(w *watch.Watch) bool {
	return w.HasDiscoveryAfter(b.exposure.reviewed)
}

// MayHoldUnseenLocks reports whether new code may have taken advisory locks in the session.
func (b *Backend) MayHoldUnseenLocks() bool { return b.exposure.mayHoldLocks }

// TakeUnseenOwnState reports, once, whether new code may have left state that can only be the LastClient's.
func (b *Backend) TakeUnseenOwnState() bool {
	has := b.exposure.hasUnseenOwnState
	b.exposure.hasUnseenOwnState = false
	return has
}

// HasInheritedSettings reports whether TakeInheritedSetting has a name to return.
func (b *Backend) HasInheritedSettings() bool { return len(b.exposure.inheritedSettings) > 0 }

// TakeInheritedSetting returns, once, each setting that new code may have set for a client before the present one.
func (b *Backend) TakeInheritedSetting() string {
	name := b.exposure.inheritedSettings[0]
	b.exposure.inheritedSettings = b.exposure.inheritedSettings[1:]
	return name
}
