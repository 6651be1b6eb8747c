package diagnosis

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"fencepost/actors/admin/introspect"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
	"fencepost/internal/senterrors"
)

// This file has the summary of its own findings that a member sends to the others (docs/dev/decisions/0112-findings-of-the-fleet.md).

// MemberSummary is a member's findings about itself, the most urgent first. It is sent as JSON, so later versions may add fields.
type MemberSummary struct {
	Findings []FindingSentToFleet
	// LeftOut counts the findings that did not fit into the encoded summary.
	LeftOut int
	Console introspect.ConsoleAddress
	// NamesConsoles is always true. Version 0.7 ignores ConsoleAt without it.
	NamesConsoles bool
}

// FindingSentToFleet is the part of a Finding that is sent to other members.
type FindingSentToFleet struct {
	Kind, Shard           string
	Urgency               Urgency
	Subject               PageSection
	Headline              string
	Facts, Steps          []string
	Clients               int
	LocalCause            string
	QueueHead, SoleWaiter string `json:",omitempty"`
	ConsoleAt             string `json:",omitempty"`

	// loginToTry is the failed login that the other members should test. It is zero if all of them already report the same finding, because
	// the cause is then not at this member alone. It is not encoded.
	loginToTry introspect.ServerLogin
}

const (
	// maxTextBytes bounds each text of a finding, and maxLines the number of its facts and of its steps. They ensure that the most urgent
	// finding fits into a summary.
	maxTextBytes = 700
	maxLines     = 7
)

// SummarizeForFleet returns the findings that this member shares with the fleet. It omits the findings that every member sees for itself,
// and those about clients' errors while this member drains. It also omits all text that can contain SQL or clients' data.
func SummarizeForFleet(s *introspect.Snapshot) MemberSummary {
	summary := MemberSummary{Console: s.Console, NamesConsoles: true}
	others := readOtherMemberReports(s)
	for _, f := range runRules(redactSnapshot(s), others, rules) {
		// A draining member ends sessions on purpose.
		if f.isSeenByAllMembers || s.IsDraining && f.exampleError != nil {
			continue
		}
		shared := FindingSentToFleet{Kind: f.mergeKey, Shard: f.Shard, Urgency: f.Urgency, Subject: f.Subject,
			Headline: f.Headline, Facts: f.Facts, Steps: f.Steps, Clients: f.affectedClients, LocalCause: f.localCause,
			QueueHead: f.lockQueueHead, SoleWaiter: f.soleLockWaiter, ConsoleAt: f.consoleMember}
		if slices.ContainsFunc(others, func(m memberReport) bool { return !m.hasSameFinding(f) }) {
			shared.loginToTry = f.failedLogin
		}
		summary.Findings = append(summary.Findings, shared.truncated())
	}
	return summary
}

// redactSnapshot returns a copy of the snapshot in which the texts of errors that may quote a client's data are replaced.
func redactSnapshot(s *introspect.Snapshot) *introspect.Snapshot {
	clean := *s
	clean.Errors.Failures = redactErrorEntries(s.Errors.Failures)
	clean.Errors.Routine = redactErrorEntries(s.Errors.Routine)
	clean.Pools = nil
	for _, original := range s.Pools {
		p := original
		if p.Stall.Why != nil || p.Stall.LoginError != nil {
			p = new(*original)
			p.Stall.Why = redactErrorDetails(p.Stall.Why)
			p.Stall.LoginError = redactErrorDetails(p.Stall.LoginError)
		}
		clean.Pools = append(clean.Pools, p)
	}
	return &clean
}

func redactErrorEntries(entries []senterrors.Entry) []senterrors.Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		if e := &entries[i]; e.MayQuoteData {
			if e.Condition == "" { // The error may be a refused login.
				e.Condition, e.Remedy = conditionOfRefusal(e.Code, e.Message)
			}
			e.Message, e.Advice = pgerr.RedactedMessage(e.Code)
		}
	}
	return entries
}

func redactErrorDetails(e *introspect.ErrorDetails) *introspect.ErrorDetails {
	if e == nil || !e.MayQuoteData {
		return e
	}
	message, advice := pgerr.RedactedMessage(e.Code)
	condition, remedy := conditionOfRefusal(e.Code, e.Message)
	return &introspect.ErrorDetails{Code: e.Code, Message: message + " (" + condition + ")", Advice: remedy + " " + advice}
}

func conditionOfRefusal(code, message string) (name, remedy string) {
	name, remedy = pgerr.ConditionAndRemedy(code, message)
	return name, cmp.Or(pgerr.LoginAdvice(code, message), remedy)
}

// truncated returns the finding with each text cut to one short line. The receiving member truncates again, because it displays the texts.
func (t FindingSentToFleet) truncated() FindingSentToFleet {
	t.Kind = truncateLine(t.Kind)
	t.Shard = truncateLine(t.Shard)
	t.Headline = truncateLine(t.Headline)
	t.Facts = truncateLines(t.Facts)
	t.Steps = truncateLines(t.Steps)
	return t
}

