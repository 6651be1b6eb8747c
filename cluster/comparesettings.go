package cluster

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/cluster/configdrift"
	"fencepost/internal/metrics"
)

// This file compares the members' settings. Each member has two sets. The compared set is SetSettings.Alike. The legacy set,
// SetSettings.Settings, is smaller and has its own digest in the metadata. Versions 0.4 and 0.5 expect the legacy set, and version 0.4
// sends nothing else.

// settingsVerb is the verb of a request for a member's settings. The zero byte keeps it distinct from the verbs of other operations. Its
// argument is a page number, counted from 0. Versions 0.4 and 0.5 neither send nor read a page number, so they exchange only the first
// page.
const settingsVerb = "\x00settings"

// settingsDigests are the digests of a member's two sets of settings. legacy is for the set that versions 0.4 and 0.5 expect
// (SetSettings.Settings), and compared for the set that package configdrift compares (SetSettings.Alike).
type settingsDigests struct{ legacy, compared uint64 }

func settingsDigest(settings map[string]string) uint64 {
	h := fnv.New64a()
	for _, k := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(h, "%q=%q\n", k, settings[k])
	}
	return max(h.Sum64(), 1)
}

// settingsRows returns the rows that answer a settingsVerb request. A legacy setting has two columns, key and value. A compared setting has
// an empty third column, which makes version 0.4 skip the row.
//
// Version 0.5 reads only the first page, so the important rows come first. The databases come late, then the settings that may differ per
// member, and last the overrides of users, which version 0.5 does not compare.
func (f *fleet) settingsRows() (rows [][]string) {
	for _, k := range slices.Sorted(maps.Keys(f.settings)) {
		rows = append(rows, []string{k, f.settings[k]})
	}
	var local, userRows [][]string
	for _, k := range slices.Backward(slices.Sorted(maps.Keys(f.alike))) {
		switch row := []string{k, f.alike[k], ""}; {
		case strings.HasPrefix(k, configdrift.UserListKey+"."):
			userRows = append(userRows, row)
		case configdrift.MayDifferPerMember(k):
			local = append(local, row)
		default:
			rows = append(rows, row)
		}
	}
	return slices.Concat(rows, local, userRows)
}

// paginateSettingsRows divides rows into pages that each fit into a message, and returns them by page number. Each page but the last ends
// with a row that holds only the number of the next page. A row that fits into no message, such as a list of 20,000 users, is left out and
// so is not compared.
func paginateSettingsRows(rows [][]string) map[string][][]string {
	const rowOverhead, pageBytes = 16, maxMessage - 1024
	pages := map[string][][]string{}
	page, bytesLeft := "0", pageBytes
	for _, row := range rows {
		size := len(row[0]) + len(row[1]) + rowOverhead
		if size > pageBytes {
			continue
		}
		if size > bytesLeft || len(pages[page]) == maxTexts-1 {
			next := strconv.Itoa(len(pages))
			pages[page] = append(pages[page], []string{next})
			page, bytesLeft = next, pageBytes
		}
		pages[page] = append(pages[page], row)
		bytesLeft -= size
	}
	return pages
}

func (f *fleet) setSettings(msg *SetSettings) {
	f.settings = maps.Clone(msg.Settings)
	f.alike = maps.Clone(msg.Alike)
	f.settingsPages = paginateSettingsRows(f.settingsRows())
	f.meta.Settings = settingsDigest(f.settings)
	f.meta.Alike = settingsDigest(f.alike)
	f.announceMetaIfChanged()
	for _, m := range f.roster.others() {
		m.asked = settingsDigests{}
		f.requestSettingsIfDifferent(m)
	}
	f.updateSettingsDifferences()
}

// hasDifferentSettingsDigest reports whether m and this member have announced different digests for either set of settings. A digest of 0
// has not been announced, and is not compared.
func (f *fleet) hasDifferentSettingsDigest(m *member) bool {
	isOther := func(ours, theirs uint64) bool { return ours != 0 && theirs != 0 && ours != theirs }
	return isOther(f.meta.Settings, m.Settings) || isOther(f.meta.Alike, m.Alike)
}

// requestSettingsIfDifferent asks m for its settings if m is alive and its digests differ from this member's. It does not ask twice for the
// same digests. If the digests do not differ, it clears the differences that were recorded for m.
func (f *fleet) requestSettingsIfDifferent(m *member) {
	theirs := settingsDigests{m.Settings, m.Alike}
	switch {
	case !f.hasDifferentSettingsDigest(m):
		m.differs = nil
		m.asked = settingsDigests{}
		m.alike = nil
		if m.SharesFindings {
			m.alike = f.alike // After a reload on either side, these settings are assumed for m until its answer arrives.
		}
	case m.asked != theirs && m.state == Alive && f.link != nil:
		m.asked = theirs
		f.requestID++
		f.requests[f.requestID] = &request{deadline: time.Now().Add(defaultTimeout), settings: m, asked: theirs}
		f.post(m, &message{kind: requestMessage, request: f.requestID, left: defaultTimeout, verb: settingsVerb})
	}
}

