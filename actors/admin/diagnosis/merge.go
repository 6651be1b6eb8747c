package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/cluster"
	"fencepost/internal/safetext"
)

// This file makes one list of the findings of all members. Its order and its headlines do not depend on which member makes it.

// sighting is a finding at a member.
type sighting struct {
	*Finding
	at *member
}

// mergeFleet returns own as they are if the fleet has no other member.
func mergeFleet(s *survey.Survey, own findings, others []member) findings {
	if s.Fleet == nil || len(s.Fleet.Members) < 2 {
		return own
	}
	members := append(slices.Clone(others), member{name: ownName(s.Fleet), isSelf: true, found: own, console: s.Console})
	slices.SortStableFunc(members, func(a, b member) int { return cmp.Compare(a.name, b.name) })
	var merged findings
	for _, alike := range groupAlike(members) {
		f := mergeAlike(alike, s.Fleet.Alive)
		if at := slices.IndexFunc(members, func(m member) bool { return m.name == f.consoleAt }); at >= 0 && f.consoleAt != "" {
			f.console = members[at].howToReach()
		}
		merged = append(merged, f)
	}
	for _, m := range others {
		if m.leftOut > 0 {
			f := merged.addNotice(fmt.Sprintf("Member %s has %s", m.name, prose.Count(m.leftOut, "more finding")))
			f.fact("They are less urgent than those that it has sent. Run fencepost explain there to see them.")
		}
	}
	merged.sort()
	return merged
}

func ownName(d *cluster.Description) string {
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

// groupAlike keeps two findings of one member apart, such as those about the pools of two users.
func groupAlike(members []member) (groups [][]sighting) {
	for i := range members {
		m := &members[i]
		for _, f := range m.found {
			at := slices.IndexFunc(groups, func(g []sighting) bool {
				return g[0].isLike(f) && g[0].localCause == f.localCause && g[len(g)-1].at != m
			})
			if at < 0 {
				at = len(groups)
				groups = append(groups, nil)
			}
			groups[at] = append(groups[at], sighting{f, m})
		}
	}
	return groups
}

// mergeAlike tells a finding in the words of the first member at which it is most urgent. If this member has the same headline, its own
// words are used, since they are newer and have the statements.
func mergeAlike(alike []sighting, alive int) *Finding {
	chosen := slices.MinFunc(alike, func(a, b sighting) int { return cmp.Compare(a.Urgency, b.Urgency) })
	f := *chosen.Finding
	if f.isAboutOutsider() {
		f.console = consoleOfOutsider
		return &f
	}
	if f.isSeenByAll || f.isAboutCrashes() {
		return &f
	}
	var names []string
	clients := 0
	for _, s := range alike {
		names = append(names, s.at.name)
		clients += s.clients
		if s.at.isSelf && s.Headline == chosen.Headline && s.Urgency == chosen.Urgency {
			chosen = s
		}
	}
	f = *chosen.Finding
	f.clients = clients
	f.Members = slices.Compact(names)
	where := listNames(f.Members)
	if len(f.Members) == alive && alive > 2 {
		where = fmt.Sprintf("all %d members", alive)
	}
	f.Headline = "On " + where + ": " + thatMember.Replace(f.Headline)
	isAboutClients := f.Subject == AboutPools || f.Subject == AboutHolders
	chosen.at.nameIn(&f)
	f.coverOthers(chosen.at.name, isAboutClients)
	if len(f.Members) > 1 || !chosen.at.isSelf {
		f.fact("These details are from member %s. Run console commands there, unless a step names another member.", chosen.at.name)
	}
	return &f
}

// coverOthers extends steps that were written for one member to the others that have the finding.
func (f *Finding) coverOthers(author string, isAboutClients bool) {
	others := listNames(slices.DeleteFunc(slices.Clone(f.Members), func(name string) bool { return name == author }))
	switch {
	case others == "" || len(f.Steps) == 0:
	case f.localCause != "":
		f.Steps[0] += " Take these steps for " + others + " too."
	case isAboutClients: // A command such as KILL_CLIENT must not be repeated elsewhere.
		f.step("If the problem then remains on %s, run fencepost explain again for the steps there.", others)
	}
}

// thatMember rewords a headline that follows the members' names.
var thatMember = strings.NewReplacer("This process", "The process", "This member", "The member", "this member", "that member", "this one", "that one")

// nameIn puts the member's name where a finding speaks of "this" one. The reader may be on another member, and does not know which one
// the load balancer has picked. A KILL_CLIENT on the wrong console would end the wrong client.
func (m *member) nameIn(f *Finding) {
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
	f.Subject = AboutFleet // This member's tables do not have the figures.
	f.console = m.howToReach()
}

// replaceOutsideCommands keeps a command fit to be copied, whatever the names in it are.
func replaceOutsideCommands(r *strings.Replacer, text string) string {
	var result strings.Builder
	done := 0
	for _, command := range prose.Commands(text) {
		result.WriteString(r.Replace(text[done:command[0]]))
		result.WriteString(text[command[0]:command[1]])
		done = command[1]
	}
	return result.String() + r.Replace(text[done:])
}

// howToReach says how to open the console. A healthy member sends no summary, so the port of its console is unknown.
func (m *member) howToReach() string {
	machine := m.address[:max(0, strings.LastIndexByte(m.address, ':'))]
	switch {
	case m.isSelf:
		return howToReachConsole(m.console, "the admin console of member "+m.name+", run this on its machine")
	case m.console.Port == 0:
		return fmt.Sprintf("To send a COMMAND to the admin console of member %s, run this on its machine (%s), with -c if its settings file "+
			`is not the default one: fencepost console "COMMAND"`, m.name, machine)
	}
	return safetext.Line(howToReachConsole(m.console, fmt.Sprintf("the admin console of member %s, run this on its machine (%s)", m.name, machine)))
}

// listNames names the first few.
func listNames(names []string) string {
	const few = 4
	if len(names) > few {
		names = append(slices.Clone(names[:few-1]), fmt.Sprintf("%d more", len(names)-few+1))
	}
	last := len(names) - 1
	if last < 1 {
		return safetext.Line(strings.Join(names, ""))
	}
	return safetext.Line(strings.Join(names[:last], ", ") + " and " + names[last])
}

// firstConsoles say how to reach the consoles on which the steps of the first finding run.
func (all *findings) firstConsoles(s *survey.Survey) []string {
	if len(*all) > 0 && (*all)[0].console != "" {
		return []string{(*all)[0].console}
	}
	if slices.ContainsFunc(*all, func(f *Finding) bool { return len(f.Members) > 0 }) {
		self := member{name: ownName(s.Fleet), isSelf: true, console: s.Console}
		return []string{self.howToReach()}
	}
	return []string{howToReachConsole(s.Console, "the admin console, run this on Fencepost's machine")}
}
