// Package relay is one client's use of one server connection (Lease), and the way of its messages to that server (Pass). It has the
// rules that every shared connection needs: the names of prepared statements, and what a statement may leave in a session.
//
// Everything that only some leases need is a Feature, in a package of its own.
package relay

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/cacheline"
	"fencepost/internal/conversation"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Lease is one client's use of one server connection, from the grant to the checkin. Its memory is used again for later grants, but
// Begin clears it, so nothing in it can reach the connection's next client.
type Lease struct {
	leaseState
	// Journal keeps the present request in case the connection is lost.
	Journal *replay.Journal
	// Usage follows the statements for SHOW HOLDERS and SHOW QUERIES.
	Usage *leaseUsage
	// Features are those in force, in the order in which they have joined.
	Features []Feature
}

// leaseState is the part of a Lease that begins as zero. Each field is explained in the file that has its methods. Those that every
// answer needs come first, so that they share cache lines.
type leaseState struct {
	*client.Client
	Session *client.State
	Backend *backend.Backend
	// Server is the backend's conversation, which knows what the server still owes.
	Server    *conversation.Conversation
	recruiter Recruiter

	// Commits knows whether the unanswered messages may commit the open transaction.
	Commits request.CommitWatch
	// MayHaveRun is set from a whole message that can run code until the client has the ReadyForQuery of that request.
	MayHaveRun bool
	// RolledBack is set if a statement has failed or was rolled back since the last inspection.
	RolledBack bool
	// InspectsOnAGuess is set if the inspection is due only because of unjudged statements.
	InspectsOnAGuess bool
	// mayHaveHiddenReset is set from a statement that MayResetStartupSetting until the next inspection.
	mayHaveHiddenReset bool
	// LacksStartupSettings is set if that inspection has found such a reset.
	LacksStartupSettings bool
	// MayUnlisten is set if a statement may have left channels in a way that only the server can tell.
	MayUnlisten bool
	// AwaitsAnswers is set while the client's next message must wait for an answer that says what that message means.
	AwaitsAnswers bool
	// isInLongQuery is set while the rest of a Query that is too long to be read is yet to be sent.
	isInLongQuery bool
	// stepwiseIsUnanswered is set from a statement that commits in steps until the server has answered everything.
	stepwiseIsUnanswered bool
	// MayChangeSettings is set once the client has sent anything that may change a setting for the session.
	MayChangeSettings bool
	// OnlyPrepares is set for a standby that stands in for a missing primary, and must run nothing.
	OnlyPrepares bool
	// WhyUnplanned says why the next statement has had no choice of a server, for SHOW READS. It is 0 if there is nothing to count.
	WhyUnplanned reads.Reason

	writes      standbyWrites  // writes.go
	DDL         pendingDDL     // ddl.go
	Unjudged    unjudgedCode   // knowledge.go
	Conversions conversions    // conversions.go
	longUnnamed unnamedHold    // longparse.go
	logins      loginChanges   // oldlogins.go
	usages      backend.Usages // newcode.go

	sessionStatements *SessionStatements // sessionstatements.go
	tempBuffers       tempBuffersUse     // tempbuffers.go
	exposed           *exposedStatements // execute.go

	// explainedReports are the values of backend.Reports that the session's state accounts for. See explainReports.
	explainedReports backend.Params
	// longParse is there while a long Parse is on its way to the server.
	longParse *prepared.LongParse
	// valueSearch belongs to the last long text, if that met other clients' sequence values. Otherwise it is nil.
	valueSearch *valueSearch
	// Leftovers is what the client leaves on the connection so far.
	Leftovers backend.Leftovers

	// ParamsBefore are the client's parameters before the lease.
	ParamsBefore backend.Params
	// BytesSent counts the client's bytes that have gone to the server.
	BytesSent int
	Replay    ReplayProgress
}

// Begin starts a lease without features, in this memory.
func (l *Lease) Begin(c *client.Client, session *client.State, b *backend.Backend, recruiter Recruiter) {
	if l.Journal == nil {
		l.Journal = cacheline.New(replay.Journal{})
		l.Usage = cacheline.New(leaseUsage{})
	}
	l.Journal.Reset()
	l.Features = l.Features[:0]
	// The state is cleared in place. A literal with these fields would be built elsewhere and copied, which shows in a profile.
	l.leaseState = leaseState{}
	l.Client, l.Session, l.recruiter = c, session, recruiter
	l.Backend, l.Server = b, b.Conversation()
	l.markStartingPoint()
}

// markStartingPoint notes the state from which later changes of the catalog and of the server's parameters are counted.
func (l *Lease) markStartingPoint() {
	l.DDL.outdatingsSeen = l.Route.Catalog.Outdatings()
	l.explainedReports = l.Backend.Reports()
}

// AdoptConnection notes that the client has the connection. The residue there is its own only if neither of them has had another since.
//
// isJudgedRead is for a standby that runs only what the catalog has judged. That changes nothing in the session, so it does not part the
// client from the connection where it has last called nextval().
func (l *Lease) AdoptConnection(isJudgedRead bool) {
	b, session := l.Backend, l.Session
	if session.ReturnsTo(l.Client, b) {
		return
	}
	b.ChangeClient(l.ID)
	l.doubtInheritedRole()
	if !isJudgedRead || session.LastSequence == 0 {
		session.LastBackend = b.ID()
	}
	// Once clients call currval(), every connection counts as having values, because a table that the catalog lacks may have set one.
	if watch := l.Route.Catalog; watch != nil && l.Mode != shared.Session && watch.NumbersAsked.Load() {
		b.SuspectResidue(backend.SequenceValues)
	}
}

