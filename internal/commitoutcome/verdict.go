package commitoutcome

// Result is what has become of a transaction, or what must happen before that is known.
type Result uint8

// The results.
const (
	Unknown Result = iota
	Committed
	// NotCommitted also says that nothing was committed elsewhere, so the transaction may run again.
	NotCommitted
	// AskAgain says that a later status query may give the answer.
	AskAgain
	// CommittedLocally becomes Committed when the StandbyWaitQuery of Verdict.SyncLevel succeeds.
	CommittedLocally
)

// String is the word for the console and the log.
func (r Result) String() string {
	return [...]string{"unknown", "committed", "not_committed", "ask_again", "committed_locally"}[r]
}

// Verdict is the decision about an InDoubtTransaction.
type Verdict struct {
	Result Result
	// Reason says why there is no final answer. It is empty for Committed and NotCommitted.
	Reason string
	// SyncLevel is the level at which the standbys must confirm the commit. It is set only for CommittedLocally.
	SyncLevel SyncCommitLevel
}

// DecideFunc is the type of Decide.
type DecideFunc func(InDoubtTransaction, StatusReport, ContinuityEvidence) Verdict

// Decide says what has become of a transaction. Whatever it cannot prove is Unknown.
func Decide(c InDoubtTransaction, f StatusReport, t ContinuityEvidence) Verdict {
	verdict := decideOnPrimary(c, f, t)
	switch verdict.Result {
	case Committed:
		return requireSyncStandbys(c, f)
	case NotCommitted:
		return ruleOutExternalEffects(c, f)
	}
	return verdict
}

// ruleOutExternalEffects decides about a transaction that has not committed on the present primary. The result is NotCommitted only if the
// transaction cannot have had effects elsewhere. It does not matter whether the commit was sent, because dblink or an external program does
// not wait for the commit.
func ruleOutExternalEffects(c InDoubtTransaction, f StatusReport) Verdict {
	const notHere = "it has not committed on the primary, but "
	mayReachAnything := c.Risks&MayReachExternalCode != 0
	switch {
	case f.HasUnknownExtension:
		return unknownVerdict(notHere + "the database has an extension that Fencepost does not know, which may have committed it elsewhere")
	case mayReachAnything && f.HasForeignTables:
		return unknownVerdict(notHere + "it may have used a foreign table, whose server commits first")
	case mayReachAnything && f.HasExternalCode, c.Risks&HasExternalEffects != 0:
		return unknownVerdict(notHere + "it may have run code whose effects a rollback does not undo")
	}
	return Verdict{Result: NotCommitted}
}

// IsPresumedRolledBack reports whether the transaction counts as not committed for as long as no server says otherwise. That is so if its
// commit was not sent, and it cannot have had effects outside the server.
func (c *InDoubtTransaction) IsPresumedRolledBack() bool {
	return !c.CommitWasSent && c.Risks&(MayReachExternalCode|HasExternalEffects) == 0
}

// requireSyncStandbys decides whether a transaction that has committed on the present primary must still be confirmed by the synchronous
// standbys. They may lack the commit for two reasons. A terminated process stops waiting for them. And a server that has recovered or was
// promoted shows all commits in its WAL at once.
func requireSyncStandbys(c InDoubtTransaction, f StatusReport) Verdict {
	level := c.Receipt.SyncLevel
	if c.Risks&MayWorkAtCommit != 0 { // A function may have run after the receipt, at the latest as a deferred trigger.
		level = max(level, f.MaxFunctionSyncLevel)
	}
	if !f.HasSyncStandbys || level == LevelLocal {
		return Verdict{Result: Committed}
	}
	return Verdict{Result: CommittedLocally, SyncLevel: level, Reason: "it has committed on the primary, but no synchronous standby has confirmed that"}
}

func decideOnPrimary(c InDoubtTransaction, f StatusReport, t ContinuityEvidence) Verdict {
	switch {
	case !c.CommitWasSent, c.HadNothingToCommit() && !f.HasRules:
		return Verdict{Result: NotCommitted}
	case c.Receipt.XID == 0:
		return unknownVerdict(ReasonNoXID)
	case f.Status == "":
		return unknownVerdict("the server no longer knows the transaction ID")
	case f.Run == c.LostRun:
		return decideOnSameServer(f)
	case t.AwaitsProbe:
		return Verdict{Result: AskAgain, Reason: "the monitor of the present primary has not seen its promotion or restart"}
	case !t.isRestartOrSuccessor(c.LostRun, f.Run), c.isConcurrentClone(f):
		return unknownVerdict("the present primary is not known to continue the WAL of the lost one")
	}
	return decideAfterRecovery(c, f, t)
}

// isConcurrentClone reports whether the present primary has the lost server's timeline, but was running at the same time as that server. It
// is then not the lost server after a restart, even if it has taken over the address.
func (c *InDoubtTransaction) isConcurrentClone(f StatusReport) bool {
	return f.Run.Timeline == c.LostRun.Timeline && !f.Run.HasSamePostmaster(c.LostRun) && f.PostmasterStart.Before(c.ReceiptRequestedAt)
}

// ReasonNoXID is the Verdict.Reason for a transaction whose ID is not known, so that no server can be asked about it.
const ReasonNoXID = "no transaction ID was known before the commit"

