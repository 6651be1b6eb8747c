package cluster

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/cluster/drift"
	"fencepost/internal/metrics"
)

// This file compares the members' settings, which are those in SetSettings.Alike. SetSettings.Settings is an older and smaller set, with a
// digest of its own in the metadata. Versions 0.4 and 0.5 expect it, and it is all that version 0.4 tells.

// settingsVerb asks a member for its settings. No operation of others has a name like that. Its argument is the number of a page,
// from 0. Versions 0.4 and 0.5 neither send nor read one, so they have only the first page.
const settingsVerb = "\x00settings"

// digests are those of a member's two sets.
type digests struct{ settings, alike uint64 }

func digestOf(settings map[string]string) uint64 {
	h := fnv.New64a()
	for _, k := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(h, "%q=%q\n", k, settings[k])
	}
	return max(h.Sum64(), 1)
}

// settingsRows returns the rows that answer settingsVerb. A row of the second set has an empty third column, for which version 0.4
// skips it. Version 0.5 reads only the first page, so the databases come late, then the local settings, and last the overrides of
// users, which it does not compare.
func (f *fleet) settingsRows() (rows [][]string) {
	for _, k := range slices.Sorted(maps.Keys(f.settings)) {
		rows = append(rows, []string{k, f.settings[k]})
	}
	var local, ofUsers [][]string
	for _, k := range slices.Backward(slices.Sorted(maps.Keys(f.alike))) {
		switch row := []string{k, f.alike[k], ""}; {
		case strings.HasPrefix(k, drift.Users+"."):
			ofUsers = append(ofUsers, row)
		case drift.IsLocal(k):
			local = append(local, row)
		default:
			rows = append(rows, row)
		}
	}
	return slices.Concat(rows, local, ofUsers)
}

// paginate divides rows into answers that fit into a message, by their numbers. Each but the last ends with a row that has only the
// number of the next. A row that fits into no message, such as a list of 20,000 users, is left out and so is not compared.
func paginate(rows [][]string) map[string][][]string {
	const rowOverhead, pageBytes = 16, maxMessage - 1024
	pages := map[string][][]string{}
	page, room := "0", pageBytes
	for _, row := range rows {
		size := len(row[0]) + len(row[1]) + rowOverhead
		if size > pageBytes {
			continue
		}
		if size > room || len(pages[page]) == maxTexts-1 {
			next := strconv.Itoa(len(pages))
			pages[page] = append(pages[page], []string{next})
			page, room = next, pageBytes
		}
		pages[page] = append(pages[page], row)
		room -= size
	}
	return pages
}

func (f *fleet) setSettings(msg *SetSettings) {
	f.settings = maps.Clone(msg.Settings)
	f.alike = maps.Clone(msg.Alike)
	f.settingsPages = paginate(f.settingsRows())
	f.meta.Settings = digestOf(f.settings)
	f.meta.Alike = digestOf(f.alike)
	f.announce()
	for _, m := range f.roster.others() {
		m.asked = digests{}
		f.compareSettings(m)
	}
	f.findDifferences()
}

// hasOtherDigest reports whether both members have told of their settings, and these are not exactly the same.
func (f *fleet) hasOtherDigest(m *member) bool {
	isOther := func(ours, theirs uint64) bool { return ours != 0 && theirs != 0 && ours != theirs }
	return isOther(f.meta.Settings, m.Settings) || isOther(f.meta.Alike, m.Alike)
}

// compareSettings asks a member for its settings if they are not the same.
func (f *fleet) compareSettings(m *member) {
	theirs := digests{m.Settings, m.Alike}
	switch {
	case !f.hasOtherDigest(m):
		m.differs = nil
		m.asked = digests{}
		m.alike = nil
		if m.SharesFindings {
			m.alike = f.alike // After a reload on either side, they stand in until its answer has arrived.
		}
	case m.asked != theirs && m.state == Alive && f.link != nil:
		m.asked = theirs
		f.requestID++
		f.requests[f.requestID] = &request{deadline: time.Now().Add(defaultTimeout), settings: m, asked: theirs}
		f.post(m, &message{kind: requestMessage, request: f.requestID, left: defaultTimeout, verb: settingsVerb})
	}
}

