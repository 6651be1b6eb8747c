// Package commitoutcome finds out whether a transaction has committed although its server connection was lost before the answer. It is the
// pure part of the setting resolve_commits (docs/dev/decisions/0024-resolving-unanswered-commits.md).
//
// Before a writing transaction may commit, Fencepost takes a receipt: the transaction's ID and the server's position in the WAL. After a
// lost connection, Fencepost checks that receipt on the present primary. A run of a primary lasts from one start, promotion or crash
// recovery until the next.
//
//	primaryrun.go             identifies one run of a primary, with a query that is sent once on each server connection
//	classifystatement.go      what a statement means for a commit
//	txntracker.go             follows a client's statements, and says when a receipt is due
//	opentransactionfacts.go   what is known of the open transaction
//	receipt.go                the receipt and its query
//	receiptexchange.go        takes one receipt among the client's messages, and hides the extra messages from the client
//	receiptmessages.go        where the receipt goes among those messages, and how it is encoded
//	heldcommittcptimeouts.go  the settings that release a held commit's locks if Fencepost's machine vanishes
//	walcontinuityevidence.go  remembers what the monitors have seen of promotions
//	observedprimaryruns.go    remembers what the monitors have seen of restarts
//	inferstandbyupstream.go   infers from which primary a standby streams
//	statusquery.go            the query that asks the present primary about the transaction
//	waitforsyncstandbys.go    the levels of synchronous_commit, and the query that waits for the synchronous standbys
//	orphanprocess.go          the query that terminates the process of a lost connection
//	verdict.go                the decision
package commitoutcome
