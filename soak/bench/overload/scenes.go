package main

import "time"

// scene is an incident. Its applications begin no request after its duration, and those that are under way then run to their end.
type scene struct {
	name, about  string
	duration     time.Duration
	applications []application
	// lock is SQL whose locks somebody holds from the first second on.
	lock string
	// serverIsFull leaves the server no room beyond the pool. needsCPU keeps the arms from running at the same time.
	serverIsFull, needsCPU bool
	// realPools takes the place of applications in a scene whose clients are those of package pools.
	realPools *slowWork
}

// slowWork is what an application with a real pool does beside its fast requests.
type slowWork struct {
	sql string
	// followsInsert has each slow client begin with a fast request that calls nextval(), so that its connection is kept for lastval().
	followsInsert bool
}

// application is either a number of clients that each send one request after the other, or requests that arrive at a rate.
type application struct {
	label   string
	clients int
	rate    float64 // a second
	// name is application_name. If names is not 0, each request logs in anew, with one of so many numbers after that name.
	name  string
	names int
	steps []step
	// patience is when a request is given up, and tried twice more. 0 is never.
	patience time.Duration
	// It runs from from to until, which is the scene's end if 0. Its first requests count only after settling.
	from, until, settling time.Duration
	aim                   aim
}

// step is a statement, or a pause of the client.
type step struct {
	sql                string
	onSecondConnection bool
	pause              time.Duration
}

// aim is what quick_pool_size must achieve for an application. All have the aim that nobody gets an error.
type aim uint8

const (
	onlyShown aim = iota
	staysFast
	keepsItsShare
	doesUsefulWork
	recovers
)

func statement(sql string) []step { return []step{{sql: sql}} }

func transaction(steps ...step) []step {
	return append(append([]step{{sql: "BEGIN"}}, steps...), step{sql: "COMMIT"})
}

const (
	fastRead  = "SELECT pg_sleep(0.002) FROM calm"
	updateRow = "UPDATE hot SET n = n + 1"
	lockRow   = "UPDATE hot SET n = 1"
	lockTable = "LOCK hot"
)

// These are the times in a scene at which the blocked and the fast requests begin.
const (
	blockedFrom = 1200 * time.Millisecond
	fastFrom    = 2 * time.Second
)

func fast(steps []step, a aim) application {
	return application{label: "fast", rate: 100, name: "web", steps: steps, from: fastFrom, aim: a}
}

func slow(name string, steps []step) application {
	return application{label: "slow", clients: 100, name: name, steps: steps, aim: keepsItsShare}
}

func blocked(steps []step) application {
	return application{label: "blocked", clients: 50, name: "web", steps: steps, from: blockedFrom}
}

func (a application) withNames(n int) application {
	a.names = n
	return a
}

func (a application) withClients(n int) application {
	a.clients = n
	return a
}

const (
	long  = 12 * time.Second
	short = 8 * time.Second
)

var (
	oneSecond  = statement("SELECT pg_sleep(1)")
	stormSteps = statement("SELECT pg_sleep(0.4)")
)

var scenes = []scene{
	{name: "two-names", about: "100 statements a second of 2 ms, beside 100 clients with statements of 1 s", duration: long,
		applications: []application{fast(statement(fastRead), staysFast), slow("batch", oneSecond)}},
	{name: "one-name", about: "the same under one application_name", duration: long,
		applications: []application{fast(statement(fastRead), staysFast), slow("web", oneSecond)}},
	{name: "row-lock", about: "50 transactions wait for one row, and others under the same name want another table", duration: short,
		lock: lockRow,
		applications: []application{
			fast(transaction(step{sql: fastRead}), staysFast),
			blocked(transaction(step{sql: "SELECT 1"}, step{sql: updateRow}))}},
	{name: "table-lock", about: "50 statements wait for a table, and others under the same name want another", duration: short,
		lock:         lockTable,
		applications: []application{fast(statement(fastRead), staysFast), blocked(statement("SELECT n FROM hot"))}},
	{name: "idle", about: "100 clients sit idle in each transaction for 1 s, under the same name as the fast ones", duration: long,
		applications: []application{
			fast(transaction(step{sql: fastRead}), staysFast),
			slow("web", transaction(step{sql: "SELECT n FROM hot"}, step{pause: time.Second}))}},
	{name: "storm", about: "twice the capacity of 25 a second, from clients that give up after 1 s and retry; then half of it", duration: 2 * long,
		applications: []application{
			{label: "storm", rate: 50, name: "web", steps: stormSteps, patience: time.Second, until: long, settling: 2 * time.Second, aim: doesUsefulWork},
			{label: "patient", rate: 1, name: "web", steps: stormSteps, until: long},
			{label: "after", rate: 12.5, name: "web", steps: stormSteps, patience: time.Second, from: long, settling: 3 * time.Second, aim: recovers}}},

	// In the next seven scenes quick_pool_size could do harm.
	{name: "uniform", about: "100 clients with statements of 20 ms on average", duration: short,
		applications: []application{slow("web", statement("SELECT pg_sleep(random() * 0.04)"))}},
	{name: "only-slow", about: "40 clients with statements of 1 s on average, under 100 names", duration: long,
		applications: []application{slow("batch", statement("SELECT pg_sleep(random() * 2)")).withClients(40).withNames(100)}},
	{name: "many-names", about: "the fast statements come under 1,000 names", duration: long,
		applications: []application{fast(statement(fastRead), onlyShown).withNames(1000), slow("batch", oneSecond).withClients(40)}},
	{name: "new-names", about: "each slow statement has a new name", duration: long,
		applications: []application{fast(statement(fastRead), onlyShown), slow("batch", oneSecond).withClients(40).withNames(1 << 30)}},
	{name: "two-connections", about: "nine clients need a second connection inside each transaction", duration: short,
		applications: []application{
			fast(statement(fastRead), onlyShown),
			slow("batch", transaction(step{sql: "SELECT 1"}, step{sql: "SELECT pg_sleep(0.1)", onSecondConnection: true})).withClients(9)}},
	{name: "full-server", about: "the server is at max_connections", duration: long, serverIsFull: true,
		applications: []application{fast(statement(fastRead), onlyShown), slow("batch", oneSecond).withClients(40)}},
	{name: "short-of-cpu", about: "the slow statements use all of the server's CPU", duration: short, needsCPU: true,
		applications: []application{
			fast(statement("SELECT n FROM calm"), onlyShown),
			slow("batch", statement("SELECT count(*) FROM (SELECT generate_series(1, 2000000)) AS s")).withClients(40)}},

	{name: "pools-row-lock", about: "three requests of a real pool wait for one row, and a fourth writes to another table", duration: long,
		lock: lockRow, realPools: &slowWork{sql: updateRow}},
	{name: "pools-after-insert", about: "three requests wait for one row, each just after an INSERT with a serial column", duration: long,
		lock: lockRow, realPools: &slowWork{sql: updateRow, followsInsert: true}},
	{name: "pools-table-lock", about: "three requests of a real pool wait for a table, and a fourth writes to another", duration: long,
		lock: lockTable, realPools: &slowWork{sql: "SELECT n FROM hot"}},
	{name: "pools-slow", about: "three clients of a real pool run statements of 1 s, and a fourth writes", duration: long,
		realPools: &slowWork{sql: "SELECT pg_sleep(1)"}},
}
