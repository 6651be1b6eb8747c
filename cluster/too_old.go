package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"time"
)

// This file handles members whose version is too old for this one (docs/dev/decisions/0129-a-fleet-spans-two-versions.md). Such a member
// counts as missing for as long as it runs. Nothing relies on it, but it keeps its share of connections and blocks a switchover.

// OldestPeerVersion is the previous release. A member works beside no older one.
const OldestPeerVersion = "0.7.0"

// tooOldVersions matches the releases before OldestPeerVersion. Only the text tells them from that release, which has the same metaVersion.
var tooOldVersions = regexp.MustCompile(`^0\.[1-6]\.`)

// unknownSettingsDigest fills a field of the metadata that no member reads for its value any more. It differs from every real digest, so
// even the oldest versions ask for this member's settings, and log the refusal as a difference.
const unknownSettingsDigest = 1

// tooOldMembers returns the members that are running with a version that is too old.
func (r *roster) tooOldMembers() []*member {
	return slices.DeleteFunc(r.sorted(), func(m *member) bool { return !m.runsTooOld })
}

func (f *fleet) tooOldMemberSeen(now time.Time, at node, announced meta) {
	if known := f.roster.byBoot[announced.Boot]; known != nil && known.farewell { // Its last metadata can arrive after its goodbye.
		return
	}
	m, _ := f.roster.seen(now, at, announced)
	if !m.runsTooOld {
		f.cfg.Log.Error().Str("member", m.Member).Stringer("addr", at.addr).Str("version", m.Version).Str("oldest_version", OldestPeerVersion).
			Msg("fleet: member too old")
	}
	m.state = Dead
	m.runsTooOld = true
	f.recount()
}

// refuseTooOldMember answers a request of a member that is too old. That member shows the error to whoever gave a command there. If it
// asked for the settings, it reads only the rows.
func (f *fleet) refuseTooOldMember(m *member, request uint64) {
	text := fmt.Sprintf("member %s is too old for this fleet: it runs %s, and %s needs %s or later; upgrade it or stop it",
		m.Member, m.Version, f.cfg.Version, OldestPeerVersion)
	f.respond(&servedRequest{from: m, request: request}, &OperationDone{Err: text, Rows: [][]string{{"version", text}}})
}
