package main

// aim is a bound that a run must keep. It holds for each load that was measured and whose name the pattern matches.
type aim struct {
	loads  string // a regular expression for the whole name
	figure figure
	bound  float64
	over   string // the arm that the figure is compared with; "" for a figure of its own
	arm    string // "": fencepost
}

const (
	selects = `\w+ c=\d+`
	reads   = `reads-\w+`
	logins  = `simple -C c=\d+`
	// What little is more are requests in the background, and transactions that lie across the edges of the count.
	oneTrip = 1.02
	// Less is the process's housekeeping.
	noAllocation = 0.05
	// peerDoorman is the name by which PEERS brings in the fastest pooler for unnamed statements.
	peerDoorman = "pg_doorman"
)

// aims is the one table of what fails a run. docs/dev/benchmark.md has it in words.
var aims = []aim{
	{loads: `\w+ c=16|block|read-write`, figure: cpu, bound: 0.85, over: armPgBouncer},
	{loads: `\w+ c=64`, figure: cpu, bound: 0.6, over: armPgBouncer},
	{loads: `\w+ c=500`, figure: cpu, bound: 0.9, over: armPgBouncer},
	{loads: `\w+ c=1`, figure: cpu, bound: 1.0, over: armPgBouncer},
	{loads: "function|rpc|orm", figure: cpu, bound: 0.95, over: armPgBouncer},
	{loads: logins + "|scram-login|pipeline|pools", figure: cpu, bound: 1.0, over: armPgBouncer},
	{loads: "copy-out", figure: throughput, bound: 1.0, over: armPgBouncer},
	{loads: selects + "|" + logins + "|unix|copy-in|bursts|skew", figure: throughput, bound: 1 / 1.1, over: armPgBouncer},
	{loads: selects + "|" + logins + "|unix|copy-in|copy-out|bursts|skew", figure: p99, bound: 1.1, over: armPgBouncer},
	{loads: selects + "|block|unnamed|" + reads, figure: allocations, bound: noAllocation},
	{loads: `\d+ idle`, figure: idleClient, bound: 1},
	{loads: `\d+ idle with TLS`, figure: idleClient, bound: 8},
	{loads: `\d+ connections`, figure: leftBehind, bound: 0},

	// Ahead on the loads that applications make.
	{loads: `\w+ c=(16|64)|block|read-write`, figure: cpu, bound: 1.0, over: armPgBouncerCore, arm: armCore},
	{loads: `\w+ c=1`, figure: p50, bound: 1.05, over: armPgBouncer},
	{loads: "application-names|search-paths", figure: cpu, bound: 0.75, over: armPgBouncer},
	{loads: "application-names|search-paths", figure: throughput, bound: 1.3, over: armPgBouncer},
	{loads: `simple c=(16|64)|read-write`, figure: cpu, bound: 1.25, over: armLimit},
	{loads: "saturated-40", figure: throughput, bound: 1.1, over: armPgBouncerCore, arm: armCore},
	{loads: "saturated-400", figure: throughput, bound: 1.5, over: armPgBouncerCore, arm: armCore},
	{loads: "trickle", figure: cpu, bound: 1.2, over: armPgBouncer},
	{loads: "trickle", figure: serverCPU, bound: 1.2, over: armPgBouncer},
	{loads: "rate-400", figure: cpu, bound: 1.15, over: armPgBouncer},
	{loads: "idle-shards", figure: core, bound: 5},
	{loads: "idle-shards", figure: serverCore, bound: 10},
	{loads: "unnamed", figure: throughput, bound: 1.0, over: peerDoorman, arm: armUnnamed},
	{loads: "unnamed", figure: throughput, bound: 1.4, over: armPgBouncer, arm: armUnnamed}, // the least that pg_doorman has reached
	{loads: "block", figure: throughput, bound: 1.0, over: armFencepost, arm: armDefer},
	{loads: "block", figure: roundTrips, bound: oneTrip * 2 / 3, arm: armDefer},
	{loads: selects + "|block|unnamed", figure: allocations, bound: noAllocation, arm: armEpoll},
	{loads: "unnamed", figure: allocations, bound: noAllocation, arm: armUnnamed},
	{loads: "block", figure: allocations, bound: noAllocation, arm: armDefer},
	{loads: `\d+ idle`, figure: idleClient, bound: 1, arm: armEpoll},

	// In a container.
	{loads: `\w+ c=16|read-write`, figure: cpu, bound: 1.0, over: armPgBouncer, arm: armContainer},
	{loads: `\w+ c=64`, figure: cpu, bound: 0.7, over: armPgBouncer, arm: armContainer},
	{loads: selects, figure: allocations, bound: noAllocation, arm: armContainer},

	// Fresh reads. Without their share the cost would be met by reading on the primary.
	{loads: reads, figure: cpu, bound: 1.3, over: armFencepost, arm: armFresh},
	{loads: reads, figure: onStandbys, bound: 95, arm: armFresh},
	{loads: reads, figure: allocations, bound: noAllocation, arm: armFresh},

	// resolve_commits costs a transaction block little, a single write one more round trip, and a read nothing.
	{loads: "read-write(-prepared)?", figure: throughput, bound: 0.93, over: armFencepost, arm: armResolve},
	{loads: selects + "|block|read-write(-prepared)?", figure: roundTrips, bound: oneTrip, arm: armResolve},
	{loads: "insert(-prepared)?", figure: roundTrips, bound: 2 * oneTrip, arm: armResolve},
	{loads: selects + "|block", figure: throughput, bound: 1.0, over: armFencepost, arm: armResolve},
	{loads: selects + "|block", figure: allocations, bound: noAllocation, arm: armResolve},

	// Keeping a session's state with its client is cheap.
	{loads: selects + "|function|extension|rpc|application-names|search-paths|beside-trigger", figure: roundTrips, bound: oneTrip},
	{loads: "extension", figure: throughput, bound: 0.9, over: armPgBouncer},
	{loads: "function|rpc", figure: throughput, bound: 0.8, over: armPgBouncer},
	{loads: "trigger", figure: moreServerCPU, bound: 4, over: armPgBouncer},
	{loads: "beside-trigger", figure: serverCPU, bound: 1.0, over: armPgBouncer},

	// A change costs a database without functions nothing.
	{loads: selects + "|" + reads, figure: cpu, bound: 1.0, over: armOther},
	{loads: selects + "|" + reads, figure: serverCPU, bound: 1.0, over: armOther},
}
