package config

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// FleetMismatchKind classifies the consequence if the members of a fleet have different values for a setting. It is the value of the struct
// tag "compare", which every setting has. Compared values are sent to the other members and are shown without a login. So secrets, SQL and
// other free text must have ComparePresence or CompareNone.
type FleetMismatchKind string

// The values of the tag "compare".
const (
	CompareWriteRouting FleetMismatchKind = "data"      // The members can disagree about where writes go.
	CompareBehaviour    FleetMismatchKind = "behaviour" // Clients are treated differently.
	ComparePresence     FleetMismatchKind = "presence"  // Like CompareBehaviour, but members send only whether the setting is empty.
	CompareNone         FleetMismatchKind = "none"      // The setting may differ on purpose, or is secret. It is not sent.
)

var comparedSections = map[string][]setting{
	"fencepost": fencepostSettings, "fleet": fleetSettings, "shards": shardSettings, "databases": databaseSettings, "users": userSettings,
}

// FleetMismatchKindOf returns the "compare" tag of a setting, such as the key "pool_mode" in the section "databases". The result is empty if
// the setting is unknown.
func FleetMismatchKindOf(section, key string) FleetMismatchKind {
	for _, s := range comparedSections[section] {
		if s.key == key {
			return s.compare
		}
	}
	return ""
}

// FleetComparedSettings returns the settings that the members of a fleet compare, under keys such as "shards.main.on_promotion". The values
// of the keys "shards", "databases" and "users" list the names of those sections, one per line. The key "users" is missing if any auth_user
// is set. c.Fleet must not be nil.
//
// There can be thousands of users, so a user's unset settings are omitted. A key without a user name, such as "users..pool_mode", tells the
// other members that this version sends the setting whenever it is set.
func (c *Config) FleetComparedSettings() map[string]string {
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
	// A member of 0.7.0 sends "disable" for a file without this setting, and must not seem to have another file.
	all["fencepost.client_tls_sslmode"] = string(c.Fencepost.ClientTLS().Mode)
	if !c.looksUp() { // With auth_user, a user need not be listed.
		all["users"] = strings.Join(sortedKeys(c.Users), "\n")
	}
	add("fleet", c.Fleet, fleetSettings)
	if c.Fleet.MaxDBConnections == 0 { // fleet_size then divides no limit.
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
