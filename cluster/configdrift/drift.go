// Package configdrift finds the settings in which the members of a fleet differ. It is pure.
//
// Keys have the forms "fencepost.KEY", "fleet.KEY", "shards.NAME.KEY", "databases.NAME.KEY" and "users.NAME.KEY".
package configdrift

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
)

// RolloutGrace is how long a difference may stay unchanged and still count as a change that is being rolled out.
const RolloutGrace = 30 * time.Second

// MemberSettings is one member's settings. A member that lacks a key is left out of that key's comparison, because its version may not know
// the setting. It is not left out if it has the key without a section's name, such as "users..pool_mode" for "users.app.pool_mode". That
// form shows that the member knows the setting and has left it unset.
type MemberSettings struct {
	Name     string
	Settings map[string]string
}

// Difference is a setting whose value differs between members.
type Difference struct {
	Key string
	// Values groups the members by their value, the largest group first.
	Values []ValueGroup
	// Since is when the difference appeared, or when a member last changed its value.
	Since time.Time
	// RollsUntil is the time until which the difference counts as being rolled out, because members are being replaced. It is zero if no
	// member was replaced.
	RollsUntil time.Time
}

// ValueGroup is one value of a setting, with the members that have that value.
type ValueGroup struct {
	Text    string
	Members []string
}

// The values of ShardListKey, DatabaseListKey and UserListKey list the names of a member's sections, joined by ListSeparator. Each shard
// or database that only some members have becomes a Difference, with a key such as "shards.main" and the values SectionPresent and SectionAbsent.
const (
	ShardListKey    = "shards"
	DatabaseListKey = "databases"
	UserListKey     = "users"
	ListSeparator   = "\n"
	SectionPresent  = "present"
	SectionAbsent   = "missing"
)

// SettingName is the key without its section, or "" if a whole section differs.
func (d Difference) SettingName() string {
	if text := d.Values[0].Text; text == SectionPresent || text == SectionAbsent {
		return ""
	}
	return d.Key[strings.LastIndexByte(d.Key, '.')+1:]
}

// splitKey takes a key apart. The name is empty for [fencepost] and [fleet], and may have dots.
func splitKey(key string) (section, name, setting string) {
	section, rest, _ := strings.Cut(key, ".")
	dot := strings.LastIndexByte(rest, '.')
	return section, rest[:max(dot, 0)], rest[dot+1:]
}

// sectionKey returns the key of a whole section. A name with a dot is quoted, or the user "app.reads" would look like a setting of the user
// "app".
func sectionKey(section, name string) string {
	if strings.Contains(name, ".") {
		name = strconv.Quote(name)
	}
	return section + "." + name
}

// IsCompared reports whether this version compares a key of MemberSettings.
func IsCompared(key string) bool {
	if key == ShardListKey || key == DatabaseListKey || key == UserListKey {
		return true
	}
	section, _, setting := splitKey(key)
	kind := config.FleetMismatchKindOf(section, setting)
	return kind != "" && kind != config.CompareNone
}

// AffectsWriteRouting reports whether the members can disagree about where writes go.
func (d Difference) AffectsWriteRouting() bool {
	section, _, _ := splitKey(d.Key)
	return config.FleetMismatchKindOf(section, d.SettingName()) == config.CompareWriteRouting
}

// HasOutlastedRollout reports whether the difference has lasted for RolloutGrace, and no rollout is under way for it.
func (d Difference) HasOutlastedRollout(now time.Time) bool {
	return now.Sub(d.Since) >= RolloutGrace && !now.Before(d.RollsUntil)
}

// FindDifferences returns the differences between the members' settings, sorted by key. earlier is the result of the previous call. A
// difference that has not changed keeps its Since and RollsUntil from there.
func FindDifferences(now time.Time, members []MemberSettings, earlier []Difference) (found []Difference) {
	members = expandWildcards(members)
	byKey := groupMembersByValue(members)
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if len(byKey[key]) < 2 || byKey.overrideEqualsInherited(key, members) {
			continue
		}
		d := Difference{Key: key, Since: now}
		for _, text := range slices.Sorted(maps.Keys(byKey[key])) {
			d.Values = append(d.Values, ValueGroup{Text: text, Members: byKey[key][text]})
		}
		slices.SortStableFunc(d.Values, func(a, b ValueGroup) int { return len(b.Members) - len(a.Members) })
		i, isOld := slices.BinarySearchFunc(earlier, key, func(e Difference, key string) int { return cmp.Compare(e.Key, key) })
		if isOld && !d.hasValueChangedSince(earlier[i]) {
			d.Since = earlier[i].Since
			d.RollsUntil = earlier[i].RollsUntil
		}
		found = append(found, d)
	}
	return found
}

