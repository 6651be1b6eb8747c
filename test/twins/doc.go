// Package twins checks that sharing is invisible: several clients run one generated script twice, against two equal
// databases of one server, through Fencepost and directly. Answers and final tables must be equal.
//
//	script.go    what a script is, and how it is printed
//	subjects.go  what scripts are about: objects, statements on them, and DDL that changes what these mean
//	code.go      subjects with triggers, policies, defaults, sequences and functions that touch the session
//	generate.go  a seed's script
//	standby.go   scripts and subjects for reads = "fresh"
//	rig.go       the server, Fencepost, and the two databases (database.go), which serve many scripts
//	session.go   a client on top of soak/raw; ledger.go: what it has prepared, and what may have changed since
//	through.go   the run through Fencepost, which is recorded
//	direct.go    the run on connections of their own, which is held against the record; reading.go: the allowance
//	compare.go   the search for a direct run that equals the record; accepted.go: what may differ
//	shrink.go    a failing script without all that it does not need
//
// One thing runs at a time, so a script has one right outcome but for this allowance: a client that prepared before a
// change may also behave as if it had prepared after it. No answer is ignored for that. The direct run is repeated, with
// the statement of one Bind prepared at a later moment, until a run gives every answer and every row of the record.
//
// To try more of PostgreSQL, add a subject.
package twins
