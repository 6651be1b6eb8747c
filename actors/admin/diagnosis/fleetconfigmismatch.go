package diagnosis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/cluster"
	"fencepost/cluster/configdrift"
)

// This file reports the settings in which members differ, and the processes that cannot join the fleet.

// riskByDifferingSetting explains what can go wrong if members differ in a setting. It lists only settings whose names do not make the risk
// obvious.
var riskByDifferingSetting = map[string]string{
	"on_promotion": `A member with "follow" moves to any server that is promoted, even by mistake, and the others then follow it. So "hold" protects only if all have it.`,
	"dbname": "Clients that ask for the same database read and write different ones, depending on which member they reach. " +
		"After the repair, look for rows that were written to the wrong one.",
	"hosts": "A member cannot follow a failover to a server that it does not list, and may write to a server that the others do not use.",
}

// findSettingDifferences adds a single finding for all settings in which members differ, since the differences usually have one cause. The
// headline names the most dangerous difference.
func findSettingDifferences(c *ruleRun) {
	differences := slices.Clone(c.Fleet.Differences)
	if len(differences) == 0 {
		return
	}
	slices.SortStableFunc(differences, func(a, b configdrift.Difference) int {
		return cmp.Or(cmp.Compare(urgencyOfDifference(a, c.At), urgencyOfDifference(b, c.At)), cmp.Compare(urgencyOfLastingDifference(a), urgencyOfLastingDifference(b)))
	})
	first := differences[0]
	f := c.addFinding(urgencyOfDifference(first, c.At), SectionFleet, "", "The members' settings differ: "+describeDifference(first))
	f.isSeenByAllMembers = true
	if first.AffectsWriteRouting() {
		f.addFact("%s", cmp.Or(riskByDifferingSetting[first.SettingName()], "The members can disagree about which server or database gets the writes."))
	} else {
		f.addFact("Clients are treated differently, depending on which member they reach.")
	}
	for _, other := range differences[1:min(len(differences), maxLines)] {
		f.addFact("Also, %s.", describeDifference(other))
	}
	if more := len(differences) - maxLines; more > 0 {
		f.addFact("They differ in %s.", humanize.CountWithNoun(more, "more setting"))
	}
	if first.AffectsWriteRouting() {
		f.addFact("Put off planned switchovers until the members agree.")
	}
	if f.Urgency == UrgencyInformational {
		f.addFact("Unless a change is being rolled out, make the members agree. This note becomes a warning after %s, or when a rolling restart "+
			"has stopped making progress.", humanize.Duration(configdrift.RolloutGrace))
		return
	}
	f.addStep("Decide which value is meant. Put it in the settings file of each member that has another, and run RELOAD there. " +
		"If the files already agree, a member has missed or refused a reload, or was changed by SET: run RELOAD FLEET.")
}

func urgencyOfDifference(d configdrift.Difference, now time.Time) Urgency {
	if !d.HasOutlastedRollout(now) {
		return UrgencyInformational
	}
	return urgencyOfLastingDifference(d)
}

func urgencyOfLastingDifference(d configdrift.Difference) Urgency {
	if d.AffectsWriteRouting() {
		return UrgencyFailoverAtRisk
	}
	return UrgencyDegraded
}

// describeDifference says which members have which value of a setting, for the three most common values. It begins with the rarest of
// these, which is the likeliest mistake.
func describeDifference(d configdrift.Difference) string {
	const most = 3
	var parts []string
	for _, v := range slices.Backward(d.Values[:min(len(d.Values), most)]) {
		text := cmp.Or(v.Text, "not set")
		if v.Text != "" && d.SettingName() != "" {
			text = fmt.Sprintf("%.120q", v.Text)
		}
		where := listNames(v.Members)
		if v.Text == d.Values[0].Text && len(v.Members) > most { // The majority's names would bury the names of the few members that differ.
			where = humanize.CountWithNoun(len(v.Members), "other member")
		}
		parts = append(parts, text+" on "+where)
	}
	return truncateLine(strings.TrimPrefix(d.Key, "fencepost.") + " is " + strings.Join(parts, ", but "))
}

