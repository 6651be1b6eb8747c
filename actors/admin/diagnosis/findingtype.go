package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/shard/story"
	"fencepost/internal/senterrors"
)

// Finding is one thing that is wrong, and what to do about it. The status page, its plain text and SHOW EXPLANATIONS all begin
// with the same findings. See docs/dev/decisions/0077-findings-and-lost-commits.md.
type Finding struct {
	// Members are the fleet members that have the finding. The headline begins with their names or their number. The list is empty if there
	// is no other member, and for a finding whose witnesses do not matter, such as one about the whole fleet.
	Members []string
	Urgency Urgency
	// Shard is the shard's name, or "" if the finding is about the whole process.
	Shard   string
	Subject PageSection
	// Headline names the cause in a sentence without a full stop.
	Headline string
	// Facts are what Fencepost has seen.
	Facts []string
	// Statements are further facts, which contain clients' SQL or addresses. They are not sent to other members.
	Statements []string
	// Steps are in the order in which to take them. A step that can destroy data comes after the one that saves it.
	Steps []string

	ruleName ruleName
	// redactedHeadline replaces Headline for viewers without a login. It is empty if Headline quotes no error.
	redactedHeadline string
	// mergeKey identifies the same finding at several members, even if their figures differ. It defaults to the headline, so a rule must
	// set it if the headline contains a count or a duration.
	mergeKey string
	// affectedClients counts the clients that wait for this reason, or the recent errors that they have received. It orders findings of
	// equal urgency.
	affectedClients int
	// isSeenByAllMembers keeps the finding from being sent to the other members, which normally learn of its subject by themselves.
	isSeenByAllMembers bool

	// The next three fields say what the finding concerns, so that causeSymptomLinks can match a cause with its symptoms. affectedNames are
	// names of hosts, members or shards.
	affectedNames   []string
	affectedPools   []lane.PoolKey
	relatedFailover *story.Story
	// errorMessage is the message of the error that the clients receive, or because of which they wait. exampleError is one occurrence of
	// that error, or nil if the finding is not about errors that were sent.
	errorMessage string
	exampleError *senterrors.Entry
	// summaryAsSymptom is added to the facts of a cause that hides this finding. It may be empty.
	summaryAsSymptom string

	// failedLogin is the server login whose failure may be the cause of the finding. localCause names the fault at this member, and is set
	// only if the cause is known to be local, as when the login works at other members.
	failedLogin introspect.ServerLogin
	localCause  string
	// lockQueueHead is the server process at the head of a lock queue. soleLockWaiter is the blocked server process, if the finding has
	// only one. Both are made by serverProcessKey.
	lockQueueHead, soleLockWaiter string
	// consoleMember is the member on whose console the steps run. It is set only if that member can differ from the one that has the
	// finding.
	consoleMember string
	// consoleInstructions says how to reach the console on which the steps run. If it is empty, they run on this process's own console.
	consoleInstructions string
}

// Urgency orders findings. The lowest value comes first. Members send these values to each other, so a released value must not change.
type Urgency int

// The urgencies.
const (
	UrgencyDataAtRisk       Urgency = iota // the usual repair would destroy the last copy of commits
	UrgencyCutOffFromFleet                 // this member's other findings may be true only from its point of view
	UrgencyNoRouteToPrimary                // this member's findings about the shard may be local: it cannot reach the others' primary, or it stalls
	UrgencyOutage                          // writes fail, or can go to the wrong server
	UrgencyClientsWait                     // clients wait, or are refused
	UrgencyFailoverAtRisk                  // clients are served, but the next failover can go wrong
	UrgencyRepeatedErrors                  // clients keep getting an error that may be their own fault
	UrgencyDegraded                        // clients are served
	UrgencyRecentlyOver                    // clients got errors a moment ago, or a failover has just ended
	UrgencyInformational                   // nothing is wrong
)

// Severity is how alarming something is. Each user interface has one colour for each severity.
type Severity string

// The severities.
const (
	SeverityOK       Severity = "ok"
	SeverityNotice   Severity = "notice"
	SeverityWarning  Severity = "warning"
	SeverityCritical Severity = "critical"
)

// Severity returns the severity that corresponds to the finding's urgency. It never returns SeverityOK.
func (f *Finding) Severity() Severity {
	if f.Urgency >= UrgencyInformational {
		return SeverityNotice
	}
	if f.Urgency <= UrgencyOutage {
		return SeverityCritical
	}
	return SeverityWarning
}

// IsProblem is false for a notice, which requires no action.
func (f *Finding) IsProblem() bool { return f.Severity() != SeverityNotice }

// PageSection is the part of the status page that has the figures for a finding.
type PageSection string

// The sections of the status page.
const (
	SectionShards  PageSection = "shards"
	SectionPools   PageSection = "pools"
	SectionHolders PageSection = "holders"
	SectionFleet   PageSection = "fleet"
)

func (f *Finding) addFact(format string, args ...any) {
	f.Facts = append(f.Facts, fmt.Sprintf(format, args...))
}

func (f *Finding) prependFact(text string) { f.Facts = slices.Insert(f.Facts, 0, text) }

func (f *Finding) addStep(format string, args ...any) {
	f.Steps = append(f.Steps, fmt.Sprintf(format, args...))
}

// findings is a list of findings.
type findings []*Finding

// add appends a finding, to which the caller adds facts and steps.
func (all *findings) add(urgency Urgency, subject PageSection, shard, headline string) *Finding {
	f := &Finding{mergeKey: headline, Urgency: urgency, Subject: subject, Shard: shard, Headline: headline}
	*all = append(*all, f)
	return f
}

func (all *findings) sort() {
	slices.SortStableFunc(*all, func(a, b *Finding) int {
		return cmp.Or(cmp.Compare(a.Urgency, b.Urgency), b.affectedClients-a.affectedClients)
	})
}

// firstIndexOfShard returns the index of the first finding about a shard. For a shard without findings it returns the length of the list,
// so that the shard sorts last.
func (all *findings) firstIndexOfShard(shard string) int {
	i := slices.IndexFunc(*all, func(f *Finding) bool { return f.Shard == shard })
	if i < 0 {
		return len(*all)
	}
	return i
}
