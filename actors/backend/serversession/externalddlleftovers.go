package serversession

import (
	"slices"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/monotime"
)

// DDL that bypasses Fencepost can make a statement leave state in the session, although the catalog shows the statement as harmless. So a
// State records when the session was used. When a later catalog has new code, all the state that this code can leave is added to the
// Leftovers of the clients that may have run it.

// StatementKindSet says which kinds of statements a transaction had. It is indexed by catalog.StatementRiskClass.
type StatementKindSet [catalog.StatementKindCount]bool

// lastUseTimes has, for each catalog.StatementRiskClass, the end of the last transaction with a statement of that kind. The time is 0 if there
// was no such transaction.
type lastUseTimes [catalog.StatementKindCount]monotime.Time

// lastTrustedUse returns the end of the last transaction with a trusted statement. A statement is trusted if the catalog's verdict on it
// has replaced an inspection of the session.
func (u *lastUseTimes) lastTrustedUse() monotime.Time {
	return max(u[catalog.UninspectedRead], u[catalog.UninspectedWrite])
}

// possibleSideEffects returns the side effects that the recorded statements may have had, if they ran the database code that was newly
// found in the event d.
func (u *lastUseTimes) possibleSideEffects(d *catalogcache.NewStatefulCodeEvent) (reach catalog.SideEffects) {
	for usage, until := range u {
		if until != 0 && until >= d.CreatedAfter {
			reach.Merge(d.Effects[usage])
		}
	}
	return reach
}

// externalDDLExposure records when a session was used, because its statements may have run database code that the cached catalog did not
// have yet. It also records the state that such code may have left in the session.
type externalDDLExposure struct {
	// byLastClient records the use by the LastClient, and byEarlierClients the use by all clients before it.
	byLastClient, byEarlierClients lastUseTimes
	// reviewedUntil is the FoundAt of the last NewStatefulCodeEvent that was applied.
	reviewedUntil monotime.Time
	// removedLeftovers are the kinds of leftover state that were removed after the last trusted statement in byEarlierClients.
	removedLeftovers Leftovers
	// hasUntrackedClientState says that the LastClient, and nobody before it, may have run new code.
	hasUntrackedClientState bool
	mayHoldLocks            bool
	// inheritedSettings names the settings that new code may have set for an earlier client.
	inheritedSettings []string
}

func (e *externalDDLExposure) changeClient() {
	if e.byLastClient.lastTrustedUse() != 0 {
		e.removedLeftovers = 0
	}
	for usage, until := range e.byLastClient {
		e.byEarlierClients[usage] = max(e.byEarlierClients[usage], until)
	}
	e.byLastClient = lastUseTimes{}
	e.hasUntrackedClientState = false
}

func (e *externalDDLExposure) noteRemoved(removed Leftovers) {
	e.removedLeftovers |= removed
	if removed.Has(UntrackedSettings) {
		e.inheritedSettings = nil
	}
}

// NoteStatementKindsRun notes that a transaction of the connection's latest client has just ended, and which kinds of statements it had.
// The set must not be empty.
func (s *State) NoteStatementKindsRun(usages *StatementKindSet, now monotime.Time) {
	own := &s.ddlExposure.byLastClient
	own[catalog.AnyStatement] = now
	if usages[catalog.UninspectedRead] {
		own[catalog.UninspectedRead] = now
	}
	if usages[catalog.UninspectedWrite] {
		own[catalog.UninspectedWrite] = now
	}
}

// AddExternalDDLLeftovers adds to the session's Leftovers the state that its statements may have left by running database code that w has
// newly found in the catalog. It must be called between transactions.
func (s *State) AddExternalDDLLeftovers(w *catalogcache.Watch) {
	found := w.NewCodeAfter(s.ddlExposure.reviewedUntil)
	for i := range found {
		s.applyDiscovery(&found[i])
	}
}

func (s *State) applyDiscovery(d *catalogcache.NewStatefulCodeEvent) {
	e := &s.ddlExposure
	e.reviewedUntil = d.FoundAt
	own, foreign := e.byLastClient.possibleSideEffects(d), e.byEarlierClients.possibleSideEffects(d)
	inherited := s.leftoversOfNewCode(foreign.Flags) &^ e.removedLeftovers
	s.lastClientLeftovers |= s.leftoversOfNewCode(own.Flags)
	s.earlierClientLeftovers |= inherited
	e.hasUntrackedClientState = (e.hasUntrackedClientState || own.Flags != 0) && inherited == 0
	e.mayHoldLocks = e.mayHoldLocks || (own.Flags|foreign.Flags)&catalog.MayTakeSessionLock != 0
	if inherited.Has(UntrackedSettings) {
		e.inheritedSettings = slices.Concat(e.inheritedSettings, foreign.ChangedSettings, foreign.GuessedSettings)
		if foreign.Flags&(catalog.SetsAnySetting|catalog.SetsComputedName|catalog.RunsOpaqueCode) != 0 {
			e.inheritedSettings = append(e.inheritedSettings, "role")
		}
	}
}

