package serversession

import (
	"strings"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// This file chooses the queries that reset a session after a client, and records which state they have removed. Package cleanup sends them.

const unlisten = "UNLISTEN *"

// NoteListening notes that the session may listen to channels. Until the next cleanup, each notification is delivered to the holder in a
// separate call.
func (s *State) NoteListening() { s.listens = true }

// MayBeListening reports whether NoteListening was called since the last cleanup.
func (s *State) MayBeListening() bool { return s.listens }

// NeedsReset reports whether a holder has left state that only a reset removes.
func (s *State) NeedsReset() bool { return s.needsReset }

// RequireReset notes that the session may have any state, so that the next cleanup resets it.
func (s *State) RequireReset() { s.needsReset = true }

// CleanupSQL returns the SQL that removes the state which the last holder has left in transaction or statement mode, or "" if there is
// nothing to remove. hasSQLStatements says that the session may have statements from a PREPARE.
func (s *State) CleanupSQL(hasSQLStatements bool) string {
	var reset []string
	if s.needsReset {
		reset = append(reset, state.ResetSessionSQL)
	}
	if hasSQLStatements {
		reset = append(reset, "DEALLOCATE ALL") // Only a client's EXECUTE uses these statements, and the next client must not find them.
	}
	if len(reset) > 0 {
		reset = append([]string{ownsql.SetReadCommitted}, reset...)
	}
	if s.listens {
		reset = append(reset, unlisten)
	}
	return strings.Join(reset, ";")
}

// IsUsableAfterReset reports whether the session can still serve clients after a reset query, which may be empty. It cannot if the query
// may remove state from login triggers or connect_query that cannot be restored.
func (s *State) IsUsableAfterReset(reset string) bool {
	return !mayResetSettings(reset) || !s.resetConstraints.CannotBeReset
}

func mayResetSettings(sql string) bool { return sql != "" && sql != unlisten }

// IsDiscardAll reports whether a reset query is DISCARD ALL alone.
func IsDiscardAll(reset string) bool {
	return strings.EqualFold(strings.Trim(reset, "; "), "DISCARD ALL")
}

// QueriesBeforeReset returns the queries that must precede a reset query. They need no round trip of their own. Only DISCARD ALL needs any:
// RESET ROLE on a server with HasRoleResetBug, and a change of the isolation level in a read-only session.
//
// While the default isolation level is SERIALIZABLE, a standby refuses DISCARD ALL, and a read-only DEFERRABLE session waits for other
// transactions. DISCARD ALL cannot share a transaction with ownsql.SetReadCommitted. So the session's default level is changed first, and
// DISCARD ALL undoes the change. The change is made whatever the current level is, because the server does not report the level.
func (s *State) QueriesBeforeReset(reset string) (queries []string) {
	if !IsDiscardAll(reset) {
		return nil
	}
	if s.resetConstraints.HasRoleResetBug {
		queries = append(queries, "RESET ROLE")
	}
	if s.resetConstraints.IsReadOnly || untrackedParamNames.Value(s.reported.Untracked, ReadOnlyParam) == "on" {
		queries = append(queries, "SET default_transaction_isolation = 'read committed'")
	}
	return queries
}

// NoteCleanedUp notes that a cleanup has ended, and clears the state that its reset query has certainly removed. The query may be empty.
func (s *State) NoteCleanedUp(reset string) {
	if s.needsReset { // Nothing is known of the session, and state.ResetSessionSQL leaves these values.
		s.earlierClientLeftovers |= SequenceValues
	}
	s.needsReset = false
	s.listens = false

	reset = strings.ToUpper(reset)
	var removed Leftovers
	if strings.Contains(reset, "RESET ALL") {
		removed |= UntrackedSettings
	}
	if strings.Contains(reset, "DISCARD SEQUENCES") {
		removed |= SequenceValues
	}
	if strings.Contains(reset, "DISCARD ALL") {
		removed = UntrackedSettings | SequenceValues | ConstantFoldedPlans | UntrackedLocks | UntrackedObjects
		s.ForgetFunctionPlans()
	}
	s.lastClientLeftovers &^= removed
	s.NoteEarlierLeftoversRemoved(removed)

	switch {
	case removed.Has(UntrackedSettings):
		s.settings = state.Settings{}
	case mayResetSettings(reset) && s.defaults.UnreportedSettings != (state.Settings{}):
		s.earlierClientLeftovers |= UntrackedSettings // It is unknown which of the login triggers' settings remain.
	}
}
