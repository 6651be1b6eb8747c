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
	logins  = `simple -C c=\d+`
	// What little is more are requests in the background, and transactions that lie across the edges of the count.
	oneTrip = 1.02
)

// aims is the one table of what fails a run. docs/benchmarks.md has it in words.
var aims = []aim{
	// One client has no aim of CPU time: that figure says more about the machine's wake-ups than about the pooler.
	{loads: `\w+ c=16`, figure: cpu, bound: 1.0, over: armPgBouncer},
	{loads: `\w+ c=(64|500)`, figure: cpu, bound: 0.9, over: armPgBouncer},
	{loads: logins + "|scram-login", figure: cpu, bound: 1.0, over: armPgBouncer},
	{loads: selects + "|" + logins + "|unix|copy-in|copy-out|bursts|skew", figure: throughput, bound: 1 / 1.1, over: armPgBouncer},
	{loads: selects + "|" + logins + "|unix|copy-in|copy-out|bursts|skew", figure: p99, bound: 1.1, over: armPgBouncer},
	{loads: selects, figure: allocations, bound: 0.05}, // less is the process's housekeeping
	{loads: `\d+ idle`, figure: idleClient, bound: 1.25},
	{loads: `\d+ idle with TLS`, figure: idleClient, bound: 8},
	{loads: `\d+ connections`, figure: leftBehind, bound: 0},

	// Keeping a session's state with its client is cheap.
	{loads: selects + "|function|extension|rpc|application-names|search-paths|beside-trigger", figure: roundTrips, bound: oneTrip},
	{loads: "extension", figure: throughput, bound: 0.9, over: armPgBouncer},
	{loads: "function|rpc", figure: throughput, bound: 0.8, over: armPgBouncer},
	{loads: "trigger", figure: moreServerCPU, bound: 4, over: armPgBouncer},
	{loads: "beside-trigger", figure: serverCPU, bound: 1.0, over: armPgBouncer},

	// A change costs a database without functions nothing.
	{loads: selects, figure: cpu, bound: 1.0, over: armOther},
	{loads: selects, figure: serverCPU, bound: 1.0, over: armOther},
}
