// Package catchup decides when a read may go to a standby without missing a commit that was acknowledged before the read arrived. It is
// Raft's read index on PostgreSQL's WAL, and pure. One machine serves all reads of a shard.
//
//	Arrived --> unasked --(Ask the primary)--> asked --Positioned--> placed --(a standby has reached it)--> Release with a Clearance
//	               |                             |                     |
//	               +-----------------------------+---------------------+--(its wait is over; Failed; Viewed)--> Release with a reason
//
// A read is placed by the answer to a question that was sent after it arrived, so all commits that it must see lie below that position. One
// question is under way to each server at most, and serves all who wait.
//
// The position of a standby counts only if it
//
//   - is in recovery, in the primary's cluster, and shows the primary's timeline,
//   - has been held against a later answer of the primary, and was not ahead of it,
//   - has a source of WAL, and shows no position or transaction that the primary has not shown too (history.go),
//   - was asked on the present connection, a moment ago at most.
//
// It says nothing about a server that has been started since: see Clearance.Admits.
//
// When a read that arrived after another had waited in vain does so too, reads are released as they arrive. The machine then places reads of its
// own, which belong to nobody, until one of them passes in time. Decision 0059 has the reasons.
package catchup
