package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/cluster"
	"fencepost/internal/safetext"
)

// This file merges the findings of all members into one list. The order and the headlines of the findings that members share do not depend
// on which member builds the list.

// memberFinding is a finding together with the member that has it.
type memberFinding struct {
	*Finding
	member *memberReport
}

// mergeFleetFindings merges this member's findings with the other members' reports, and sorts the result by urgency. It returns this
// member's findings unchanged if there is no other member.
func mergeFleetFindings(s *introspect.Snapshot, own findings, others []memberReport) findings {
	if s.Fleet == nil || len(s.Fleet.Members) < 2 {
		return own
	}
	members := append(slices.Clone(others), memberReport{name: ownMemberName(s.Fleet), isSelf: true, found: own, console: s.Console})
	slices.SortStableFunc(members, func(a, b memberReport) int { return cmp.Compare(a.name, b.name) })
	var merged findings
	for _, alike := range groupSameFindings(members) {
		f := mergeSameFindings(alike, s.Fleet.Alive)
		if at := slices.IndexFunc(members, func(m memberReport) bool { return m.name == f.consoleMember }); at >= 0 && f.consoleMember != "" {
			f.consoleInstructions = members[at].consoleInstructions()
		}
		merged = append(merged, f)
	}
	for _, m := range others {
		if m.omittedFindings > 0 {
			f := merged.addNotice(fmt.Sprintf("Member %s has %s", m.name, humanize.CountWithNoun(m.omittedFindings, "more finding")))
			f.addFact("They are less urgent than those that it has sent. Run fencepost explain there to see them.")
		}
	}
	merged.sort()
	return merged
}

func ownMemberName(d *cluster.Description) string {
	if d == nil {
		return ""
	}
	for i := range d.Members {
		if d.Members[i].Self {
			return d.Members[i].Member
		}
	}
	return ""
}

// groupSameFindings groups the findings of different members that describe the same problem. Two findings of one member never share a
// group, since they may be about the pools of two users, for example.
func groupSameFindings(members []memberReport) (groups [][]memberFinding) {
	for i := range members {
		m := &members[i]
		for _, f := range m.found {
			at := slices.IndexFunc(groups, func(g []memberFinding) bool {
				return g[0].isSameProblem(f) && g[0].localCause == f.localCause && g[len(g)-1].member != m
			})
			if at < 0 {
				at = len(groups)
				groups = append(groups, nil)
			}
			groups[at] = append(groups[at], memberFinding{f, m})
		}
	}
	return groups
}

// mergeSameFindings turns a group from groupSameFindings into one finding, with the text of the first member at which it is most urgent.
// The parameter alive is the number of live members.
//
// Some problems are only witnessed by the members, such as another member's crashes. For all other problems, the result names the members
// and adds up their affected clients. It then prefers this member's own text if that has the same headline and urgency, since it is newer
// and includes the statements.
func mergeSameFindings(alike []memberFinding, alive int) *Finding {
	chosen := slices.MinFunc(alike, func(a, b memberFinding) int { return cmp.Compare(a.Urgency, b.Urgency) })
	f := *chosen.Finding
	if f.isSeenByAllMembers || f.isAboutCrashes() || f.mergeKey == tooOldKey {
		return &f
	}
	if f.isAboutOutsider() {
		f.consoleInstructions = outsiderConsoleInstructions
		return &f
	}
	var names []string
	clients := 0
	for _, s := range alike {
		names = append(names, s.member.name)
		clients += s.affectedClients
		if s.member.isSelf && s.Headline == chosen.Headline && s.Urgency == chosen.Urgency {
			chosen = s
		}
	}
	f = *chosen.Finding
	f.affectedClients = clients
	f.Members = slices.Compact(names)
	where := listNames(f.Members)
	if len(f.Members) == alive && alive > 2 {
		where = fmt.Sprintf("all %d members", alive)
	}
	f.Headline = "On " + where + ": " + thirdPersonReplacer.Replace(f.Headline)
	if f.redactedHeadline != "" {
		f.redactedHeadline = "On " + where + ": " + thirdPersonReplacer.Replace(f.redactedHeadline)
	}
	isAboutClients := f.Subject == SectionPools || f.Subject == SectionHolders
	chosen.member.substituteNameInFinding(&f)
	f.extendStepsToOtherMembers(chosen.member.name, isAboutClients)
	if len(f.Members) > 1 || !chosen.member.isSelf {
		f.addFact("These details are from member %s. Run console commands there, unless a step names another member.", chosen.member.name)
	}
	return &f
}

