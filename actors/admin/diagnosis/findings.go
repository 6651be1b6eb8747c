package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/actors/lane"
	"fencepost/actors/shard/story"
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
	// failover is set if the finding is about one. It explains the errors of that time.
	failover *story.Story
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

// Severity is how alarming something is. Each view has one colour for each severity.
type Severity string

// The severities.
const (
	OK       Severity = "ok"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Severity is never OK.
func (f *Finding) Severity() Severity {
	if f.Urgency <= Outage {
		return Critical
	}
	return Warning
}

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
