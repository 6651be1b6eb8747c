package pgerr

// InvalidTextRepresentation is the SQLSTATE of a text that cannot be cast to a type.
const InvalidTextRepresentation = "22P02"

const onThePrimary = "Start the transaction with /* fencepost: primary */ BEGIN READ ONLY, or connect with options='-c fencepost.reads=primary'."

// NotOnStandby is for a statement in a READ ONLY block on a standby that would lock or keep something there.
func NotOnStandby() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "sequences, advisory locks, exported snapshots and session state are not available in a READ ONLY transaction that runs on a standby", Hint: onThePrimary}
}

// SequenceOfStandby warns of a request that may have read a sequence on a standby, where that could not be checked.
func SequenceOfStandby() *Error {
	return &Error{Severity: SeverityWarning, Code: Warning,
		Message: "the statement may have read a sequence on a standby, where its value can be too high", Hint: onThePrimary}
}

// DefaultOfStandby warns of a request that has read a custom setting in a transaction which could not leave its standby.
func DefaultOfStandby() *Error {
	return &Error{Severity: SeverityWarning, Code: Warning,
		Message: "the statement may have read a custom setting whose default on this standby is not the primary's",
		Hint:    "Give all servers the same value, or use ALTER DATABASE ... SET."}
}

// TooLateForPrimary is for a statement that asks for the primary in a READ ONLY transaction which cannot leave its standby any more.
func TooLateForPrimary() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "the statement needs the primary, but its READ ONLY transaction has already run on a standby", Hint: onThePrimary}
}

// BehindReadOnlyBlock is for a request that ends a READ ONLY block on a standby and goes on. What lies behind the end is not carried out.
func BehindReadOnlyBlock() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "a request cannot continue after the end of a READ ONLY transaction that runs on a standby",
		Hint:    "Send COMMIT or ROLLBACK by itself. " + onThePrimary}
}

// PinnedToStandby is for a client whose read has left something, which reason names, in its session on a standby.
func PinnedToStandby(reason string) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "a read has left session state on a standby, where the session cannot stay",
		Detail:  "The session has: " + reason + ".", Hint: onThePrimary}
}

// ReadNotConfirmed is for a read whose answer from a standby may show a commit that the primary has never shown.
func ReadNotConfirmed() *Error {
	return &Error{Severity: SeverityError, Code: SerializationFailure,
		Message: "could not confirm that the primary shows the commits which this read has seen on a standby",
		Hint:    "Retry it. The primary has changed, or a server could not be queried."}
}

// ConflictWithRecovery is for a read that has lost its connection to a standby, so that the standby can replay.
func ConflictWithRecovery() *Error {
	return &Error{Severity: SeverityError, Code: SerializationFailure,
		Message: "the read was ended on its standby, by a conflict with recovery or the loss of the primary",
		Hint:    "Retry it. hot_standby_feedback and max_standby_streaming_delay on the standby make that rarer."}
}
