package diagnosis

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"fencepost/actors/admin/survey"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
	"fencepost/internal/senterrors"
)

// This file has what a member tells the others about itself (docs/dev/decisions/0112-findings-of-the-fleet.md).

// Summary is a member's findings about itself, the most urgent first. It travels as JSON, so later versions may add fields.
type Summary struct {
	Findings []Told
	// LeftOut counts the findings that did not fit.
	LeftOut int
	Console survey.Console
	// NamesConsoles is false for version 0.5, whose findings lack ConsoleAt.
	NamesConsoles bool
}

// Told is the part of a Finding that travels.
type Told struct {
	Kind, Shard           string
	Urgency               Urgency
	Subject               Subject
	Headline              string
	Facts, Steps          []string
	Clients               int
	LocalCause            string
	QueueHead, SoleWaiter string `json:",omitempty"`
	ConsoleAt             string `json:",omitempty"`

	// loginToTry is zero unless a trial could show that the cause is at this member.
	loginToTry survey.Login
}

const (
	// maxTextBytes and maxLines bound a finding, so that the most urgent one fits into a summary.
	maxTextBytes = 700
	maxLines     = 7
)

// Summarize leaves out what each member sees for itself, and all that can contain SQL or clients' data.
func Summarize(s *survey.Survey) Summary {
	summary := Summary{Console: s.Console, NamesConsoles: true}
	others := readOthers(s)
	for _, f := range checkMember(withoutData(s), others, rules) {
		// A draining member ends sessions on purpose.
		if f.isSeenByAll || s.IsDraining && f.example != nil {
			continue
		}
		told := Told{Kind: f.key, Shard: f.Shard, Urgency: f.Urgency, Subject: f.Subject,
			Headline: f.Headline, Facts: f.Facts, Steps: f.Steps, Clients: f.clients, LocalCause: f.localCause,
			QueueHead: f.queueHead, SoleWaiter: f.soleWaiter, ConsoleAt: f.consoleAt}
		if slices.ContainsFunc(others, func(m member) bool { return !m.has(f) }) {
			told.loginToTry = f.login
		}
		summary.Findings = append(summary.Findings, told.bounded())
	}
	return summary
}

// withoutData returns a copy that lacks the words of those errors that may quote a client.
func withoutData(s *survey.Survey) *survey.Survey {
	clean := *s
	clean.Errors.Failures = entriesWithoutData(s.Errors.Failures)
	clean.Errors.Routine = entriesWithoutData(s.Errors.Routine)
	clean.Pools = nil
	for _, original := range s.Pools {
		p := original
		if p.Stall.Why != nil || p.Stall.LoginError != nil {
			p = new(*original)
			p.Stall.Why = refusalWithoutData(p.Stall.Why)
			p.Stall.LoginError = refusalWithoutData(p.Stall.LoginError)
		}
		clean.Pools = append(clean.Pools, p)
	}
	return &clean
}

func entriesWithoutData(entries []senterrors.Entry) []senterrors.Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		if e := &entries[i]; e.MayQuoteData {
			if e.Condition == "" { // It may be the refusal of a login.
				e.Condition, e.Remedy = conditionOfRefusal(e.Code, e.Message)
			}
			e.Message, e.Advice = pgerr.WithoutData(e.Code)
		}
	}
	return entries
}

func refusalWithoutData(e *survey.Refusal) *survey.Refusal {
	if e == nil || !e.MayQuoteData {
		return e
	}
	message, advice := pgerr.WithoutData(e.Code)
	condition, remedy := conditionOfRefusal(e.Code, e.Message)
	return &survey.Refusal{Code: e.Code, Message: message + " (" + condition + ")", Advice: remedy + " " + advice}
}

func conditionOfRefusal(code, message string) (name, remedy string) {
	name, remedy = pgerr.Condition(code, message)
	return name, cmp.Or(pgerr.LoginAdvice(code, message), remedy)
}

// bounded makes each text one short line. The receiver does that again, because it draws the texts.
func (t Told) bounded() Told {
	t.Kind = boundedLine(t.Kind)
	t.Shard = boundedLine(t.Shard)
	t.Headline = boundedLine(t.Headline)
	t.Facts = boundedLines(t.Facts)
	t.Steps = boundedLines(t.Steps)
	return t
}