func findSecretKeyMismatch(c *ruleRun) {
	at := peersWithJoinError(c.Fleet, cluster.CauseSecretKeyMismatch)
	if at == nil {
		return
	}
	f := c.addFinding(UrgencyFailoverAtRisk, SectionFleet, "", "The fleet's secret_key differs from that of "+listNames(at)+", so they cannot join")
	f.mergeKey = "secret_key"
	f.addFact("The network works: messages with this fleet's name arrive, but they have another key, or only one side has a key.")
	f.addStep("Compare secret_key on both sides, for example by sha256sum of the key files. Copy the key that most members have to the others, " +
		"and run RELOAD there. They then join by themselves.")
	f.blameMinority(c.Fleet, at, "secret_key", "run RELOAD")
	c.addFleetSplitDetails(f, cluster.CauseSecretKeyMismatch)
}

func findFleetNameMismatch(c *ruleRun) {
	d := c.Fleet
	first := slices.IndexFunc(d.Obstacles, func(o cluster.JoinFailure) bool { return o.Cause == cluster.CauseFleetNameMismatch })
	if first < 0 {
		return
	}
	at, otherName := peersWithJoinError(d, cluster.CauseFleetNameMismatch), d.Obstacles[first].Name
	f := c.addFinding(UrgencyFailoverAtRisk, SectionFleet, "", fmt.Sprintf("The fleet's name is %q, but %.63q at %s, so they cannot join", d.Name, otherName, listNames(at)))
	f.mergeKey = "fleet name"
	f.addStep("If both belong to one fleet, give them the same name in [fleet], and restart the one that you have changed. Otherwise correct its join.")
	if f.blameMinority(d, at, "fleet name", "restart Fencepost") {
		f.addFact("The name in [fleet] is %q on %s, but %.63q at %s.", d.Name, ownMemberName(d), otherName, listNames(at))
		f.addStep("If it belongs to another fleet, correct join instead.")
	}
	c.addFleetSplitDetails(f, cluster.CauseFleetNameMismatch)
}

// tooOldKey begins as an outsider's key does, so that the old members too show the finding without the names of its witnesses.
const tooOldKey = outsiderKeyPrefix + "version"

// findTooOldMembers names the members whose version is too old. The finding is sent to the fleet, so that those members show it too.
func findTooOldMembers(c *ruleRun) {
	names := membersWhere(c.Fleet, func(m *cluster.MemberRow) bool { return m.IsTooOld })
	if names == nil {
		return
	}
	f := c.addFinding(UrgencyFailoverAtRisk, SectionFleet, "", "The version of Fencepost on "+listNames(names)+" is too old for this fleet")
	f.mergeKey = tooOldKey
	f.affectedNames = names
	f.addFact("The newest members work only beside version %s or later. An older member counts as missing, so it blocks SWITCHOVER and PAUSE FLEET, "+
		"and it may miss a failover. It is running and may be serving clients, so do not DISMISS it.", cluster.OldestPeerVersion)
	f.addStep("Upgrade Fencepost on %s to version %s or later, or stop it there.", listNames(names), cluster.OldestPeerVersion)
}

func findDuplicateMemberIDs(c *ruleRun) {
	for _, twins := range c.Fleet.Twins {
		f := c.addFinding(UrgencyDegraded, SectionFleet, "", "In this fleet, "+truncateLine(twins))
		f.isSeenByAllMembers = true
		f.addStep("Give each process its own member and peer_id in [fleet], and restart those that you have changed.")
	}
}

const (
	outsiderKeyPrefix           = "outsider with another "
	outsiderConsoleInstructions = "To send a COMMAND to the admin console of a process that cannot join, run this on its own machine, with -c if its " +
		`settings file is not the default one: fencepost console "COMMAND"`
)

