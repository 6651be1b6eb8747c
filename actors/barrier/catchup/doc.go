// Package catchup decides when a read may go to a standby without missing a commit that was acknowledged before the read arrived. It
// applies Raft's read index to PostgreSQL's WAL. The package is pure, and one Machine serves all reads of a shard.
//
//	ReadArrived --> awaitingQuery --AskPrimary--> awaitingPosition --PrimaryAnswered--> awaitingReplay --> ReleaseRead
//	                     |                              |                                    |             with EligibleStandbys
//	                     +------------------------------+------------------------------------+-----------> ReleaseRead
//	                                       timeout, ConnFailed or ViewChanged                              with a FallbackReason
//
// A read's target position is the primary's answer to a query that was sent after the read arrived. All commits that the read must see
// therefore lie below that position. The read leaves awaitingReplay when a standby has reached the position. At most one query is under way
// to each server, and it serves all waiting reads.
//
// The position of a standby counts only if the standby
//
//   - is in recovery, belongs to the primary's cluster, and reports the primary's timeline,
//   - has been compared with a later answer of the primary, and was not ahead of the primary,
//   - has a source of WAL, and reports no position or transaction that the primary's last answer does not explain (divergence.go),
//   - was queried on the current connection, at most maxAnswerAge ago.
//
// A position says nothing about a server that has been started since the query: see EligibleStandbys.CheckConnection.
//
// If a read times out, and a read that arrived after that timeout also times out, the machine fails fast: it sends reads to the primary as
// they arrive, unless their MaxWait is longer. It then creates probes, which are reads without a client, until a standby catches up in time
// again. Decision 0059 has the reasons.
package catchup
