package backend

import (
	"bytes"
)

// AnswerSummary summarizes the answers behind one call of Holder.ServerData, including the answers that are not passed to the holder.
type AnswerSummary struct {
	// ReadyCount is the number of ReadyForQuery messages.
	ReadyCount int
	// HasRows says that there are rows or COPY data.
	HasRows bool
	// HasError says that there is an ErrorResponse. An error that fails the Prelude sets PreludeFailed instead.
	HasError bool
	// HasSyntaxError says that the server could not parse a statement.
	HasSyntaxError bool
	// ParamsChanged says that Session.TrackedParams may have new values. A change of another reported parameter need not set it.
	ParamsChanged bool
	// InternalDescribesDone says that the server has now answered all Describe messages that Fencepost added.
	InternalDescribesDone bool
	// PreludeFailed says that the Prelude has failed, so that the server skips the client's request.
	PreludeFailed bool
	// CommitWithheld says that a statement may have committed in spite of an Interrupt, so its answer is withheld (hidecommitaftercancel.go). The
	// holder must give up the backend without that answer.
	CommitWithheld bool
	// GuardAnswered says that the server has answered a run of Backend.Guard. The call has no other news.
	GuardAnswered bool

	// The other fields come from command tags.

	// RolledBack is set by ROLLBACK, including a rollback to a savepoint.
	RolledBack bool
	// Committed is set by COMMIT. It is reliable only after DDL (see ClientState.MayChangeCatalog), because looking for the tag costs time.
	Committed bool
	// PreparedTransaction is set by PREPARE TRANSACTION, and CommittedPrepared by COMMIT PREPARED.
	PreparedTransaction, CommittedPrepared bool
	// RanSetOrLoad is set by SET and LOAD.
	RanSetOrLoad bool
	// RanCreateAlterOrDo is set by CREATE, ALTER and DO, and RanDropGrantOrRevoke by DROP, GRANT and REVOKE.
	RanCreateAlterOrDo, RanDropGrantOrRevoke bool
	// MayHaveDefinedCode is like RanCreateAlterOrDo, but ignores CREATE TABLE and CREATE INDEX, which applications routinely run for
	// temporary tables.
	MayHaveDefinedCode bool
	// ChangedRolesOrDatabases is set by GRANT, REVOKE and DDL on roles or databases, which may affect logins, or change who can switch to
	// a role. It is not set by a DO block or a function that runs such a statement.
	ChangedRolesOrDatabases bool
	// DeallocatedAll is set by DEALLOCATE ALL and DISCARD ALL. Their command tag is always the last answer of the ServerData call.
	DeallocatedAll bool
	// RanLoad is set by LOAD.
	RanLoad bool
	// DeallocatedAllOrLoaded is DeallocatedAll || RanLoad, so that an ordinary answer costs one test instead of two.
	DeallocatedAllOrLoaded bool
	// ListenEvent is the event that the last answer shows, if any. An answer with an event ends the ServerData call, so the holder sees
	// every event in order.
	ListenEvent ListenEvent

	// mustDeliverNow says that these answers must be delivered to the holder before the next answer is tracked.
	mustDeliverNow bool
}

// ListenEvent is an event in the server's answers that concerns the channels to which the session listens.
type ListenEvent uint8

// The kinds of ListenEvent. The zero value means no event.
const (
	RanListen       ListenEvent = iota + 1 // LISTEN ran; it takes effect if its transaction commits
	RanUnlisten                            // UNLISTEN ran; it takes effect if its transaction commits
	RanDiscardAll                          // DISCARD ALL ran
	GotNotification                        // the only answer is a NotificationResponse; see serversession.State.NoteListening
)

func (s *AnswerSummary) setListenEvent(said ListenEvent) {
	s.ListenEvent = said
	s.mustDeliverNow = true
}

// recordCommandTag sets the fields that a command tag implies. tag must not include the terminating zero byte.
func (s *AnswerSummary) recordCommandTag(tag []byte) {
	switch string(tag) {
	case "ROLLBACK":
		s.RolledBack = true
	case "COMMIT":
		s.Committed = true
	case "PREPARE TRANSACTION":
		s.PreparedTransaction = true
	case "COMMIT PREPARED":
		s.CommittedPrepared = true
	case "SET":
		s.RanSetOrLoad = true
	case "LOAD":
		s.RanSetOrLoad = true
		s.RanLoad = true
		s.DeallocatedAllOrLoaded = true
	case "LISTEN":
		s.setListenEvent(RanListen)
	case "UNLISTEN":
		s.setListenEvent(RanUnlisten)
	case "DISCARD ALL":
		s.setListenEvent(RanDiscardAll)
	case "CREATE DATABASE", "ALTER DATABASE", "DROP DATABASE", "ALTER ROLE", "DROP ROLE",
		"CREATE ROLE", "GRANT ROLE", "REVOKE ROLE", "GRANT", "REVOKE", "DROP OWNED", "REASSIGN OWNED":
		s.ChangedRolesOrDatabases = true
	}
	switch command, _, _ := bytes.Cut(tag, []byte(" ")); string(command) {
	case "CREATE", "ALTER", "DO":
		s.RanCreateAlterOrDo = true
		mayBeTemporary := bytes.HasPrefix(tag, []byte("CREATE TABLE")) || string(tag) == "CREATE INDEX"
		s.MayHaveDefinedCode = s.MayHaveDefinedCode || !mayBeTemporary
	case "DROP", "GRANT", "REVOKE":
		s.RanDropGrantOrRevoke = true
	}
}

// mayBeSummarizedTag reports whether AnswerSummary may have a field for a command tag. It returns false for plain COMMIT, which the caller
// tests separately. It runs for every statement, so it compares only the first four bytes.
func mayBeSummarizedTag(body []byte) bool {
	if len(body) < 4 {
		return string(body) == "DO\x00"
	}
	switch string(body[:4]) {
	case "DEAL", "DISC", "PREP", "ROLL", "LIST", "UNLI", "SET\x00", "LOAD", "CREA", "ALTE", "DROP", "GRAN", "REVO", "REAS":
		return true
	case "COMM":
		return string(body) == "COMMIT PREPARED\x00"
	}
	return false
}
