package cluster

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"

	"fencepost/cluster/configdrift"
	"fencepost/internal/metrics"
)

// This file compares the members' settings. Each member announces a digest of them, and is asked for the settings if its digest differs.

// settingsVerb is the verb of a request for a member's settings. The zero byte keeps it distinct from the verbs of other operations. Its
// argument is a page number, counted from 0. A request without one is for the first page.
const settingsVerb = "\x00settings"

func settingsDigest(settings map[string]string) uint64 {
	h := fnv.New64a()
	for _, k := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(h, "%q=%q\n", k, settings[k])
	}
	return max(h.Sum64(), 1)
}

// settingsRows returns the rows that answer a settingsVerb request: a key, its value, and an empty third column. Version 0.7 compares only
// rows that have that column.
func (f *fleet) settingsRows() (rows [][]string) {
	for _, k := range slices.Sorted(maps.Keys(f.alike)) {
		rows = append(rows, []string{k, f.alike[k], ""})
	}
	return rows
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
	f.alike = maps.Clone(msg.Alike)
	f.settingsPages = paginateSettingsRows(f.settingsRows())
	f.meta.Alike = settingsDigest(f.alike)
	f.announceMetaIfChanged()
	for _, m := range f.roster.others() {
		m.asked = 0
		f.requestSettingsIfDifferent(m)
	}
	f.updateSettingsDifferences()
}

// hasDifferentSettingsDigest reports whether m and this member have announced different digests of their settings. A digest of 0 has not
// been announced, and is not compared.
func (f *fleet) hasDifferentSettingsDigest(m *member) bool {
	return f.meta.Alike != 0 && m.Alike != 0 && f.meta.Alike != m.Alike
}

// requestSettingsIfDifferent asks m for its settings if m is alive and its digest differs from this member's. It does not ask twice for the
// same digest. If the digests do not differ, it clears the differences that were recorded for m.
func (f *fleet) requestSettingsIfDifferent(m *member) {
	switch {
	case !f.hasDifferentSettingsDigest(m):
		m.differs = nil
		m.asked = 0
		m.alike = f.alike // After a reload on either side, these settings are assumed for m until its answer arrives.
	case m.asked != m.Alike && m.state == Alive && f.link != nil:
		m.asked = m.Alike
		f.requestID++
		f.requests[f.requestID] = &request{deadline: time.Now().Add(defaultTimeout), settings: m, asked: m.Alike}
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

// settingsArrived takes in a member's settings. A member of another version may send some that this version does not compare, and those are
// dropped.
func (f *fleet) settingsArrived(m *member, rows [][]string) {
	m.alike = map[string]string{}
	for _, row := range f.comparableSettingsRows(m, rows) {
		if len(row) == 3 && configdrift.IsCompared(row[0]) {
			m.alike[row[0]] = row[1]
		}
	}
	f.updateSettingsDifferences()
	f.recordDifferingSettings(m)
}

// recordDifferingSettings lists the settings in which m differs from this member, for SHOW FLEET, and logs them.
func (f *fleet) recordDifferingSettings(m *member) {
	both := []configdrift.MemberSettings{{Name: "here", Settings: f.alike}, {Name: "there", Settings: m.alike}}
	m.differs = nil
	for _, d := range configdrift.FindDifferences(time.Now(), both, nil) {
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

// settingsDriftFamily returns the metric that counts the differences in settings that have outlasted a rollout.
func (f *fleet) settingsDriftFamily() metrics.Family {
	var risky, other float64
	for _, d := range f.differences {
		switch {
		case !d.HasOutlastedRollout(time.Now()):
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