// pageArrived asks for the next page, if there is one. All pages share the deadline of the request.
func (f *fleet) pageArrived(id uint64, page [][]string) {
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

// maxDiffers is how many settings in which a member differs are named.
const maxDiffers = 32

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
		m.alike = f.alikeOfOlder(theirs)
	}
	f.findDifferences()
	f.listDiffering(m)
}

// listDiffering is for SHOW FLEET and the log.
func (f *fleet) listDiffering(m *member) {
	both := []drift.Member{{Name: "here", Settings: f.alike}, {Name: "there", Settings: m.alike}}
	m.differs = nil
	for _, d := range drift.Compare(time.Now(), both, nil) {
		if drift.IsLocal(d.Key) {
			continue
		}
		if len(m.differs) == maxDiffers {
			m.differs = append(m.differs, "and more")
			break
		}
		values := d.ByMember()
		m.differs = append(m.differs, fmt.Sprintf("%s: %s here, %s there", d.Key, shown(values["here"]), shown(values["there"])))
	}
	if len(m.differs) > 0 {
		f.cfg.Log.Warn().Str("member", m.Member).Strs("settings", m.differs).Msg("fleet: a member's settings differ")
	}
}

func shown(value string) string {
	if value == "" {
		return "not set"
	}
	return fmt.Sprintf("%.200q", value)
}

// alikeOfOlder makes a second set for a member of version 0.4. The two sets write some values differently, so where the first
// sets agree, it gets this member's value. The order of hosts does not count.
func (f *fleet) alikeOfOlder(theirs map[string]string) map[string]string {
	sorted := func(list string) []string { return slices.Sorted(strings.SplitSeq(list, ", ")) }
	alike := map[string]string{"fleet.fleet_max_server_connections": "0"} // That version does not obey the limit.
	var shards []string
	for k := range theirs {
		if shard, isHosts := strings.CutSuffix(k, ".hosts"); isHosts {
			shards = append(shards, strings.TrimPrefix(shard, "shards."))
			alike[shard+".on_promotion"] = "follow" // That version leaves the default out.
		}
	}
	alike[drift.Shards] = strings.Join(shards, drift.Separator)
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

// findDifferences runs whenever settings or members have changed. A draining member is left out, because its settings end with it.
func (f *fleet) findDifferences() {
	var members []drift.Member
	areAllAlike := true
	for _, m := range f.roster.sorted() {
		switch {
		case m.Draining || !f.roster.isPresent(m):
		case m.self || m.Alike == f.meta.Alike:
			members = append(members, drift.Member{Name: m.Member, Settings: f.alike})
		default:
			members = append(members, drift.Member{Name: m.Member, Settings: m.alike})
			areAllAlike = false
		}
	}
	if areAllAlike {
		members = nil
	}
	f.differences = drift.Compare(time.Now(), members, f.differences)
	f.noteRollout(time.Now())
}

// differencesFamily counts those that have outlasted a rolling change.
func (f *fleet) differencesFamily() metrics.Family {
	var risky, other float64
	for _, d := range f.differences {
		switch {
		case !d.HasSettled(time.Now()), drift.IsLocal(d.Key):
		case d.RisksData():
			risky++
		default:
			other++
		}
	}
	return metrics.Family{
		Name: "fleet_differing_settings", Type: metrics.Gauge, Labels: []string{"risk"},
		Help:    "Settings that have differed between members for 30 seconds, apart from a rolling restart that is under way: those that decide where writes go (data), and the rest (behaviour).",
		Samples: []metrics.Sample{{Labels: []string{"data"}, Value: risky}, {Labels: []string{"behaviour"}, Value: other}},
	}
}
