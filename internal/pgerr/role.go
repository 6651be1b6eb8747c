package pgerr

import (
	"fmt"
	"time"
)

// NoPrimary is for a write that waited while no host of its shard was known to be the primary. since is for how long
// that has been so, state the shard's health, explanation what each host said, hint what an operator can do about it
// ("" for nothing but wait).
func NoPrimary(shard string, since time.Duration, state, explanation, hint string) *Error {
	if hint == "" {
		hint = "SHOW REPLICATION shows the state of each host."
	}
	return &Error{Severity: SeverityError, Code: CannotConnectNow, Routine: RoutineFailover,
		Message: fmt.Sprintf("no primary has been known for shard %q for %s (%s)", shard, since.Round(time.Millisecond), state),
		Detail:  explanation,
		Hint:    "Nothing was sent, so it is safe to retry. " + hint}
}

// InAnotherCluster is NoPrimary for a shard whose servers all have another system identifier than the known one. The cause is in
// the message, because many applications log nothing else.
func InAnotherCluster(shard string, since time.Duration, state, explanation, hint string) *Error {
	e := NoPrimary(shard, since, state, explanation, hint)
	e.Message = "the servers belong to another cluster than before, so " + e.Message
	return e
}

// NoStandby is for a read with target standby while no standby of its shard serves reads. explanation is what each host
// said.
func NoStandby(shard, explanation string) *Error {
	return &Error{Severity: SeverityError, Code: CannotConnectNow,
		Message: fmt.Sprintf("no standby of shard %q is available for reads", shard),
		Detail:  explanation,
		Hint: "Nothing was sent, so it is safe to retry. The target prefer-standby uses the primary when there is no standby; " +
			"SHOW REPLICATION shows the state of each host."}
}

// PrimarySilent is for a request that waited for a connection to a primary that answers nobody, so that a larger pool would not help.
// silent is how long ago it was heard last.
func PrimarySilent(host string, silent, waited time.Duration) *Error {
	return &Error{Severity: SeverityError, Code: CannotConnectNow, Message: "the primary does not answer",
		Detail: fmt.Sprintf("%s last answered %s ago. The request waited %s for a connection to it.",
			host, silent.Round(time.Millisecond), waited.Round(time.Millisecond)),
		Hint: "Nothing was sent, so it is safe to retry. SHOW REPLICATION shows the state of each host."}
}

// PrimaryElsewhere refuses a login that needs a primary which only other members have. Drivers then try their next host.
func PrimaryElsewhere(shard, member string) *Error {
	return &Error{Severity: SeverityFatal, Code: CannotConnectNow,
		Message: fmt.Sprintf("this pooler has lost the primary of shard %q", shard),
		Detail:  fmt.Sprintf("Member %s of the fleet still uses it.", member),
		Hint:    "Connect to another member. SHOW REPLICATION shows the state of each host."}
}

// FenceUnanswered is for a request whose server, asked whether it still is the primary, did not answer for waited.
func FenceUnanswered(waited time.Duration) *Error {
	return &Error{Severity: SeverityError, Code: ConnectionFailure,
		Message: "the server did not confirm that it is the primary",
		Detail: fmt.Sprintf("Fencepost checked the server before sending the request, and it did not answer within %s.",
			waited.Round(time.Millisecond)),
		Hint: "The request was not sent, so it is safe to retry. SHOW REPLICATION shows the state of each host."}
}

// superseded is the message of the errors that end a session whose server lost its role.
const superseded = "terminating connection: its server is no longer the primary"

// Superseded ends a session that holds a server connection, between transactions. why is what led to it.
func Superseded(why string) *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: superseded, Detail: why,
		Hint: "Reconnect. No transaction was open; settings and other session state on the old server are lost."}
}

// StandbyPromoted ends a session that wants a standby and holds a connection to a server that is none any more, between
// transactions. why is what is known of it.
func StandbyPromoted(why string) *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: its server is no longer a standby", Detail: why,
		Hint: "Reconnect. No transaction was open; settings and other session state on that server are lost."}
}

// ServerClosing ends a session between transactions whose server, host, takes no new connections.
func ServerClosing(host string) *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: its server is shutting down",
		Detail: host + " takes no new connections, and waits for the open ones to end.",
		Hint:   "Reconnect. No transaction was open; settings and other session state on that server are lost."}
}

// StandbySilent ends a session whose standby has said nothing for long, on any connection. why names it.
func StandbySilent(why error) *Error {
	return &Error{Severity: SeverityFatal, Code: ConnectionFailure, Message: "terminating connection: its standby does not answer", Detail: why.Error(),
		Hint: "Reconnect. A standby accepts no writes, so unanswered requests are safe to repeat."}
}