// leftoversOfNewCode returns the state that database code with the given effects may have left, if the server was not asked about the
// session's state afterwards.
func (s *State) leftoversOfNewCode(does catalog.EffectFlags) (leftovers Leftovers) {
	if does&(catalog.SetsNamedSettings|catalog.SetsAnySetting|catalog.SetsComputedName) != 0 {
		leftovers |= UntrackedSettings
	}
	if does&(catalog.FoldsSessionValue|catalog.PlanDependsOnFormats) != 0 {
		leftovers |= ConstantFoldedPlans
	}
	if does&catalog.RunsOpaqueCode != 0 {
		leftovers |= s.leftoversOfUnknownCode() | RandomSeed
	}
	// PREPARE cannot be undone without dropping the statements that clients share.
	irremovable := catalog.ChangesSQLPrepared | catalog.MayTakeSessionLock | catalog.LeavesHiddenState | catalog.MayLeaveHiddenState | catalog.UsesFDWSession
	if s.resetConstraints.HasConnectQuery { // A reset would drop the objects and locks of connect_query too.
		irremovable |= catalog.ChangesSessionObjects | catalog.RunsOpaqueCode
	} else if does&catalog.ChangesSessionObjects != 0 {
		leftovers |= UntrackedObjects
	}
	if does&irremovable != 0 {
		leftovers |= IrremovableState
	}
	return leftovers
}

func (s *State) leftoversOfUnknownCode() Leftovers {
	leftovers := UntrackedSettings | ConstantFoldedPlans
	if s.resetConstraints.HasConnectQuery { // The objects and locks of connect_query must stay.
		return leftovers
	}
	return leftovers | UntrackedObjects | UntrackedLocks
}

// AssumeUnknownCodeRan is called when a connection gets a client while the catalog is not current. The next read of the catalog may show
// that earlier clients have left state in the session. So that state is added to the Leftovers now, to be removed before a query of the
// session's state could mistake it for the new client's. isLastClient says that the same client used the connection last, so its own state
// may stay.
func (s *State) AssumeUnknownCodeRan(w *catalogcache.Watch, isLastClient bool) {
	e := &s.ddlExposure
	if e.byEarlierClients.lastTrustedUse() > w.KnownCompleteUntil() {
		s.earlierClientLeftovers |= s.leftoversOfUnknownCode() &^ e.removedLeftovers
	}
	if !isLastClient && e.byLastClient.lastTrustedUse() > w.KnownCompleteUntil() {
		s.lastClientLeftovers |= s.leftoversOfUnknownCode()
	}
}

// NeedsCatalogRefresh reports whether a statement was taken as harmless on the catalog's word, later than the catalog in w is known to be
// complete. Only a further read of the catalog can show that the statement ran no newly created code.
func (s *State) NeedsCatalogRefresh(w *catalogcache.Watch) bool {
	return max(s.ddlExposure.byLastClient.lastTrustedUse(), s.ddlExposure.byEarlierClients.lastTrustedUse()) > w.KnownCompleteUntil()
}

// HasUnappliedExternalDDL reports whether w has found new code in the database that AddExternalDDLLeftovers has not yet taken into account
// for this session.
func (s *State) HasUnappliedExternalDDL(w *catalogcache.Watch) bool {
	return w.HasNewCodeAfter(s.ddlExposure.reviewedUntil)
}

// MayHoldUntrackedLocks reports whether the session may have taken advisory locks by running database code that the cached catalog did not
// have yet.
func (s *State) MayHoldUntrackedLocks() bool { return s.ddlExposure.mayHoldLocks }

// TakeUntrackedClientStateFlag reports whether the connection's latest client, and no earlier one, may have left state by running database code
// that the cached catalog did not have yet. It clears that flag.
func (s *State) TakeUntrackedClientStateFlag() bool {
	has := s.ddlExposure.hasUntrackedClientState
	s.ddlExposure.hasUntrackedClientState = false
	return has
}

// HasInheritedSettings reports whether an earlier client may have changed settings unnoticed, whose names TakeInheritedSettingName has yet to
// return.
func (s *State) HasInheritedSettings() bool { return len(s.ddlExposure.inheritedSettings) > 0 }

// TakeInheritedSettingName removes and returns the name of one setting that an earlier client may have changed, by running database code that
// the cached catalog did not have yet. HasInheritedSettings must be true.
func (s *State) TakeInheritedSettingName() string {
	name := s.ddlExposure.inheritedSettings[0]
	s.ddlExposure.inheritedSettings = s.ddlExposure.inheritedSettings[1:]
	return name
}