// membersByKeyAndValue maps a setting's key, and then a value, to the names of the members that have that value.
type membersByKeyAndValue map[string]map[string][]string

func (t membersByKeyAndValue) add(key, value, member string) {
	if t[key] == nil {
		t[key] = map[string][]string{}
	}
	t[key][value] = append(t[key][value], member)
}

func groupMembersByValue(members []MemberSettings) membersByKeyAndValue {
	t := membersByKeyAndValue{}
	for _, m := range members {
		for _, key := range slices.Sorted(maps.Keys(m.Settings)) {
			t.add(key, m.Settings[key], m.Name)
		}
	}
	settings := slices.Sorted(maps.Keys(t))
	t.expandSectionList(ShardListKey, members)
	t.expandSectionList(DatabaseListKey, members)
	// Members may list different users on purpose, so that list yields no difference.
	delete(t, UserListKey)
	users := membersByKeyAndValue{}
	users.expandSectionList(UserListKey, members)
	for _, key := range settings {
		t.addUnset(key, members, users)
	}
	return t
}

// addUnset adds, under the empty value, the members that know the given setting of a user but have left it unset. A member that lacks the
// user's whole section, according to users, is skipped.
func (t membersByKeyAndValue) addUnset(key string, members []MemberSettings, users membersByKeyAndValue) {
	section, name, setting := splitKey(key)
	for _, m := range members {
		_, isSet := m.Settings[key]
		_, isKnown := m.Settings[section+".."+setting]
		if isKnown && !isSet && !slices.Contains(users[sectionKey(section, name)][SectionAbsent], m.Name) {
			t.add(key, "", m.Name)
		}
	}
}

// overrideEqualsInherited reports whether the only difference in key is that some members set it to the value that the other members
// inherit.
func (t membersByKeyAndValue) overrideEqualsInherited(key string, members []MemberSettings) bool {
	values := t[key]
	if len(values) != 2 || values[""] == nil {
		return false
	}
	for _, m := range members {
		if !slices.Contains(values[""], m.Name) {
			continue
		}
		if inherited := m.inheritedValue(key); inherited == "" || values[inherited] == nil {
			return false
		}
	}
	return true
}

// inheritedValue returns the value from [fencepost] that applies if key is unset. For a user's setting, it returns "" if some database
// overrides that value, because the effective value then depends on the database.
func (m MemberSettings) inheritedValue(key string) string {
	section, _, setting := splitKey(key)
	value := m.Settings["fencepost."+setting]
	overrides := func(database string) bool {
		return cmp.Or(m.Settings[DatabaseListKey+"."+database+"."+setting], value) != value
	}
	if section == UserListKey && slices.ContainsFunc(m.databaseNames(), overrides) {
		return ""
	}
	return value
}

// expandSectionList replaces the key that lists sections with one key for each section, whose value is SectionPresent or SectionAbsent.
func (t membersByKeyAndValue) expandSectionList(list string, members []MemberSettings) {
	delete(t, list)
	var listers []string
	owners := map[string][]string{}
	for _, m := range members {
		if names := m.Settings[list]; names != "" {
			listers = append(listers, m.Name)
			for name := range strings.SplitSeq(names, ListSeparator) {
				owners[name] = append(owners[name], m.Name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		for _, member := range listers {
			value := SectionAbsent
			if slices.Contains(owners[name], member) {
				value = SectionPresent
			}
			t.add(sectionKey(list, name), value, member)
		}
	}
}

// hasValueChangedSince reports whether any member's value differs from its value in the earlier Difference. A member that has joined or
// left does not count. Otherwise a fleet that keeps scaling would hide a difference for ever.
func (d Difference) hasValueChangedSince(earlier Difference) bool {
	before := earlier.ValuesByMember()
	now := d.ValuesByMember()
	for _, member := range slices.Sorted(maps.Keys(now)) {
		if was, isKnown := before[member]; isKnown && was != now[member] {
			return true
		}
	}
	return false
}

// ValuesByMember maps the name of each member that knows the setting to that member's value.
func (d Difference) ValuesByMember() map[string]string {
	texts := map[string]string{}
	for _, v := range d.Values {
		for _, member := range v.Members {
			texts[member] = v.Text
		}
	}
	return texts
}
