// Package twins checks that sharing is invisible: several clients run one generated script twice, against two equal
// databases of one server, through Fencepost and directly. Answers and final tables must be equal.
//
//	script.go     what a script is, and how it is printed
//	subjects.go   what scripts are about: objects, statements on them, and DDL that changes what these mean
//	code.go       subjects with triggers, policies, defaults, sequences and functions that touch the session
//	new_code.go   subjects whose harmless statements get such code, by DDL in a session that goes past Fencepost
//	numbers.go    currval() and lastval() in a later statement than nextval()
//	roles.go      roles that are renamed, replaced and revoked
//	pins.go       pins that DISCARD ALL ends, and temp_buffers
//	execute.go    SQL's EXECUTE of a statement that a Parse has made
//	differing.go  subjects that bring about a documented difference
//	generate.go   a seed's script; batches.go: batches with all Parses in front
//	parcels.go    writes that raise notices or change settings, and pipelines whose client reads slowly
//	pings.go      empty requests, with which pools check a connection
//	copy.go       COPY in both directions
//	long.go       requests and answers of lengths around Fencepost's thresholds
//	cuts.go       requests that arrive in pieces; relay.go: answers that do
//	arms.go       what a seed chooses around its script: Fencepost's settings, a catalog, a standby, cuts
//	readonly.go   READ ONLY transactions that have to leave the standby
//	standby.go    scripts and subjects for reads = "fresh"
//	rig.go        the server, Fencepost, and the two databases (database.go), which serve many scripts
//	session.go    a client on top of soak/raw; ledger.go: what it has prepared, and what may have changed since
//	reports.go    what is compared of its ParameterStatus messages
//	through.go    the run through Fencepost, which is recorded
//	congestion.go clients that keep the pool full during that run, so that its steps have to overtake
//	locks.go      a client that watches that run for locks which no direct connection would hold
//	direct.go     the run on connections of their own, which is held against the record
//	compare.go    the search for a direct run that equals the record
//	accepted.go   the list of what may differ, which reading.go, reused.go, events.go and answers.go carry out
//	shrink.go     a failing script without all that it does not need
//
// One thing runs at a time, so a script has one right outcome, except for the differences that docs/drivers.md lists. No
// answer is ignored for these. They are accepted in three ways:
//
//   - A client that prepared before a change may also behave as if it had prepared after it. The direct run is repeated,
//     with the statement of one Bind prepared at a later moment, until a run gives every answer and every row of the record.
//   - Some differences change what happens afterwards, as a lost lastval() does. The direct run brings about the same event
//     at a step where the documentation allows it.
//   - The others show in one value of one answer. A rule says which value Fencepost may return there, and when.
//
// To try more of PostgreSQL, add a subject.
package twins
