package trial

import "time"

// SQLSTATEs (manual, appendix A).
const (
	resolutionUnknown     = "08007"
	protocolViolation     = "08P01" // all of PgBouncer's own errors
	featureNotSupported   = "0A000"
	undefinedSchema       = "3F000"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	lockNotAvailable      = "55P03"
	queryCanceled         = "57014"
)

// youngRequest is the age up to which a cancel cannot be a time limit's: prepare has seen a statement run that long. A pooler enforces
// its limit by a cancel request, so the error's text does not tell the two apart.
const youngRequest = 500 * time.Millisecond