// HadNothingToCommit reports whether the transaction had nothing to commit, as after an UPDATE that has found no row.
func (c *InDoubtTransaction) HadNothingToCommit() bool {
	return c.ReceiptCoversAllWrites && c.Receipt.XID == 0 && c.Risks&MayWorkAtCommit == 0
}

// VerdictDependsOnCatalog reports whether the verdict could be different if the catalog from which c.Risks was derived was out of date.
func (c *InDoubtTransaction) VerdictDependsOnCatalog(f StatusReport) bool {
	couldActOutside := f.HasForeignTables || f.HasExternalCode
	couldRaiseLevel := f.MaxFunctionSyncLevel > c.Receipt.SyncLevel
	hasRuledOutEffects := couldActOutside && c.Risks&MayReachExternalCode == 0
	hasRuledOutLevel := couldRaiseLevel && c.Risks&MayWorkAtCommit == 0
	hasRuledOutWork := c.CommitWasSent && c.HadNothingToCommit()
	return hasRuledOutEffects || hasRuledOutLevel || hasRuledOutWork
}

// DistrustCatalog assumes that the transaction may have reached external code, and may have done work at commit. A catalog may have ruled
// out these two risks, so call it if that catalog may have been out of date.
func (c *InDoubtTransaction) DistrustCatalog() { c.Risks |= MayReachExternalCode | MayWorkAtCommit }

func decideOnSameServer(f StatusReport) Verdict {
	switch {
	case f.Status == StatusAborted:
		return Verdict{Result: NotCommitted}
	case f.Status != StatusCommitted:
		return Verdict{Result: AskAgain, Reason: "the transaction is still open on the server, or waits for its synchronous standby"}
	}
	return Verdict{Result: Committed}
}

// decideAfterRecovery decides whether the transaction has committed, if the present primary has restarted or was promoted since. Such a
// server reuses all transaction IDs that are not in its WAL, so the status "committed" may be about another transaction. Any other status
// means not committed: if the commit had reached this server, the ID would show as committed for ever.
func decideAfterRecovery(c InDoubtTransaction, f StatusReport, t ContinuityEvidence) Verdict {
	// A further recovery can only end at a later position, so this test is valid however many recoveries there were.
	endedBeforeCommit := f.Run.RecoveryEndLSN != 0 && f.Run.RecoveryEndLSN <= c.Receipt.InsertLSN
	if f.Status != StatusCommitted || endedBeforeCommit {
		return Verdict{Result: NotCommitted}
	}
	if doubt := c.whyWALMayDiffer(f, t); doubt != "" {
		return unknownVerdict(doubt)
	}
	if !c.hasWrittenWAL(f) {
		return unknownVerdict("the transaction may have written no WAL before its commit, so the new primary may have given out its ID again")
	}
	return Verdict{Result: Committed}
}

// whyWALMayDiffer returns why the present primary's WAL may differ from the lost server's, up to the receipt's position. It returns "" if
// both are proved to be the same.
func (c *InDoubtTransaction) whyWALMayDiffer(f StatusReport, t ContinuityEvidence) string {
	position := c.Receipt.InsertLSN
	if f.Run.Timeline == c.LostRun.Timeline {
		// RecoveryEndLSN proves nothing here. A first crash may have cut the WAL off, and nothing shows whether the last recovery followed
		// a second crash.
		if t.LostFlushLSN < position {
			return "the server has restarted, and may have given out the transaction ID again"
		}
		return ""
	}
	// A standby that was connected before the receipt, and stayed so until it had passed the position, has that WAL from the lost server.
	stream := t.ReceivedWAL
	wasStreamed := !stream.Since.After(c.ReceiptRequestedAt) && stream.From <= position && position < stream.To
	switch {
	case !t.SawPromotion:
		return "Fencepost has not seen the promotion of the new primary, or that server has restarted since"
	case f.Run.RecoveryEndLSN == 0:
		return "the new primary does not show where its recovery ended"
	case f.Run.Timeline != c.LostRun.Timeline+1:
		return "there was more than one promotion"
	case t.HasDiverged, t.SawOtherWriter, !wasStreamed, stream.Upstream != c.LostRun:
		return "the new primary was not seen to receive this part of the WAL from the lost one"
	}
	return ""
}

// hasWrittenWAL reports whether a WAL record with the transaction's ID certainly lies before the receipt's position. It also returns true
// if any change by the transaction would have left such a record. The record can then be missing only if nothing was changed, as when a
// function has merely taken an ID.
func (c *InDoubtTransaction) hasWrittenWAL(f StatusReport) bool {
	switch {
	case c.MayUseTemporaryTables, f.HasUnknownExtension: // An extension may keep the rows of a logged table on other servers.
		return false
	case f.TableIsLogged:
		return true
	}
	mayUseForeignTables := f.HasForeignTables && c.Risks&MayReachExternalCode != 0
	everyChangeIsLogged := !f.HasUnloggedTables && !mayUseForeignTables
	return everyChangeIsLogged && c.ReceiptCoversAllWrites && c.Risks&MayAssignXID == 0
}

func unknownVerdict(why string) Verdict { return Verdict{Result: Unknown, Reason: why} }