// blameMinority rewrites the finding's headline and steps to blame the smaller side of a split fleet, which is the side to repair. It
// returns false, and changes nothing, if it cannot tell which side is smaller. The parameter peers lists the processes on the other side.
// The last two arguments are phrases for the text: the mismatched setting, and how to put a change of it into effect.
func (f *Finding) blameMinority(d *cluster.Description, peers []string, setting, apply string) bool {
	them := listNames(peers)
	switch {
	case d.Alive > max(len(peers), d.Size-d.Alive): // Several processes can be behind one IP address.
		f.mergeKey = outsiderKeyPrefix + setting
		f.Headline = fmt.Sprintf("The %s is wrong on %s, which cannot join the fleet", setting, them)
		f.addFact("Fencepost is running there and may be serving clients, so do not DISMISS it.")
		f.Steps = []string{fmt.Sprintf("On %s, set the %s that the other %d members have, and %s there. Change nothing on the others.", them, setting, d.Alive, apply)}
	case d.Alive < len(peers):
		f.Headline = fmt.Sprintf("The %s is wrong on this member, which cannot join the fleet", setting)
		f.Steps = []string{fmt.Sprintf("On this member, set the %s that %s have, and %s. Change nothing on those.", setting, them, apply)}
	default:
		return false
	}
	return true
}

// isAboutOutsider reports whether the finding blames another process that cannot join the fleet. The members that have such a finding are
// only witnesses.
func (f *Finding) isAboutOutsider() bool { return strings.HasPrefix(f.mergeKey, outsiderKeyPrefix) }

// peersWithJoinError returns the addresses of the peers that cannot join for the given cause. If a member is known at an address, the entry
// includes its name.
func peersWithJoinError(d *cluster.Description, cause cluster.JoinFailureCause) (peers []string) {
	for _, o := range d.Obstacles {
		at := slices.IndexFunc(d.Members, func(m cluster.MemberRow) bool { return m.Address == o.Peer })
		switch {
		case o.Cause != cause:
		case at >= 0:
			peers = append(peers, fmt.Sprintf("%s (%s)", d.Members[at].Member, o.Peer))
		default:
			peers = append(peers, o.Peer)
		}
	}
	return peers
}

// addFleetSplitDetails records in f the members that may be unable to join for the given cause, and adds the consequences of the split
// fleet. A bare IP address does not identify a member, because another fleet can run on the same machine. A member therefore counts only if
// a join failure also names its full address, which shows that something answers at its port.
func (c *ruleRun) addFleetSplitDetails(f *Finding, cause cluster.JoinFailureCause) {
	f.affectedNames = membersWhere(c.Fleet, func(m *cluster.MemberRow) bool {
		isRunning := slices.ContainsFunc(c.Fleet.Obstacles, func(o cluster.JoinFailure) bool { return o.Peer == m.Address })
		return isRunning && c.Fleet.WhyReplacementCannotJoin(m) == cause
	})
	if blocksUnknownMember(c.Fleet, cause) {
		f.affectedNames = append(f.affectedNames, unknownMember)
	}
	f.addStep("Until then, promote nothing and put off switchovers: neither side hears of the other's failovers.")
	if isCutOff(c.Fleet) {
		f.Facts = append(c.describeWriteTargets(), f.Facts...)
	} else if len(missingMembers(c.Fleet)) > 0 {
		f.addFact("%s.", describeMemberCount(c.Fleet))
	}
}

// blocksUnknownMember reports whether a join failure with the given cause concerns an address that this member has dialled, but at which no
// member is known. Dialled addresses are recognized by their port, which the addresses of the other failures lack.
func blocksUnknownMember(d *cluster.Description, cause cluster.JoinFailureCause) bool {
	return slices.ContainsFunc(d.Obstacles, func(tried cluster.JoinFailure) bool {
		_, err := netip.ParseAddrPort(tried.Peer)
		isKnown := slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.Address == tried.Peer })
		hasCause := slices.ContainsFunc(d.Obstacles, func(o cluster.JoinFailure) bool { return o.Cause == cause && o.MatchesAddress(tried.Peer) })
		return err == nil && !isKnown && hasCause
	})
}
