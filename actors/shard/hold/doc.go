// Package hold decides whether a promoted server is kept from the writes. It is pure.
//
// At the moment of a promotion, nothing on the servers tells a mistake from a failover whose old primary still lives. Following the
// promoted server loses writes in the first case, and staying with the old primary loses them in the second. Holding them loses none.
//
// The decision has three steps:
//
//   - The election describes its hosts and its fleet as a Shard (shard.go).
//   - A Contest remembers what has happened since the promotion, and derives the Facts about one server. They say what the old primary
//     does (contest.go), whether the server is out of date (stale.go), whom the standbys follow (standbys.go), and what the other
//     members see (peers.go).
//   - Judge turns the Facts into a Verdict, by one table of rules (rules.go).
//
// To add a rule, add a field to Facts, fill it in Contest.Facts, and add a row to the table and to docs/two-primaries.md.
// What only the election knows needs a field in Shard or Server too. actors/admin/diagnosis/explain.go sums the rules up for the operator.
package hold
