package backend

import (
	"bytes"
)

// Seen sums up the answers of one call of Holder.ServerData, including those that the holder does not get.
type Seen struct {
	// Ready is the number of ReadyForQuery messages.
	Ready int
	// Rows says that there are rows or COPY data.
	Rows bool
	// Failed says that there is an ErrorResponse.
	Failed bool
	// SyntaxError says that the server could not parse a statement.
	SyntaxError bool
	// ParamsChanged says that Backend.Params has a new value.
	ParamsChanged bool
	// Described says that the server has now answered all of Fencepost's own Describe messages.
	Described bool
	// Skipped says that the Prelude has failed, so that the server skips the client's request.
	Skipped bool
	// SuccessWithheld says that a statement has succeeded in spite of an Interrupt. The holder must leave without its answer.
	SuccessWithheld bool

	// The other fields come from command tags.

	// RolledBack stands for ROLLBACK, also to a savepoint.
	RolledBack bool
	// Committed stands for COMMIT. It is reliable only after DDL (Client.MayChangeCatalog), because it costs time to look for.
	Committed bool
	// PreparedTransaction stands for PREPARE TRANSACTION, and CommittedPrepared for COMMIT PREPARED.
	PreparedTransaction, CommittedPrepared bool
	// Set stands for SET and LOAD.
	Set bool
	// Defined stands for CREATE, ALTER and DO, and Dropped for DROP, GRANT and REVOKE.
	Defined, Dropped bool
	// DefinedCode is Defined without CREATE TABLE and CREATE INDEX, which applications run for temporary tables as a routine.
	DefinedCode bool
	// ChangedLogins stands for the statements that may be sqltext.ChangesLogins, or may change who can take a role.
	ChangedLogins bool
	// StatementsDropped stands for DEALLOCATE ALL and DISCARD ALL. That tag is the last answer.
	StatementsDropped bool
	// Loaded stands for LOAD.
	Loaded bool
	// DroppedOrLoaded is StatementsDropped or Loaded, so that an ordinary answer costs one test for both.
	DroppedOrLoaded bool
	// Channels is what the last answer says about LISTEN. Nothing follows that answer in the same call, so the holder learns of each in its order.
	Channels ChannelsSeen

	// endsPart says that the holder must hear of these answers before another is noted.
	endsPart bool
}

// ChannelsSeen is what an answer says about LISTEN.
type ChannelsSeen uint8

// What it says; 0 is nothing.
const (
	Listened   ChannelsSeen = iota + 1 // by LISTEN, if its transaction commits
	Unlistened                         // by UNLISTEN, likewise
	Discarded                          // by DISCARD ALL
	Notified                           // the only answer is a NotificationResponse; see Backend.NoteListening
)

func (s *Seen) noteChannels(said ChannelsSeen) {
	s.Channels = said
	s.endsPart = true
}

// noteTag notes a command tag, without its zero byte.
func (s *Seen) noteTag(tag []byte) {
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
		s.Set = true
	case "LOAD":
		s.Set = true
		s.Loaded = true
		s.DroppedOrLoaded = true
	case "LISTEN":
		s.noteChannels(Listened)
	case "UNLISTEN":
		s.noteChannels(Unlistened)
	case "DISCARD ALL":
		s.noteChannels(Discarded)
	case "CREATE DATABASE", "ALTER DATABASE", "DROP DATABASE", "ALTER ROLE", "DROP ROLE",
		"CREATE ROLE", "GRANT ROLE", "REVOKE ROLE", "GRANT", "REVOKE", "DROP OWNED", "REASSIGN OWNED":
		s.ChangedLogins = true
	}
	switch command, _, _ := bytes.Cut(tag, []byte(" ")); string(command) {
	case "CREATE", "ALTER", "DO":
		s.Defined = true
		mayBeTemporary := bytes.HasPrefix(tag, []byte("CREATE TABLE")) || string(tag) == "CREATE INDEX"
		s.DefinedCode = s.DefinedCode || !mayBeTemporary
	case "DROP", "GRANT", "REVOKE":
		s.Dropped = true
	}
}

// mayBeNotableTag reports whether a command tag may be one, other than COMMIT, that Seen has a field for. It runs for every
// statement, so it compares only the first four bytes.
func mayBeNotableTag(body []byte) bool {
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
