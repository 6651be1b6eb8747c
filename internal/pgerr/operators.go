package pgerr

import (
	"cmp"
	"strings"
)

// This file says what an error means to an operator. It goes by SQLSTATE, so that it also covers the errors of servers, and new ones.

// IsRequested reports whether the client has asked for e by a cancel request.
func (e *Error) IsRequested() bool { return e.isRequested }

// IsFailure reports whether a single such error shows that Fencepost or a server could not serve a client. The others also occur in a
// healthy system. hasPool says that the client has logged in, so that an error about a login concerns Fencepost's own.
func (e *Error) IsFailure(hasPool bool) bool {
	code := e.Native().Code
	switch code {
	case InvalidAuthorization, InvalidPassword:
		return hasPool
	case CannotConnectNow, ConnectionFailure, TransactionOutcomeUnknown, SystemError, InternalError:
		return true
	}
	return OutOfResources(code) || serverAilments[code] != ""
}

// Advice says what an operator can do about e. It is empty if nothing is known.
func (e *Error) Advice() string {
	if e.isFromServer {
		return cmp.Or(LoginAdvice(e.Code, e.Message), e.Hint)
	}
	return e.Hint
}

// serverAilments are the errors of statements that show a fault of the server, and not of the statement. Each has its advice.
var serverAilments = map[string]string{
	"53100": "Free or add disk space on the server. Look for an inactive replication slot and for failing WAL archiving. Never delete files in pg_wal.",
	"53200": "Read the server's log, which says what memory ran out. Check the server's free memory, work_mem and max_locks_per_transaction.",
	"58030": "Check the server's storage, and read the logs of PostgreSQL and of the operating system.",
	"XX001": "Data is damaged. Copy the server's files before you repair anything, and check its storage and your backups.",
	"XX002": "An index is damaged. Check the server's storage, and then run REINDEX.",
}

// Ailment returns a server's error for a statement as one to report, or nil if it does not show that the server is ill.
func Ailment(code, message []byte) *Error {
	advice, isAilment := serverAilments[string(code)]
	if !isAilment {
		return nil
	}
	return FromServer(SeverityError, string(code), string(message), "", advice)
}

const checkExpiry = "Also check that the password has not expired (rolvaliduntil in pg_roles)."

// URLLoginAdvice is for a process that serves a URL, and so has no settings that could be edited.
const URLLoginAdvice = "Correct the user and the password in the URL, PGPASSWORD or ~/.pgpass, and start Fencepost again. " + checkExpiry

// LoginAdvice says what to do about a server's refusal of a login, for which PostgreSQL gives no hint. It is empty for an unknown one.
func LoginAdvice(code, message string) string {
	switch {
	case code == InvalidPassword:
		return "The server refuses the password that Fencepost has for this user. Put the server's current password into Fencepost's settings " +
			"or auth_file, and run RELOAD; on the admin console. If Fencepost serves a URL, restart it with that password instead. " + checkExpiry
	case IsAboutHBA(code, message):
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
			cmp.Or(LimitReached(code, message), "the limit that the error names: max_connections, or the CONNECTION LIMIT of a role or database") + "."
	}
	return ""
}

// PostgreSQL's limits on connections, as advice names them.
const (
	LimitOfRole     = "the role's CONNECTION LIMIT"
	LimitOfDatabase = "the database's CONNECTION LIMIT"
	LimitOfServer   = "the server's max_connections"
)

// LimitReached returns the limit at which a server has refused a login. It returns "" for other errors, and for a translated message.
func LimitReached(code, message string) string {
	switch {
	case code != TooManyConnections:
	case strings.Contains(message, "too many connections for role"):
		return LimitOfRole
	case strings.Contains(message, "too many connections for database"):
		return LimitOfDatabase
	case strings.Contains(message, "too many clients already"), strings.Contains(message, "connection slots are reserved"):
		return LimitOfServer
	}
	return ""
}

// IsAboutHBA reports whether a server's error blames its pg_hba.conf. The SQLSTATE has other causes too, and the file's name is in
// every translation of the message.
func IsAboutHBA(code, message string) bool {
	return code == InvalidAuthorization && strings.Contains(message, "pg_hba.conf")
}
