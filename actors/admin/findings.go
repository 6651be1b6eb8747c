package admin

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"fencepost/actors/lane"
	"fencepost/internal/config"
)

// Finding is one thing that is wrong, and what to do about it. The status page, its plain text and SHOW EXPLANATIONS all begin
// with the same findings. See docs/dev/decisions/0077-findings-and-lost-commits.md.
type Finding struct {
	Urgency Urgency
	// Shard is the shard's name, or "" if the finding is about the whole process.
	Shard   string
	Subject Subject
	// Headline names the cause in a sentence without a full stop.
	Headline string
	// Facts are what Fencepost has seen.
	Facts []string
	// Statements are further facts, which contain clients' statements or addresses. The status page shows them only to those who may see these.
	Statements []string
	// Steps are in the order in which to take them. A step that can destroy data comes after the one that saves it.
	Steps []string

	// clients counts those that wait for this reason, and their recent errors. It orders the findings of one urgency.
	clients int
	// stopsShard is set if this is why all clients of the shard wait, and queue if it is why those of one pool do.
	stopsShard bool
	queue      lane.PoolKey
	// blamesPoolSize is set if nothing was found against the holders of that pool.
	blamesPoolSize bool
	// isShutdown is set if this is why clients are told to connect elsewhere.
	isShutdown bool
}

// Urgency orders findings. The lowest value comes first.
type Urgency int

// The urgencies.
const (
	DataAtRisk     Urgency = iota // the usual repair would destroy the last copy of commits
	CutOff                        // this member's other findings may only be its own view
	LostRoute                     // likewise those about a shard whose primary works for other members
	Outage                        // writes fail, or can go to the wrong server
	ClientsWait                   // clients wait, or are refused
	RepeatedErrors                // clients keep getting an error that may be their own fault
	Degraded                      // clients are served
	Past                          // clients were refused a moment ago
)

// Subject is the part of the status page that has the figures for a finding.
type Subject string

// The subjects.
const (
	AboutShards  Subject = "shards"
	AboutPools   Subject = "pools"
	AboutHolders Subject = "holders"
	AboutFleet   Subject = "fleet"
)

func (f *Finding) fact(format string, args ...any) {
	f.Facts = append(f.Facts, fmt.Sprintf(format, args...))
}

func (f *Finding) step(format string, args ...any) {
	f.Steps = append(f.Steps, fmt.Sprintf(format, args...))
}

// findings collects them.
type findings []*Finding

// add appends a finding, to which the caller adds facts and steps.
func (all *findings) add(urgency Urgency, subject Subject, shard, headline string) *Finding {
	f := &Finding{Urgency: urgency, Subject: subject, Shard: shard, Headline: headline}
	*all = append(*all, f)
	return f
}

func (all *findings) sort() {
	slices.SortStableFunc(*all, func(a, b *Finding) int { return cmp.Or(cmp.Compare(a.Urgency, b.Urgency), b.clients-a.clients) })
}

// rank is the place of a shard's first finding. A shard without findings comes last.
func (all *findings) rank(shard string) int {
	i := slices.IndexFunc(*all, func(f *Finding) bool { return f.Shard == shard })
	if i < 0 {
		return len(*all)
	}
	return i
}

// checkProcess adds what is wrong with this process itself. The errors are those of the event loops and of the fleet's actor.
func (all *findings) checkProcess(isDraining, isSuspended bool, loopsErr, fleetErr error) {
	if loopsErr != nil {
		f := all.add(ClientsWait, AboutPools, "", "An event loop is stuck or overloaded")
		f.fact("The pools are incomplete: %v.", loopsErr)
		f.step("Read SHOW LOOPS and Fencepost's log, and check the load of this machine.")
	}
	if fleetErr != nil {
		all.add(Degraded, AboutFleet, "", "The part of Fencepost that tracks the fleet does not answer").step("Read Fencepost's log.")
	}
	if isDraining {
		f := all.add(ClientsWait, AboutHolders, "", "This process is draining")
		f.isShutdown = true
		f.step("Wait for it to end, which can take drain_linger and drain_timeout. On its Unix socket, SHOW CLIENTS lists who is still connected.")
	}
	if isSuspended {
		f := all.add(ClientsWait, AboutPools, "", "This process is suspended, so all its clients wait")
		f.step("Find out who ran SUSPEND, because maintenance may be under way. When it is over, RESUME lets the clients go on.")
	}
}

// howToReachConsole gives the psql command. It names none of admin_users, because the status page may need no password.
func howToReachConsole(f *config.Fencepost, listening []string) string {
	const opening = "To open the admin console, run this on Fencepost's machine"
	if f.UnixSocketDir != "" {
		return fmt.Sprintf("%s, as the system user that runs Fencepost: psql -h %s -p %d -U fencepost fencepost", opening, f.UnixSocketDir, f.ListenPort)
	}
	var host string
	if len(listening) > 0 {
		host, _, _ = net.SplitHostPort(listening[0]) // ListenAddresses has joined them.
	}
	return fmt.Sprintf("%s, with a USER from admin_users: psql -h %s -p %d -U USER fencepost", opening, cmp.Or(host, "localhost"), f.ListenPort)
}
