package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/shard/story"
	"fencepost/internal/senterrors"
)

// Finding is one thing that is wrong, and what to do about it. The status page, its plain text and SHOW EXPLANATIONS all begin
// with the same findings. See docs/dev/decisions/0077-findings-and-lost-commits.md.
type Finding struct {
	// Members are those that have the finding, and that the headline names. It is empty without a fleet, and for what concerns all of it.
	Members []string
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

	kind kind
	// key is equal for the same finding at several members, although their figures differ. It begins as the headline, so a rule
	// must set it if that has a count or a duration.
	key string
	// clients counts those that wait for this reason, or their recent errors. It orders the findings of one urgency.
	clients int
	// isSeenByAll is set if every member finds this by itself, so that it need not travel.
	isSeenByAll bool

	// These say what the finding concerns, for the table explains. names are hosts, members or shards.
	names  []string
	pools  []lane.PoolKey
	during *story.Story
	// errorMessage is that of the error which the clients get or wait with. example is one such error, if they have got it.
	errorMessage string
	example      *senterrors.Entry
	// gist is what a cause that hides this finding says of it. It may be empty.
	gist string

	// login is the one whose failure may be the cause. localCause is set if it is known to work at other members.
	login      survey.Login
	localCause string
	// queueHead is the server process at the head of a lock queue. soleWaiter is the one that waits for a lock, if there is only one.
	queueHead, soleWaiter string
	// consoleAt is the member on whose console the steps run, if that may be another one than that with the finding.
	consoleAt string
	// console says how to reach that console. It is empty for this process's own.
	console string
}

// Urgency orders findings. The lowest value comes first. The values travel between members, so released ones must stay.
type Urgency int

// The urgencies.
const (
	DataAtRisk     Urgency = iota // the usual repair would destroy the last copy of commits
	CutOff                        // this member's other findings may only be its own view
	LostRoute                     // likewise those about a shard whose primary works for other members
	Outage                        // writes fail, or can go to the wrong server
	ClientsWait                   // clients wait, or are refused
	Unsafe                        // clients are served, but the next failover can go wrong
	RepeatedErrors                // clients keep getting an error that may be their own fault
	Degraded                      // clients are served
	Past                          // clients were refused a moment ago
	Planned                       // nothing is wrong
)

// Severity is how alarming something is. Each view has one colour for each severity.
type Severity string

// The severities.
const (
	OK       Severity = "ok"
	Notice   Severity = "notice"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Severity is never OK.
func (f *Finding) Severity() Severity {
	if f.Urgency >= Planned {
		return Notice
	}
	if f.Urgency <= Outage {
		return Critical
	}
	return Warning
}

// IsProblem is false for a notice, which has no steps.
func (f *Finding) IsProblem() bool { return f.Severity() != Notice }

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

func (f *Finding) leadWithFact(text string) { f.Facts = slices.Insert(f.Facts, 0, text) }

func (f *Finding) step(format string, args ...any) {
	f.Steps = append(f.Steps, fmt.Sprintf(format, args...))
}

// findings collects them.
type findings []*Finding

// add appends a finding, to which the caller adds facts and steps.
func (all *findings) add(urgency Urgency, subject Subject, shard, headline string) *Finding {
	f := &Finding{key: headline, Urgency: urgency, Subject: subject, Shard: shard, Headline: headline}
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
