package backend

import (
	"bytes"

	"fencepost/internal/wire"
)

// Seen sums up one chunk of the server's bytes for the holder, who need not read the chunk again.
type Seen struct {
	// Ready is the number of ReadyForQuery messages.
	Ready int
	// Boundary says that the chunk ends where a message ends.
	Boundary bool
	// Rows says that it has rows or COPY data.
	Rows bool
	// Failed says that it has an ErrorResponse.
	Failed bool
	// SyntaxError says that the server could not parse a statement.
	SyntaxError bool
	// ParamsChanged says that Backend.Params has a new value.
	ParamsChanged bool
	// Described says that the server has now answered all of Fencepost's own Describe messages.
	Described bool
	// Skipped says that the Prelude has failed, so that the server skips the client's request.
	Skipped bool
	// SuccessWithheld says that a statement has succeeded in spite of an Interrupt. Its answer is left out, with all that follows it.
	SuccessWithheld bool

	// The other fields come from command tags.

	// RolledBack stands for ROLLBACK, also to a savepoint.
	RolledBack bool
	// Committed stands for COMMIT. It is reliable only after DDL (Lease.MayChangeCatalog), because it costs time to look for.
	Committed bool
	// PreparedTransaction stands for PREPARE TRANSACTION, and CommittedPrepared for COMMIT PREPARED.
	PreparedTransaction, CommittedPrepared bool
	// Set stands for SET and LOAD.
	Set bool
	// Defined stands for CREATE, ALTER and DO, and Dropped for DROP, GRANT and REVOKE.
	Defined, Dropped bool
	// ChangedLogins stands for the statements that may be sqltext.ChangesLogins, or may change who can take a role.
	ChangedLogins bool
	// StatementsDropped stands for DEALLOCATE ALL and DISCARD ALL. The chunk ends with that tag.
	StatementsDropped bool
	// Channels is what the chunk says about LISTEN. The chunk ends with that message, so the holder learns of each in its order.
	Channels ChannelsSeen
}

// ChannelsSeen is what a chunk says about LISTEN.
type ChannelsSeen uint8

// What it says; 0 is nothing.
const (
	Listened   ChannelsSeen = iota + 1 // by LISTEN, if its transaction commits
	Unlistened                         // by UNLISTEN, likewise
	Discarded                          // by DISCARD ALL
	Notified                           // the chunk is one NotificationResponse; see Backend.NoteListening
)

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
	case "SET", "LOAD":
		s.Set = true
	case "LISTEN":
		s.Channels = Listened
	case "UNLISTEN":
		s.Channels = Unlistened
	case "DISCARD ALL":
		s.Channels = Discarded
	case "CREATE DATABASE", "ALTER DATABASE", "DROP DATABASE", "ALTER ROLE", "DROP ROLE",
		"CREATE ROLE", "GRANT ROLE", "REVOKE ROLE", "GRANT", "REVOKE", "DROP OWNED", "REASSIGN OWNED":
		s.ChangedLogins = true
	}
	switch command, _, _ := bytes.Cut(tag, []byte(" ")); string(command) {
	case "CREATE", "ALTER", "DO":
		s.Defined = true
	case "DROP", "GRANT", "REVOKE":
		s.Dropped = true
	}
}

// mayHaveNotableTag reports whether a CommandComplete may have a tag, other than COMMIT, that Seen has a field for. It runs for every
// statement, so it compares only the first four bytes.
func mayHaveNotableTag(f *wire.Fragment) bool {
	if !f.First || !f.Last {
		return true
	}
	if len(f.Body) < 4 {
		return string(f.Body) == "DO\x00"
	}
	switch string(f.Body[:4]) {
	case "DEAL", "DISC", "PREP", "ROLL", "LIST", "UNLI", "SET\x00", "LOAD", "CREA", "ALTE", "DROP", "GRAN", "REVO", "REAS":
		return true
	case "COMM":
		return string(f.Body) == "COMMIT PREPARED\x00"
	}
	return false
}
