package pgerr

// InvalidTextRepresentation is the SQLSTATE of a text that cannot be cast to a type.
const InvalidTextRepresentation = "22P02"

const usePrimaryHint = "Start the transaction with /* fencepost: primary */ BEGIN READ ONLY, or connect with options='-c fencepost.reads=primary'."

// UnsupportedOnStandby is for a statement in a READ ONLY transaction on a standby that would take a lock or leave session state there.
func UnsupportedOnStandby() *Error {
	return &Error{
		Severity: SeverityError,
		Code:     FeatureUnsupported,
		Message:  "sequences, advisory locks, exported snapshots and session state are not available in a READ ONLY transaction that runs on a standby",
		Hint:     usePrimaryHint,
	}
}

// StandbySequenceWarning warns that a request may have read a sequence on a standby, when Fencepost could not check whether it did.
func StandbySequenceWarning() *Error {
	return &Error{Severity: SeverityWarning, Code: Warning,
		Message: "the statement may have read a sequence on a standby, where its value can be too high", Hint: usePrimaryHint}
}

// StandbyCustomSettingWarning warns that a request may have read a custom setting whose default on the standby differs from the primary's.
// It is for a transaction that could not leave its standby.
func StandbyCustomSettingWarning() *Error {
	return &Error{Severity: SeverityWarning, Code: Warning,
		Message: "the statement may have read a custom setting whose default on this standby is not the primary's",
		Hint:    "Give all servers the same value, or use ALTER DATABASE ... SET."}
}

// TooLateForPrimary is for a statement that asks for the primary in a READ ONLY transaction which cannot leave its standby any more.
func TooLateForPrimary() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "the statement needs the primary, but its READ ONLY transaction has already run on a standby", Hint: usePrimaryHint}
}

// StatementAfterStandbyTxn is for a request that ends a READ ONLY transaction on a standby and has further statements. Those statements are
// not executed.
func StatementAfterStandbyTxn() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "a request cannot continue after the end of a READ ONLY transaction that runs on a standby",
		Hint:    "Send COMMIT or ROLLBACK by itself. " + usePrimaryHint}
}

// PinnedToStandby ends a session whose read has left session state on a standby. reason names that state.
func PinnedToStandby(reason string) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "a read has left session state on a standby, where the session cannot stay",
		Detail:  "The session has: " + reason + ".", Hint: usePrimaryHint}
}

// StandbyReadUnconfirmed is for a read whose answer from a standby may show a commit that the primary has never shown.
func StandbyReadUnconfirmed() *Error {
	return &Error{Severity: SeverityError, Code: SerializationFailure,
		Message: "could not confirm that the primary shows the commits which this read has seen on a standby",
		Hint:    "Retry it. The primary has changed, or a server could not be queried."}
}

// ConflictWithRecovery is for a read that was ended on its standby so that the standby can go on replaying WAL. It is also for a read that
// Fencepost has aborted because it waited for a lock that only the standby has, or because the primary was lost.
func ConflictWithRecovery() *Error {
	return &Error{Severity: SeverityError, Code: SerializationFailure,
		Message: "the read was ended on its standby, by a conflict with recovery or the loss of the primary",
		Hint:    "Retry it. hot_standby_feedback and max_standby_streaming_delay on the standby make that rarer."}
}
