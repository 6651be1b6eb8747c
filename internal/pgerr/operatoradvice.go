package pgerr

import (
	"cmp"
	"strings"
)

// This file says what an error means to an operator. It decides by SQLSTATE, so that it also covers servers' errors and errors that are
// added later.

// IsClientCancel reports whether e is the error with which Fencepost itself answers a client's cancel request. It is false for a server's
// error.
func (e *Error) IsClientCancel() bool { return e.isRequested }

// IsServiceFailure reports whether a single occurrence of e shows that Fencepost or a server could not serve a client. Other errors also
// occur in a healthy system. hasPool is true if the client has already logged in. A login error then concerns Fencepost's own login to a
// server.
func (e *Error) IsServiceFailure(hasPool bool) bool {
	code := e.Native().Code
	switch code {
	case InvalidAuthorization, InvalidPassword:
		return hasPool
	case CannotConnectNow, ConnectionFailure, TransactionOutcomeUnknown, SystemError, InternalError:
		return true
	}
	return OutOfResources(code) || serverFaultAdvice[code] != ""
}

// OperatorAdvice says what an operator can do about e. It is empty if nothing is known.
func (e *Error) OperatorAdvice() string {
	if e.isFromServer {
		return cmp.Or(LoginAdvice(e.Code, e.Message), e.Hint)
	}
	return e.Hint
}

// serverFaultAdvice maps the SQLSTATEs that show a fault of the server, and not of the failed statement, to advice for the operator.
var serverFaultAdvice = map[string]string{
	"53100": "Free or add disk space on the server. Look for an inactive replication slot and for failing WAL archiving. Never delete files in pg_wal.",
	"53200": "Read the server's log, which says what memory ran out. Check the server's free memory, work_mem and max_locks_per_transaction.",
	"58030": "Check the server's storage, and read the logs of PostgreSQL and of the operating system.",
	"XX001": "Data is damaged. Copy the server's files before you repair anything, and check its storage and your backups.",
	"XX002": "An index is damaged. Check the server's storage, and then run REINDEX.",
}

// AsServerFault converts a server's error for a statement to an Error with advice for the operator. It returns nil if the SQLSTATE does not
// show a fault of the server.
func AsServerFault(code, message []byte) *Error {
	advice, isServerFault := serverFaultAdvice[string(code)]
	if !isServerFault {
		return nil
	}
	return FromServer(SeverityError, string(code), string(message), "", advice)
}

const passwordExpiryAdvice = "Also check that the password has not expired (rolvaliduntil in pg_roles)."

// URLLoginAdvice is the advice for a refused server login if the process was started with a connection URL, and so has no settings that
// could be edited.
const URLLoginAdvice = "Correct the user and the password in the URL, PGPASSWORD or ~/.pgpass, and start Fencepost again. " + passwordExpiryAdvice

// LoginAdvice says what to do when a server refuses a login, because PostgreSQL gives no hint then. It returns "" for an unknown kind of
// refusal.
func LoginAdvice(code, message string) string {
	switch {
	case code == InvalidPassword:
		return "The server refuses the password that Fencepost has for this user. Put the server's current password into Fencepost's settings " +
			"or auth_file, and run RELOAD; on the admin console. If Fencepost serves a URL, restart it with that password instead. " + passwordExpiryAdvice
	case IsHBARejection(code, message):
		return "Add a line for Fencepost's address to that server's pg_hba.conf, above any line that rejects it. " +
			"Then run SELECT pg_reload_conf(); there. Check the other servers' files too."
	case code == InvalidAuthorization:
		return "Check on the server that the role exists and may log in (rolcanlogin in pg_roles), and which method pg_hba.conf demands of it."
	case code == InvalidCatalogName:
		return "Check the name of the database in the client and in Fencepost's settings (dbname), and that the server has this database."
	case code == InsufficientPrivilege:
		return "Check that the user may connect to this database. If it should, run GRANT CONNECT ON DATABASE on the server."
	case code == TooManyConnections:
		return "See in pg_stat_activity who uses the server's connections. Make the pools smaller, or raise " +
			cmp.Or(ReachedConnectionLimitName(code, message), "the limit that the error names: max_connections, or the CONNECTION LIMIT of a role or database") + "."
	}
	return ""
}

// PostgreSQL's limits on connections, as advice names them.
const (
	RoleConnectionLimit     = "the role's CONNECTION LIMIT"
	DatabaseConnectionLimit = "the database's CONNECTION LIMIT"
	ServerConnectionLimit   = "the server's max_connections"
)

// ReachedConnectionLimitName returns the limit at which a server has refused a login. It returns "" for other errors, and for a translated message.
func ReachedConnectionLimitName(code, message string) string {
	switch {
	case code != TooManyConnections:
	case strings.Contains(message, "too many connections for role"):
		return RoleConnectionLimit
	case strings.Contains(message, "too many connections for database"):
		return DatabaseConnectionLimit
	case strings.Contains(message, "too many clients already"), strings.Contains(message, "connection slots are reserved"):
		return ServerConnectionLimit
	}
	return ""
}

// IsHBARejection reports whether a server's error blames its pg_hba.conf. The SQLSTATE alone is not enough, because it has other causes
// too. Every translation of the message contains the file's name.
func IsHBARejection(code, message string) bool {
	return code == InvalidAuthorization && strings.Contains(message, "pg_hba.conf")
}
