package outcome

// Result is what has become of a transaction, or what must happen before that is known.
type Result uint8

// The results.
const (
	Unknown Result = iota
	Committed
	// NotCommitted also says that nothing was committed elsewhere, so the transaction may run again.
	NotCommitted
	// AskAgain says that a later inquiry may tell.
	AskAgain
	// CommittedLocally becomes Committed when the ConfirmationQuery of the verdict's Level succeeds.
	CommittedLocally
)

// String is the word for the console and the log.
func (r Result) String() string {
	return [...]string{"unknown", "committed", "not_committed", "ask_again", "committed_locally"}[r]
}

// Verdict is the decision about a Case.
type Verdict struct {
	Result Result
	// Why says what is missing for an answer. It is empty for Committed and NotCommitted.
	Why string
	// Level is for CommittedLocally.
	Level Level
}

// Judge is the type of Decide.
type Judge func(Case, Findings, Testimony) Verdict

// Decide says what has become of a transaction. Whatever it cannot prove is Unknown.
func Decide(c Case, f Findings, t Testimony) Verdict {
	verdict := decideLocally(c, f, t)
	switch verdict.Result {
	case Committed:
		return awaitStandbys(c, f)
	case NotCommitted:
		return requireLocal(c, f)
	}
	return verdict
}

// requireLocal is for a transaction that has not committed on the present primary. It does not matter whether the commit was sent,
// because dblink or a program does not wait for it.
func requireLocal(c Case, f Findings) Verdict {
	const notHere = "it has not committed on the primary, but "
	mayReachAnything := c.Risks&MayActOutside != 0
	switch {
	case f.HasUnknownExtension:
		return unknown(notHere + "the database has an extension that Fencepost does not know, which may have committed it elsewhere")
	case mayReachAnything && f.HasForeignTables:
		return unknown(notHere + "it may have used a foreign table, whose server commits first")
	case mayReachAnything && f.HasExternalCode, c.Risks&ActsOutside != 0:
		return unknown(notHere + "it may have run code whose effects a rollback does not undo")
	}
	return Verdict{Result: NotCommitted}
}

// SeemsRolledBack reports whether the transaction counts as not committed for as long as no server says otherwise.
func (c *Case) SeemsRolledBack() bool {
	return !c.CommitWasSent && c.Risks&(MayActOutside|ActsOutside) == 0
}

// awaitStandbys is for a commit that the present primary has. Its standbys may lack it, because a process that is terminated stops
// waiting for them, and a server that has recovered or was promoted shows all commits in its WAL at once.
func awaitStandbys(c Case, f Findings) Verdict {
	level := c.Receipt.Level
	if c.Risks&MayWorkAtCommit != 0 { // A function may have run after the receipt, at the latest as a deferred trigger.
		level = max(level, f.LevelOfCode)
	}
	if !f.NamesStandbys || level == LevelLocal {
		return Verdict{Result: Committed}
	}
	return Verdict{Result: CommittedLocally, Level: level, Why: "it has committed on the primary, but no synchronous standby has confirmed that"}
}

func decideLocally(c Case, f Findings, t Testimony) Verdict {
	switch {
	case !c.CommitWasSent, c.WasEmpty() && !f.HasRules:
		return Verdict{Result: NotCommitted}
	case c.Receipt.ID == 0:
		return unknown(NoID)
	case f.Status == "":
		return unknown("the server no longer knows the transaction ID")
	case f.Server == c.Server:
		return decideOnSameServer(f)
	case t.IsPending:
		return Verdict{Result: AskAgain, Why: "the monitor of the present primary has not seen its promotion or restart"}
	case !t.continues(c.Server, f.Server), c.isTwin(f):
		return unknown("the present primary is not known to continue the WAL of the lost one")
	}
	return decideAfterRecovery(c, f, t)
}

// isTwin reports whether the present primary has the lost server's timeline, but was running beside it. It is then no restart of that
// server, even if it has taken over the address.
func (c *Case) isTwin(f Findings) bool {
	return f.Server.Timeline == c.Server.Timeline && !f.Server.HasSamePostmaster(c.Server) && f.Started.Before(c.Asked)
}

// NoID is the reason for a transaction about which no server can be asked.
const NoID = "no transaction ID was known before the commit"

