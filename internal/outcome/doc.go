// Package outcome finds out whether a transaction has committed although its server connection was lost before the answer. It is the
// pure part of the setting resolve_commits (docs/dev/decisions/0024-resolving-unanswered-commits.md).
//
// Before a writing transaction may commit, Fencepost takes a receipt: the transaction's ID and the server's position in the WAL. After
// a loss it shows that receipt to the present primary.
//
//	server.go     what is checked once on each server connection
//	statement.go  what a statement means for a commit
//	follower.go   follows a client's statements, and says when a receipt is due
//	exchange.go   takes one receipt among the client's messages, and hides that from the client (forms.go has the messages)
//	limits.go     the settings that end a held commit's locks if our machine vanishes
//	witness.go    remembers what the monitors have seen of promotions, and runs.go of restarts
//	inquiry.go    the queries to the present primary
//	level.go      what synchronous_commit demands, and the query that waits for it
//	orphan.go     the query that ends the process of a lost connection
//	verdict.go    the decision
package outcome
