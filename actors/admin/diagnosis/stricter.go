package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"fencepost/actors/admin/survey"
	"fencepost/cluster"
	"fencepost/cluster/drift"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file traces a finding to a setting in which this member is stricter than others that do not have the finding.

// suspect is a setting that can cause a finding.
type suspect struct {
	key string // as in package drift
	// inForce is the value that applies, if it is known. A setting with another value is overridden, and so is not the cause.
	inForce string
}

var settingName = regexp.MustCompile(`[a-z]+(_[a-z]+)+`)

// suspectsOfError relies on the hint of an error at a limit, which names that limit.
func suspectsOfError(e *senterrors.Entry) (suspects []suspect) {
	switch {
	case refusesClient(e):
		return []suspect{{key: drift.Users + "." + e.User}}
	case e.Shard == "" && e.Code == pgerr.InvalidCatalogName:
		return []suspect{{key: drift.Databases + "." + e.Database}}
	}
	for _, name := range settingName.FindAllString(e.Advice+" "+e.Message, -1) {
		suspects = append(suspects, suspect{key: "fencepost." + name})
	}
	return suspects
}

// suspectsOfQueue are the settings that keep a pool from growing.
func suspectsOfQueue(p *survey.Pool) []suspect {
	if p.Stall.Limit != "" {
		return []suspect{{key: "fencepost." + p.Stall.Limit}}
	}
	size := strconv.Itoa(p.Spec.Size)
	return []suspect{{"fencepost.default_pool_size", size}, {"databases." + p.Key.Database + ".pool_size", size}, {"databases.*.pool_size", size}}
}

// suspectsOfSessionMode are the settings that can have put a pool into that mode.
func suspectsOfSessionMode(p *survey.Pool) []suspect {
	return []suspect{{key: "fencepost.pool_mode"}, {key: "databases." + p.Key.Database + ".pool_mode"}, {key: "databases.*.pool_mode"}}
}

// blameSettings runs after all other checks. fleet is nil without a fleet.
func (all *findings) blameSettings(fleet *cluster.Description, others []member) {
	if fleet == nil {
		return
	}
	for _, f := range *all {
		if !f.blameStricterSetting(fleet, others) {
			f.noteOddSettings(fleet, others)
		}
	}
}

// blameStricterSetting reports whether it has found one.
func (f *Finding) blameStricterSetting(fleet *cluster.Description, others []member) bool {
	for _, s := range f.suspects {
		at := slices.IndexFunc(fleet.Differences, func(d drift.Difference) bool { return d.Key == s.key })
		if at >= 0 && s.explains(f, fleet.Differences[at].ByMember(), ownName(fleet), others) {
			f.blameSetting(fleet.Differences[at])
			return true
		}
	}
	return false
}

// explains reports whether some members have a more generous value, and none of them has the finding.
func (s suspect) explains(f *Finding, values map[string]string, self string, others []member) bool {
	if s.inForce != "" && s.inForce != values[self] {
		return false
	}
	generous := slices.DeleteFunc(slices.Clone(others), func(m member) bool { return !isStricter(values[self], values[m.name]) })
	return len(generous) > 0 && !slices.ContainsFunc(generous, func(m member) bool { return m.has(f) })
}

func (f *Finding) blameSetting(d drift.Difference) {
	if d.Setting() == "" {
		f.Headline += fmt.Sprintf("; the settings lack %q, which other members have", d.Key)
	} else {
		f.Headline += "; " + d.Setting() + " is stricter than on other members"
	}
	f.adviseOnDifference(d)
}

func (f *Finding) adviseOnDifference(d drift.Difference) {
	f.difference = tellDifference(d)
	f.Steps = slices.Insert(f.Steps, 0, "The settings differ: "+f.difference+
		". Unless that is intended, correct the settings of this member, and run RELOAD; on this process's admin console.")
}

// isStricter is false for values that have no order.
func isStricter(own, other string) bool {
	if own == drift.Absent {
		return other == drift.Present
	}
	ownLimit, _ := parseLimit(own)
	otherLimit, isLimit := parseLimit(other)
	isLower := otherLimit == 0 || ownLimit < otherLimit
	return isLimit && ownLimit > 0 && isLower
}

// parseLimit reads a count or a duration. Zero means that there is no limit.
func parseLimit(text string) (int64, bool) {
	if count, err := strconv.ParseInt(text, 10, 64); err == nil {
		return count, true
	}
	duration, err := time.ParseDuration(text)
	return int64(duration), err == nil
}