// WasEmpty reports whether the transaction had nothing to commit, as after an UPDATE that has found no row.
func (c *Case) WasEmpty() bool {
	return c.IsComplete && c.Receipt.ID == 0 && c.Risks&MayWorkAtCommit == 0
}

// RestsOnCatalog reports whether the verdict could be another if the catalog by which the Risks were judged was out of date.
func (c *Case) RestsOnCatalog(f Findings) bool {
	couldActOutside := f.HasForeignTables || f.HasExternalCode
	couldRaiseLevel := f.LevelOfCode > c.Receipt.Level
	hasRuledOutEffects := couldActOutside && c.Risks&MayActOutside == 0
	hasRuledOutLevel := couldRaiseLevel && c.Risks&MayWorkAtCommit == 0
	hasRuledOutWork := c.CommitWasSent && c.WasEmpty()
	return hasRuledOutEffects || hasRuledOutLevel || hasRuledOutWork
}

// DistrustCatalog adds the risks that a catalog can rule out.
func (c *Case) DistrustCatalog() { c.Risks |= MayActOutside | MayWorkAtCommit }

func decideOnSameServer(f Findings) Verdict {
	switch {
	case f.Status == StatusAborted:
		return Verdict{Result: NotCommitted}
	case f.Status != StatusCommitted:
		return Verdict{Result: AskAgain, Why: "the transaction is still open on the server, or waits for its synchronous standby"}
	}
	return Verdict{Result: Committed}
}

// decideAfterRecovery is for a primary that has restarted or was promoted. It gives out again all IDs that are not in its WAL, so
// "committed" may be about another transaction. Any other status is safe to believe: had the commit arrived, the ID would show it for ever.
func decideAfterRecovery(c Case, f Findings, t Testimony) Verdict {
	// A further recovery can only end later, so this holds however many there were.
	endedBeforeCommit := f.Server.RecoveryEnd != 0 && f.Server.RecoveryEnd <= c.Receipt.Position
	if f.Status != StatusCommitted || endedBeforeCommit {
		return Verdict{Result: NotCommitted}
	}
	if doubt := c.doubtAboutWAL(f, t); doubt != "" {
		return unknown(doubt)
	}
	if !c.hasWrittenWAL(f) {
		return unknown("the transaction may have written no WAL before its commit, so the new primary may have given out its ID again")
	}
	return Verdict{Result: Committed}
}

// doubtAboutWAL is empty if the present primary's WAL is that of the lost server up to the receipt's position.
func (c *Case) doubtAboutWAL(f Findings, t Testimony) string {
	position := c.Receipt.Position
	if f.Server.Timeline == c.Server.Timeline {
		// RecoveryEnd proves nothing here. A first crash may have cut the WAL off, and nothing shows whether this was the second.
		if t.Kept < position {
			return "the server has restarted, and may have given out the transaction ID again"
		}
		return ""
	}
	// A standby that was connected before the receipt, and stayed so until it had passed the position, has that WAL from the lost server.
	stream := t.Stream
	wasStreamed := !stream.Since.After(c.Asked) && stream.From <= position && position < stream.To
	switch {
	case !t.SawPromotion:
		return "Fencepost has not seen the promotion of the new primary, or that server has restarted since"
	case f.Server.RecoveryEnd == 0:
		return "the new primary does not show where its recovery ended"
	case f.Server.Timeline != c.Server.Timeline+1:
		return "there was more than one promotion"
	case t.HasForked, t.SawRival, !wasStreamed, stream.Source != c.Server:
		return "the new primary was not seen to receive this part of the WAL from the lost one"
	}
	return ""
}

// hasWrittenWAL reports whether a WAL record with the transaction's ID lies before the receipt's position. It also accepts a transaction
// that lacks such a record only if it has changed nothing at all, as when a function has merely taken an ID.
func (c *Case) hasWrittenWAL(f Findings) bool {
	switch {
	case c.MayUseTemporaryTables, f.HasUnknownExtension: // An extension may keep the rows of a logged table on other servers.
		return false
	case f.TableIsLogged:
		return true
	}
	mayUseForeignTables := f.HasForeignTables && c.Risks&MayActOutside != 0
	everyChangeIsLogged := !f.HasUnloggedTables && !mayUseForeignTables
	return everyChangeIsLogged && c.IsComplete && c.Risks&MayTakeID == 0
}

func unknown(why string) Verdict { return Verdict{Result: Unknown, Why: why} }