func boundedLine(text string) string {
	const cutOff = "... (cut off)"
	if len(text) > maxTextBytes {
		text = strings.ToValidUTF8(text[:maxTextBytes-len(cutOff)], "") + cutOff
	}
	return safetext.Line(text)
}

func boundedLines(texts []string) (lines []string) {
	for _, text := range texts[:min(len(texts), maxLines)] {
		lines = append(lines, boundedLine(text))
	}
	if len(texts) > maxLines {
		lines[maxLines-1] = "Run fencepost explain on this member for the rest."
	}
	return lines
}

// ConfirmedBy returns the findings about shards that were in trouble in the earlier summary too. A start or a reload has moments that
// look bad, and those should not alarm the fleet. The kind may have changed, as the cause of a full pool does.
func (s Summary) ConfirmedBy(earlier Summary) Summary {
	s.Findings = slices.DeleteFunc(slices.Clone(s.Findings), func(t Told) bool {
		return !slices.ContainsFunc(earlier.Findings, func(e Told) bool {
			return e.Shard == t.Shard && e.Urgency <= max(t.Urgency, ClientsWait)
		})
	})
	return s
}

// BlamesHolders reports whether the next survey needs the holders to find the same again.
func (s Summary) BlamesHolders() bool {
	return slices.ContainsFunc(s.Findings, func(t Told) bool { return t.Subject == AboutHolders })
}

// LoginsToTry are those that fail here, while some member does not report the same. The most urgent one is first.
func (s Summary) LoginsToTry() (logins []survey.Login) {
	for _, t := range s.Findings {
		if t.loginToTry.Shard != "" && !slices.Contains(logins, t.loginToTry) {
			logins = append(logins, t.loginToTry)
		}
	}
	return logins
}

// Encode returns cluster.MaxSummary bytes at most. It leaves out the least urgent findings for that.
func (s Summary) Encode() []byte {
	for {
		text, _ := json.Marshal(s) // Texts and numbers never fail.
		if len(text) <= cluster.MaxSummary || len(s.Findings) == 0 {
			return text
		}
		kept := len(s.Findings) * 3 / 4
		s.LeftOut += len(s.Findings) - kept
		s.Findings = s.Findings[:kept]
	}
}

// member is one that shares its findings.
type member struct {
	name, address string
	isSelf        bool
	found         findings
	leftOut       int
	console       survey.Console
}

func (m member) has(f *Finding) bool { return slices.ContainsFunc(m.found, f.isLike) }

func (f *Finding) isLike(other *Finding) bool {
	return f.Shard == other.Shard && f.key == other.key
}

// readOthers returns the other members that are alive and share their findings.
func readOthers(s *survey.Survey) (others []member) {
	if s.Fleet == nil {
		return nil
	}
	for i := range s.Fleet.Members {
		row := &s.Fleet.Members[i]
		if !row.Self && row.State == cluster.Alive && row.SharesFindings {
			others = append(others, readMember(row))
		}
	}
	return others
}

func readMember(row *cluster.MemberRow) member {
	m := member{name: safetext.Line(row.Member), address: row.Address}
	var summary Summary
	if row.Summary != "" && json.Unmarshal([]byte(row.Summary), &summary) != nil {
		m.found.add(Degraded, AboutFleet, "", "This member reports a problem in a form that cannot be read").step("Run fencepost explain on this member.")
		return m
	}
	m.leftOut = summary.LeftOut
	m.console = summary.Console
	for _, t := range summary.Findings {
		t = t.bounded()
		if !summary.NamesConsoles {
			t.ConsoleAt = consoleInOldSteps(t.Steps)
		}
		m.found = append(m.found, &Finding{key: t.Kind, Shard: t.Shard, Urgency: t.Urgency, Subject: t.Subject,
			Headline: t.Headline, Facts: t.Facts, Steps: t.Steps, clients: t.Clients, localCause: t.LocalCause,
			queueHead: t.QueueHead, soleWaiter: t.SoleWaiter, consoleAt: t.ConsoleAt})
	}
	return m
}

var oldConsole = regexp.MustCompile(`console of member (\S+?)[.,]?(?: |$)`)

// consoleInOldSteps returns the member whose console a finding of version 0.5 names, or "". Those words can no longer change.
func consoleInOldSteps(steps []string) string {
	if match := oldConsole.FindStringSubmatch(strings.Join(steps, " ")); match != nil {
		return match[1]
	}
	return ""
}