// settingsPageArrived collects a page of a member's settings, and requests the next page if there is one. All pages share the deadline of
// the first request.
func (f *fleet) settingsPageArrived(id uint64, page [][]string) {
	r := f.requests[id]
	r.rows = append(r.rows, page...)
	switch {
	case r.asked != r.settings.asked: // A reload has outdated the request.
		delete(f.requests, id)
	case len(page) > 0 && len(page[len(page)-1]) == 1:
		f.post(r.settings, &message{kind: requestMessage, request: id, left: defaultTimeout, verb: settingsVerb, args: page[len(page)-1]})
	default:
		delete(f.requests, id)
		f.settingsArrived(r.settings, r.rows)
	}
}

// maxListedDifferences is how many differing settings are listed for one member.
const maxListedDifferences = 32

func (f *fleet) settingsArrived(m *member, rows [][]string) {
	theirs := make(map[string]string, len(rows))
	m.alike = map[string]string{}
	for _, row := range rows {
		switch len(row) {
		case 2:
			theirs[row[0]] = row[1]
		case 3:
			m.alike[row[0]] = row[1]
		}
	}
	if !m.SharesFindings {
		m.alike = f.convertLegacySettings(theirs)
	}
	f.updateSettingsDifferences()
	f.recordDifferingSettings(m)
}

// recordDifferingSettings lists the settings in which m differs from this member, for SHOW FLEET, and logs them.
func (f *fleet) recordDifferingSettings(m *member) {
	both := []configdrift.MemberSettings{{Name: "here", Settings: f.alike}, {Name: "there", Settings: m.alike}}
	m.differs = nil
	for _, d := range configdrift.FindDifferences(time.Now(), both, nil) {
		if configdrift.MayDifferPerMember(d.Key) {
			continue
		}
		if len(m.differs) == maxListedDifferences {
			m.differs = append(m.differs, "and more")
			break
		}
		values := d.ValuesByMember()
		m.differs = append(m.differs, fmt.Sprintf("%s: %s here, %s there", d.Key, formatSettingValue(values["here"]), formatSettingValue(values["there"])))
	}
	if len(m.differs) > 0 {
		f.cfg.Log.Warn().Str("member", m.Member).Strs("settings", m.differs).Msg("fleet: a member's settings differ")
	}
}

func formatSettingValue(value string) string {
	if value == "" {
		return "not set"
	}
	return fmt.Sprintf("%.200q", value)
}

// convertLegacySettings converts the settings that a member of version 0.4 sends (the legacy set) to the form that package configdrift
// compares. The two forms write some values differently. So if a setting is the same in both members' legacy sets, the result has this
// member's own value in the compared form. The order of hosts is ignored.
func (f *fleet) convertLegacySettings(theirs map[string]string) map[string]string {
	sorted := func(list string) []string { return slices.Sorted(strings.SplitSeq(list, ", ")) }
	alike := map[string]string{"fleet.fleet_max_server_connections": "0"} // Version 0.4 does not obey the limit.
	var shards []string
	for k := range theirs {
		if shard, isHosts := strings.CutSuffix(k, ".hosts"); isHosts {
			shards = append(shards, strings.TrimPrefix(shard, "shards."))
			alike[shard+".on_promotion"] = "follow" // Version 0.4 leaves the default out.
		}
	}
	alike[configdrift.ShardListKey] = strings.Join(shards, configdrift.ListSeparator)
	for k, other := range theirs {
		own, isCompared := f.alike[k]
		switch {
		case isCompared && slices.Equal(sorted(other), sorted(f.settings[k])):
			alike[k] = own
		case isCompared:
			alike[k] = other
		}
	}
	return alike
}

// updateSettingsDifferences recomputes the differences across the fleet. Call it whenever settings or members have changed. A draining
// member is left out, because its settings will disappear with it.
func (f *fleet) updateSettingsDifferences() {
	var members []configdrift.MemberSettings
	areAllAlike := true
	for _, m := range f.roster.sorted() {
		switch {
		case m.Draining || !f.roster.isPresent(m):
		case m.self || m.Alike == f.meta.Alike:
			members = append(members, configdrift.MemberSettings{Name: m.Member, Settings: f.alike})
		default:
			members = append(members, configdrift.MemberSettings{Name: m.Member, Settings: m.alike})
			areAllAlike = false
		}
	}
	if areAllAlike {
		members = nil
	}
	f.differences = configdrift.FindDifferences(time.Now(), members, f.differences)
	f.extendRolloutGrace(time.Now())
}

// settingsDriftFamily returns the metric that counts the differences in settings that have outlasted a rollout. Settings that may differ
// per member are not counted.
func (f *fleet) settingsDriftFamily() metrics.Family {
	var risky, other float64
	for _, d := range f.differences {
		switch {
		case !d.HasOutlastedRollout(time.Now()), configdrift.MayDifferPerMember(d.Key):
		case d.AffectsWriteRouting():
			risky++
		default:
			other++
		}
	}
	return metrics.Family{
		Name:    "fleet_differing_settings",
		Type:    metrics.Gauge,
		Labels:  []string{"risk"},
		Help:    "Settings that have differed between members for 30 seconds, apart from a rolling restart that is under way: those that decide where writes go (data), and the rest (behaviour).",
		Samples: []metrics.Sample{{Labels: []string{"data"}, Value: risky}, {Labels: []string{"behaviour"}, Value: other}},
	}
}
