package config

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Comparison says what it means if the members of a fleet differ in a setting. It is the tag "compare", which every setting has.
// Compared values travel to the other members and are shown without a login. So secrets, SQL and other free text must have
// ComparePresence or CompareNone.
type Comparison string

// The values of the tag "compare".
const (
	CompareData      Comparison = "data"      // The members can disagree about where writes go.
	CompareBehaviour Comparison = "behaviour" // Clients are treated differently.
	ComparePresence  Comparison = "presence"  // Like CompareBehaviour, but only whether the setting is empty travels.
	CompareNone      Comparison = "none"      // It may differ on purpose, or is secret. It is not sent.
	// CompareLocal is CompareNone for a setting that is still sent, because version 0.5 reads it. Give it to no further setting: a
	// released member would report that setting's differences.
	CompareLocal Comparison = "local"
)

var comparedSections = map[string][]setting{
	"fencepost": fencepostSettings, "fleet": fleetSettings, "shards": shardSettings, "databases": databaseSettings, "users": userSettings,
}

// ComparisonOf returns the tag of a setting, such as "pool_mode" in "databases". It is empty if the setting is unknown.
func ComparisonOf(section, key string) Comparison {
	for _, s := range comparedSections[section] {
		if s.key == key {
			return s.compare
		}
	}
	return ""
}

// Alike returns the settings that the members of a fleet compare, under keys such as "shards.main.on_promotion". The keys
// "shards", "databases" and "users" have the names of those sections, one on each line. It needs a fleet.
//
// There can be thousands of users, so what they leave unset has no key. A key without a name, such as "users..pool_mode",
// tells the other members that this version would have sent that setting. Databases have all their keys, because version 0.5 needs them.
func (c *Config) Alike() map[string]string {
	all := map[string]string{
		"shards":    strings.Join(slices.Sorted(maps.Keys(c.Shards)), "\n"),
		"databases": strings.Join(slices.Sorted(maps.Keys(c.Databases)), "\n"),
	}
	add := func(prefix string, section any, settings []setting) {
		omitsUnset := strings.HasPrefix(prefix, "users.") && prefix != "users."
		for _, s := range settings {
			if s.compare == CompareNone {
				continue
			}
			text := formatValue(reflect.ValueOf(section).Elem().Field(s.index).Interface())
			if s.compare == ComparePresence && text != "" {
				text = "set"
			}
			if text != "" || !omitsUnset {
				all[prefix+"."+s.key] = text
			}
		}
	}
	add("users.", &User{}, userSettings)
	add("fencepost", &c.Fencepost, fencepostSettings)
	if !c.looksUp() { // Otherwise a user need not be listed.
		all["users"] = strings.Join(sortedKeys(c.Users), "\n")
	}
	add("fleet", c.Fleet, fleetSettings)
	if c.Fleet.MaxDBConnections == 0 { // The size then divides no limit.
		delete(all, "fleet.fleet_size")
	}
	for name, shard := range c.Shards {
		add("shards."+name, shard, shardSettings)
		all["shards."+name+".hosts"] = sortedHosts(shard.Hosts)
	}
	for name, db := range c.Databases {
		add("databases."+name, db, databaseSettings)
		all["databases."+name+".dbname"] = cmp.Or(db.DBName, name)
		all["databases."+name+".pin"] = string(cmp.Or(db.Pin, PinAllow))
		all["databases."+name+".pool_size"] = formatValue(db.PoolSize.Or(c.Fencepost.DefaultPoolSize))
	}
	for name, user := range c.Users {
		add("users."+name, user, userSettings)
	}
	return all
}

func sortedHosts(hosts []Host) string {
	var texts []string
	for _, h := range hosts {
		texts = append(texts, strings.TrimSuffix(h.Addr+" "+string(h.Role), " "+string(RoleAuto)))
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}
