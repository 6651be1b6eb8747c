package diagnosis

import (
	"slices"
	"strings"

	"fencepost/cluster"
	"fencepost/cluster/drift"
)

// This file points out the settings in which just those members differ whose clients have a problem.

// maxOddSettings bounds the differences that one finding names.
const maxOddSettings = 3

// noteOddSettings puts its step last unless a setting fits the finding, because a difference can be a coincidence.
func (f *Finding) noteOddSettings(fleet *cluster.Description, others []member) {
	isAboutClients := f.Subject == AboutPools || f.Subject == AboutHolders
	if !isAboutClients || !f.IsProblem() {
		return
	}
	var odd []string
	for _, d := range fleet.Differences {
		values := d.ByMember()
		own, isKnown := values[ownName(fleet)]
		if !isKnown || d.Setting() == "" || !f.goesWith(own, values, others) {
			continue
		}
		if f.fitsSetting(d, own) {
			f.Headline += "; " + d.Setting() + " differs from that of other members"
			f.adviseOnDifference(d)
			return
		}
		odd = append(odd, tellDifference(d))
	}
	if len(odd) > 0 {
		f.fact("The members that do not report this have other settings: %s.", strings.Join(odd[:min(len(odd), maxOddSettings)], "; "))
		f.step("If that difference is not intended, correct the settings of this member, and run RELOAD there.")
	}
}

// goesWith reports whether exactly the members with this member's value have the finding.
func (f *Finding) goesWith(own string, values map[string]string, others []member) bool {
	isSpared := func(m member) bool { return !m.has(f) }
	contradicts := func(m member) bool { return m.has(f) != (values[m.name] == own) }
	return slices.ContainsFunc(others, isSpared) && !slices.ContainsFunc(others, contradicts)
}

// fitsSetting reports whether a setting is a likely cause. A limit is one only if it is stricter, which blameSettings decides.
func (f *Finding) fitsSetting(d drift.Difference, own string) bool {
	if _, isLimit := parseLimit(own); isLimit || f.localCause != "" {
		return false
	}
	isSuspect := slices.ContainsFunc(f.suspects, func(s suspect) bool { return s.key == d.Key })
	statementsFail := f.Urgency == RepeatedErrors && f.Shard != "" // Many settings can make a statement fail.
	return isSuspect || statementsFail && !drift.IsLocal(d.Key)
}
