// Package promotionhold decides whether writes to a promoted server must wait. It is pure.
//
// At the moment of a promotion, nothing on the servers distinguishes a mistake from a failover whose old primary still runs. Following the
// promoted server loses writes in the first case, and staying with the old primary loses writes in the second. Holding the writes loses
// none.
//
// The decision has three steps:
//
//   - The election describes its hosts and its fleet as a ShardSnapshot (shardsnapshot.go).
//   - A PendingPromotion remembers what has happened since the promotion, and derives the ServerFacts about one server. The facts say what
//     the old primary does (pendingpromotion.go), whether the server is out of date (promotedlackscommits.go), which server the standbys follow
//     (standbysfollowpromoted.go), and what the other members see (peerreports.go).
//   - Decide turns the ServerFacts into a Verdict, by one table of rules (rules.go).
//
// undone.go says when a hold ends in favour of the old primary. savepromotion.go converts a PendingPromotion to and from the
// shard's record.
//
// To add a rule, add a field to ServerFacts, fill it in PendingPromotion.FactsAbout, and add a row to the table and to
// docs/two-primaries.md. A fact that only the election knows also needs a field in ShardSnapshot or Server.
// actors/admin/diagnosis/shardexplanation.go summarizes the rules for the operator.
package promotionhold