// extendStepsToOtherMembers adapts the steps so that they cover all members that have the finding. The parameter author names the member
// for which they were written.
func (f *Finding) extendStepsToOtherMembers(author string, isAboutClients bool) {
	others := listNames(slices.DeleteFunc(slices.Clone(f.Members), func(name string) bool { return name == author }))
	switch {
	case others == "" || len(f.Steps) == 0:
	case f.localCause != "":
		f.Steps[0] += " Take these steps for " + others + " too."
	case isAboutClients: // A command such as KILL_CLIENT must not be repeated elsewhere.
		f.addStep("If the problem then remains on %s, run fencepost explain again for the steps there.", others)
	}
}

// thirdPersonReplacer rewords a headline so that it can follow the prefix "On <members>: ".
var thirdPersonReplacer = strings.NewReplacer("This process", "The process", "This member", "The member", "this member", "that member", "this one", "that one")

// substituteNameInFinding replaces phrases such as "this member" in a finding's facts and steps with the member's name. In this process's
// own findings, it names only the console. The reader may be connected to another member, and does not know which one the load balancer has
// picked. A KILL_CLIENT on the wrong console would end the wrong client.
//
// For another member's finding, it also sets Subject and consoleInstructions.
func (m *memberReport) substituteNameInFinding(f *Finding) {
	name := "member " + m.name
	pairs := []string{"this process's admin console", "the admin console of " + name, "the admin console", "the admin console of " + name}
	if !m.isSelf {
		pairs = append(pairs, "This process", "Member "+m.name, "This member", "Member "+m.name, "this process", name, "this member", name,
			"this Fencepost", name, "this one", name, "this machine", "the machine of "+name, " here and ", " at "+m.name+" and ",
			"Fencepost's log,", "the log of "+name+",", "Fencepost's log ", "the log of "+name+" ", "Fencepost's log.", "the log of "+name+".")
	}
	named := strings.NewReplacer(pairs...)
	for _, texts := range []*[]string{&f.Facts, &f.Steps} {
		*texts = slices.Clone(*texts)
		for i, text := range *texts {
			(*texts)[i] = replaceOutsideCommands(named, text)
		}
	}
	if m.isSelf {
		return
	}
	f.Subject = SectionFleet // This member's tables do not have the figures for another member's finding.
	f.consoleInstructions = m.consoleInstructions()
}

// replaceOutsideCommands applies r to text, except inside commands. A command thus stays fit to be copied, whatever names it contains.
func replaceOutsideCommands(r *strings.Replacer, text string) string {
	var result strings.Builder
	done := 0
	for _, command := range humanize.FindCommandSpans(text) {
		result.WriteString(r.Replace(text[done:command[0]]))
		result.WriteString(text[command[0]:command[1]])
		done = command[1]
	}
	return result.String() + r.Replace(text[done:])
}

// consoleInstructions says how to open the member's admin console. A healthy member sends no summary, so the port of its console may be
// unknown.
func (m *memberReport) consoleInstructions() string {
	machine := m.address[:max(0, strings.LastIndexByte(m.address, ':'))]
	switch {
	case m.isSelf:
		return howToReachConsole(m.console, "the admin console of member "+m.name+", run this on its machine")
	case m.console.Port == 0:
		return fmt.Sprintf("To send a COMMAND to the admin console of member %s, run this on its machine (%s), with -c if its settings file "+
			`is not the default one: fencepost console "COMMAND"`, m.name, machine)
	}
	return safetext.SanitizeLine(howToReachConsole(m.console, fmt.Sprintf("the admin console of member %s, run this on its machine (%s)", m.name, machine)))
}

// listNames joins names as in "a, b and c". If there are more than four, it lists the first three and counts the rest.
func listNames(names []string) string {
	const few = 4
	if len(names) > few {
		names = append(slices.Clone(names[:few-1]), fmt.Sprintf("%d more", len(names)-few+1))
	}
	last := len(names) - 1
	if last < 1 {
		return safetext.SanitizeLine(strings.Join(names, ""))
	}
	return safetext.SanitizeLine(strings.Join(names[:last], ", ") + " and " + names[last])
}

// consolesForFirstFinding returns the instructions for reaching the consoles on which the steps of the first finding run.
func (all *findings) consolesForFirstFinding(s *introspect.Snapshot) []string {
	if len(*all) > 0 && (*all)[0].consoleInstructions != "" {
		return []string{(*all)[0].consoleInstructions}
	}
	if slices.ContainsFunc(*all, func(f *Finding) bool { return len(f.Members) > 0 }) {
		self := memberReport{name: ownMemberName(s.Fleet), isSelf: true, console: s.Console}
		return []string{self.consoleInstructions()}
	}
	return []string{howToReachConsole(s.Console, "the admin console, run this on Fencepost's machine")}
}