// BeforeFirstRequest is called when the connection has the client's settings, or a prelude that gives them.
func (l *Lease) BeforeFirstRequest() {
	b, session := l.Backend, l.Session
	l.markStartingPoint()
	l.ParamsBefore = session.Params
	if !b.HasPrelude() {
		session.Reports = b.Reports()
	}
	l.explainedReports = session.Reports.As(b.Reports(), backend.SessionUser)
}

// BeforeCheckin notes what the end of the lease means for the session and the catalog.
func (l *Lease) BeforeCheckin() {
	b := l.Backend
	isIdle := l.Server.Idle()
	if isIdle && !b.HasPrelude() && l.Session.Params == b.Params() {
		l.Session.Reports = b.Reports()
	}
	if l.MayChangeCatalog() { // it may have committed
		l.publishDDL()
	}
	if l.Mode == shared.Session {
		l.suspectRemoteSessions()
	} else if !isIdle && l.overtakenByDDL() {
		l.Leftovers.NeedsReset = true
	}
}

// Release gives up the backend and everything else that the lease holds.
func (l *Lease) Release() {
	for _, feature := range l.Features {
		feature.End()
	}
	l.endUsage()
	l.passOnUsages()
	if l.tempBuffers.isUsed {
		l.passOnTempBuffers()
	}
	l.DDL.countIn(nil)
	if l.longParse != nil {
		l.longParse.Abandon()
	}
	l.Backend.Release(l.Leftovers)
}

// ConditionWithoutInspection is the condition in which the connection goes back if the client leaves it before the inspection. It notes
// that the connection needs a reset if the client may have more state there than its settings say.
func (l *Lease) ConditionWithoutInspection() pool.Condition {
	b, session := l.Backend, l.Session
	if session.Pins&state.Fixed != 0 || session.Changes.May(sqltext.Sticks) {
		return pool.Broken // no reset removes that
	}
	mayHaveState := !session.InSessionMode && (session.Changes != nil || session.Pins != 0 || l.Unjudged.HasRun)
	hasUnexplainedReports := l.Mode != shared.Session && b.Reports() != l.explainedReports
	if mayHaveState || hasUnexplainedReports {
		l.tempBuffers.isUsed = true
		l.Leftovers.NeedsReset = true
		if session.Pins&state.Statements != 0 || session.Changes.May(sqltext.Hidden|sqltext.Keeps) || l.Unjudged.HasRun {
			b.Statements().MayHaveSQLNames()
		}
		return pool.Dirty
	}
	needsCleaning := session.InSessionMode || b.Statements().SQLNames() || b.Listens()
	isQuiet := l.Server.Idle() && b.AtBoundary() && b.Queued() == 0
	if needsCleaning || !isQuiet {
		return pool.Dirty
	}
	return pool.Clean
}

// InTransaction reports whether the server has last said that a transaction is open, or has failed.
func (l *Lease) InTransaction() bool { return l.Server.Status() != wire.TxIdle }

// MustHoldClient reports whether the client's next bytes must wait. atBoundary says that they begin a message.
func (l *Lease) MustHoldClient(atBoundary bool) bool {
	if l.AwaitsAnswers || l.Server.InPrelude() || l.Backend.Queued() > 0 {
		return true
	}
	for _, feature := range l.Features {
		if feature.BlocksClient(atBoundary) {
			return true
		}
	}
	return false
}

// CountsForClient reports whether the messages that are relayed now are the client's present ones, and not those of a replay.
func (l *Lease) CountsForClient() bool { return !l.Replay.InOwnTransaction && !l.Replay.IsRepeating }

// ReadRequest reads the request that p begins with. The result is valid until the loop's next request is read.
func (l *Lease) ReadRequest(p []byte) *request.Request {
	return l.Reader.Read(p, l.Session.Prepared(), nil)
}

// AnswerHasBegun implements backend.Client.
func (l *Lease) AnswerHasBegun() bool { return l.Journal.AnswerHasBegun() }

// UnansweredRequest implements backend.Client.
func (l *Lease) UnansweredRequest() []byte {
	if sent, kept := l.Journal.Request(); kept {
		return sent
	}
	return nil
}

// ForgetCommits is called when nothing that was sent so far can commit any more.
func (l *Lease) ForgetCommits() { l.Commits = request.CommitWatch{} }

// ReplayProgress is what has happened for a replay on the present lease.
type ReplayProgress struct {
	// InOwnTransaction is set while the open READ ONLY transaction is Fencepost's own.
	InOwnTransaction bool
	// IsRepeating is set from the first request of a lost transaction that is sent again, until the repetition is over.
	IsRepeating bool
	// Unsent is the part of a replayed request that the relay has not taken yet.
	Unsent []byte

	// Read is the request that runs in the state guarded.
	Read []byte
}

// InOwnTransaction implements backend.Client.
func (l *Lease) InOwnTransaction() bool { return l.Replay.InOwnTransaction }
