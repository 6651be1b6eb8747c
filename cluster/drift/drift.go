// Package drift finds the settings in which the members of a fleet differ. It is pure.
//
// Keys have the forms "fencepost.KEY", "fleet.KEY", "shards.NAME.KEY", "databases.NAME.KEY" and "users.NAME.KEY".
package drift

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
)

// Grace is how long a difference may stay as it is, and still count as a change that is being rolled out.
const Grace = 30 * time.Second

// Member is one member's settings. A key that it lacks is not compared, because its version may not know that setting.
// If it has the same key without a name, such as "users..pool_mode", it knows the setting and has left it unset.
type Member struct {
	Name     string
	Settings map[string]string
}

// Difference is a setting that has several values.
type Difference struct {
	Key string
	// Values begin with the one that most members have.
	Values []Value
	// Since is when the difference appeared, or when a member last changed its value.
	Since time.Time
	// RollsUntil is until when the replacement of a member counts as a rollout of this change. It is zero if none was replaced.
	RollsUntil time.Time
}

// Value is what some members have.
type Value struct {
	Text    string
	Members []string
}

// The keys whose values list the names of a member's sections, with Separator between them. Each name that only some members have is
// a Difference, with a key such as "shards.main" and the values Present and Absent.
const (
	Shards    = "shards"
	Databases = "databases"
	Users     = "users"
	Separator = "\n"
	Present   = "present"
	Absent    = "missing"
)

// Setting is the key without its section, or "" if a whole section differs.
func (d Difference) Setting() string {
	if text := d.Values[0].Text; text == Present || text == Absent {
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

// sectionKey is the key of a whole section. A name with a dot is quoted, or the user "app.reads" would pass for a setting of "app".
func sectionKey(section, name string) string {
	if strings.Contains(name, ".") {
		name = strconv.Quote(name)
	}
	return section + "." + name
}

// IsLocal reports whether members may differ in a key on purpose. Such a difference is not reported.
func IsLocal(key string) bool {
	section, name, setting := splitKey(key)
	comparison := config.ComparisonOf(section, setting)
	isSentHere := comparison != "" && comparison != config.CompareNone
	if !isSentHere || name == "" && section != "fencepost" { // The key names a whole section, or a setting of a later version.
		return section == "fencepost" || section == Users
	}
	return comparison == config.CompareLocal
}

// RisksData reports whether the members can disagree about where writes go.
func (d Difference) RisksData() bool {
	section, _, _ := splitKey(d.Key)
	return config.ComparisonOf(section, d.Setting()) == config.CompareData
}

// HasSettled reports whether the difference has outlasted Grace, and any rollout.
func (d Difference) HasSettled(now time.Time) bool {
	return now.Sub(d.Since) >= Grace && !now.Before(d.RollsUntil)
}

// Compare returns the differences, sorted by key. earlier is its last result.
func Compare(now time.Time, members []Member, earlier []Difference) (found []Difference) {
	members = expandWildcards(members)
	byKey := tabulate(members)
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if len(byKey[key]) < 2 || byKey.repeatsInherited(key, members) {
			continue
		}
		d := Difference{Key: key, Since: now}
		for _, text := range slices.Sorted(maps.Keys(byKey[key])) {
			d.Values = append(d.Values, Value{Text: text, Members: byKey[key][text]})
		}
		slices.SortStableFunc(d.Values, func(a, b Value) int { return len(b.Members) - len(a.Members) })
		i, isOld := slices.BinarySearchFunc(earlier, key, func(e Difference, key string) int { return cmp.Compare(e.Key, key) })
		if isOld && !d.hasMovedFrom(earlier[i]) {
			d.Since = earlier[i].Since
			d.RollsUntil = earlier[i].RollsUntil
		}
		found = append(found, d)
	}
	return found
}

// table has the names of members, by key and value.
type table map[string]map[string][]string

func (t table) add(key, value, member string) {
	if t[key] == nil {
		t[key] = map[string][]string{}
	}
	t[key][value] = append(t[key][value], member)
}

func tabulate(members []Member) table {
	t := table{}
	for _, m := range members {
		for _, key := range slices.Sorted(maps.Keys(m.Settings)) {
			t.add(key, m.Settings[key], m.Name)
		}
	}
	settings := slices.Sorted(maps.Keys(t))
	t.splitList(Shards, members)
	t.splitList(Databases, members)
	t.splitList(Users, members)
	for _, key := range settings {
		t.addUnset(key, members)
	}
	return t
}

// addUnset adds the members that have left a setting of a user unset. One that lacks the whole section differs only in that.
func (t table) addUnset(key string, members []Member) {
	section, name, setting := splitKey(key)
	for _, m := range members {
		_, isSet := m.Settings[key]
		_, isKnown := m.Settings[section+".."+setting]
		if isKnown && !isSet && !slices.Contains(t[sectionKey(section, name)][Absent], m.Name) {
			t.add(key, "", m.Name)
		}
	}
}

// repeatsInherited reports whether some members override a setting with the value that the others inherit.
func (t table) repeatsInherited(key string, members []Member) bool {
	values := t[key]
	if len(values) != 2 || values[""] == nil {
		return false
	}
	for _, m := range members {
		if !slices.Contains(values[""], m.Name) {
			continue
		}
		if inherited := m.inherited(key); inherited == "" || values[inherited] == nil {
			return false
		}
	}
	return true
}

// inherited returns the value of [fencepost] that applies if the key is unset. It is empty if a user's value depends on the database.
func (m Member) inherited(key string) string {
	section, _, setting := splitKey(key)
	value := m.Settings["fencepost."+setting]
	overrides := func(database string) bool {
		return cmp.Or(m.Settings[Databases+"."+database+"."+setting], value) != value
	}
	if section == Users && slices.ContainsFunc(m.databases(), overrides) {
		return ""
	}
	return value
}

// splitList replaces a list of sections by a key for each section.
func (t table) splitList(list string, members []Member) {
	delete(t, list)
	var listers []string
	owners := map[string][]string{}
	for _, m := range members {
		if names := m.Settings[list]; names != "" {
			listers = append(listers, m.Name)
			for name := range strings.SplitSeq(names, Separator) {
				owners[name] = append(owners[name], m.Name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		for _, member := range listers {
			value := Absent
			if slices.Contains(owners[name], member) {
				value = Present
			}
			t.add(sectionKey(list, name), value, member)
		}
	}
}

// hasMovedFrom reports whether a member has another value than before. One that comes or goes does not count, or a fleet that keeps
// scaling would hide a difference for ever.
func (d Difference) hasMovedFrom(earlier Difference) bool {
	before := earlier.ByMember()
	now := d.ByMember()
	for _, member := range slices.Sorted(maps.Keys(now)) {
		if was, isKnown := before[member]; isKnown && was != now[member] {
			return true
		}
	}
	return false
}

// ByMember has the value of each member that knows the setting.
func (d Difference) ByMember() map[string]string {
	texts := map[string]string{}
	for _, v := range d.Values {
		for _, member := range v.Members {
			texts[member] = v.Text
		}
	}
	return texts
}