func truncateLine(text string) string {
	const cutOff = "... (cut off)"
	if len(text) > maxTextBytes {
		text = strings.ToValidUTF8(text[:maxTextBytes-len(cutOff)], "") + cutOff
	}
	return safetext.SanitizeLine(text)
}

func truncateLines(texts []string) (lines []string) {
	for _, text := range texts[:min(len(texts), maxLines)] {
		lines = append(lines, truncateLine(text))
	}
	if len(texts) > maxLines {
		lines[maxLines-1] = "Run fencepost explain on this member for the rest."
	}
	return lines
}

// KeepShardsAlsoTroubledIn returns the summary with only the findings whose shard was in trouble in the earlier summary too. A start or a
// reload has moments that look bad, and those should not alarm the fleet. An earlier finding counts if it is at least as urgent as the
// present one, or at least as urgent as UrgencyClientsWait. It may be of another kind, because the cause of a full pool, for example, can
// change.
func (s MemberSummary) KeepShardsAlsoTroubledIn(earlier MemberSummary) MemberSummary {
	s.Findings = slices.DeleteFunc(slices.Clone(s.Findings), func(t FindingSentToFleet) bool {
		return !slices.ContainsFunc(earlier.Findings, func(e FindingSentToFleet) bool {
			return e.Shard == t.Shard && e.Urgency <= max(t.Urgency, UrgencyClientsWait)
		})
	})
	return s
}

// HasHolderFindings reports whether a finding is about the holders of server connections. The next snapshot must then examine the holders
// again, or it would miss that finding.
func (s MemberSummary) HasHolderFindings() bool {
	return slices.ContainsFunc(s.Findings, func(t FindingSentToFleet) bool { return t.Subject == SectionHolders })
}

// LoginsToTestOnFleet returns the server logins that fail at this member, while some other member does not report the same failure. The
// login of the most urgent finding is first.
func (s MemberSummary) LoginsToTestOnFleet() (logins []introspect.ServerLogin) {
	for _, t := range s.Findings {
		if t.loginToTry.Shard != "" && !slices.Contains(logins, t.loginToTry) {
			logins = append(logins, t.loginToTry)
		}
	}
	return logins
}

// Encode returns the summary as JSON of at most cluster.MaxSummaryBytes bytes. It drops the least urgent findings until the rest fits.
func (s MemberSummary) Encode() []byte {
	for {
		text, _ := json.Marshal(s) // Strings and numbers always marshal.
		if len(text) <= cluster.MaxSummaryBytes || len(s.Findings) == 0 {
			return text
		}
		kept := len(s.Findings) * 3 / 4
		s.LeftOut += len(s.Findings) - kept
		s.Findings = s.Findings[:kept]
	}
}

// memberReport is a fleet member with the findings that it has shared.
type memberReport struct {
	name, address   string
	isSelf          bool
	found           findings
	omittedFindings int
	console         introspect.ConsoleAddress
}

func (m memberReport) hasSameFinding(f *Finding) bool {
	return slices.ContainsFunc(m.found, f.isSameProblem)
}

func (f *Finding) isSameProblem(other *Finding) bool {
	return f.Shard == other.Shard && f.mergeKey == other.mergeKey
}

// readOtherMemberReports returns a report for each other member that is alive.
func readOtherMemberReports(s *introspect.Snapshot) (others []memberReport) {
	if s.Fleet == nil {
		return nil
	}
	for i := range s.Fleet.Members {
		row := &s.Fleet.Members[i]
		if !row.Self && row.State == cluster.Alive {
			others = append(others, readMemberReport(row))
		}
	}
	return others
}

func readMemberReport(row *cluster.MemberRow) memberReport {
	m := memberReport{name: safetext.SanitizeLine(row.Member), address: row.Address}
	var summary MemberSummary
	if row.Summary != "" && json.Unmarshal([]byte(row.Summary), &summary) != nil {
		m.found.add(UrgencyDegraded, SectionFleet, "", "This member reports a problem in a form that cannot be read").addStep("Run fencepost explain on this member.")
		return m
	}
	m.omittedFindings = summary.LeftOut
	m.console = summary.Console
	for _, t := range summary.Findings {
		t = t.truncated()
		f := &Finding{mergeKey: t.Kind, Shard: t.Shard, Urgency: t.Urgency, Subject: t.Subject,
			Headline: t.Headline, Facts: t.Facts, Steps: t.Steps, affectedClients: t.Clients, localCause: t.LocalCause,
			lockQueueHead: t.QueueHead, soleLockWaiter: t.SoleWaiter, consoleMember: t.ConsoleAt}
		f.redactedHeadline = "There is a notice" // A summary does not say which part of a headline quotes an error.
		if f.IsProblem() {
			f.redactedHeadline = "There is a problem"
		}
		m.found = append(m.found, f)
	}
	return m
}
