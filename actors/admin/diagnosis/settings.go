package diagnosis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/cluster"
	"fencepost/cluster/drift"
)

// This file reports the settings in which members differ, and the processes that cannot join.

// risks say what a difference can cause, for the settings whose names do not.
var risks = map[string]string{
	"on_promotion": `A member with "follow" moves to any server that is promoted, even by mistake, and the others then follow it. So "hold" protects only if all have it.`,
	"dbname": "Clients that ask for the same database read and write different ones, depending on which member they reach. " +
		"After the repair, look for rows that were written to the wrong one.",
	"hosts": "A member cannot follow a failover to a server that it does not list, and may write to a server that the others do not use.",
}

// findDifferences adds one finding for all of them, since they usually have one cause. The most dangerous one has the headline.
func findDifferences(c *check) {
	differences := slices.DeleteFunc(slices.Clone(c.Fleet.Differences), func(d drift.Difference) bool { return drift.IsLocal(d.Key) })
	if len(differences) == 0 {
		return
	}
	slices.SortStableFunc(differences, func(a, b drift.Difference) int {
		return cmp.Or(cmp.Compare(weigh(a, c.At), weigh(b, c.At)), cmp.Compare(weighOnceSettled(a), weighOnceSettled(b)))
	})
	first := differences[0]
	f := c.add(weigh(first, c.At), AboutFleet, "", "The members' settings differ: "+tellDifference(first))
	f.isSeenByAll = true
	if first.RisksData() {
		f.fact("%s", cmp.Or(risks[first.Setting()], "The members can disagree about which server or database gets the writes."))
	} else {
		f.fact("Clients are treated differently, depending on which member they reach.")
	}
	for _, other := range differences[1:min(len(differences), maxLines)] {
		f.fact("Also, %s.", tellDifference(other))
	}
	if more := len(differences) - maxLines; more > 0 {
		f.fact("They differ in %s.", prose.Count(more, "more setting"))
	}
	if first.RisksData() {
		f.fact("Put off planned switchovers until the members agree.")
	}
	if f.Urgency == Planned {
		f.fact("Unless a change is being rolled out, make the members agree. This note becomes a warning after %s, or when a rolling restart "+
			"has stopped making progress.", prose.Duration(drift.Grace))
		return
	}
	f.step("Decide which value is meant. Put it in the settings file of each member that has another, and run RELOAD there. " +
		"If the files already agree, a member has missed or refused a reload, or was changed by SET: run RELOAD FLEET.")
}

func weigh(d drift.Difference, now time.Time) Urgency {
	if !d.HasSettled(now) {
		return Planned
	}
	return weighOnceSettled(d)
}

func weighOnceSettled(d drift.Difference) Urgency {
	if d.RisksData() {
		return Unsafe
	}
	return Degraded
}

// tellDifference begins with the value of the fewest members, which is the likeliest mistake.
func tellDifference(d drift.Difference) string {
	const most = 3
	var parts []string
	for _, v := range slices.Backward(d.Values[:min(len(d.Values), most)]) {
		text := cmp.Or(v.Text, "not set")
		if v.Text != "" && d.Setting() != "" {
			text = fmt.Sprintf("%.120q", v.Text)
		}
		where := listNames(v.Members)
		if v.Text == d.Values[0].Text && len(v.Members) > most { // Their names would bury those of the few that differ.
			where = prose.Count(len(v.Members), "other member")
		}
		parts = append(parts, text+" on "+where)
	}
	return boundedLine(strings.TrimPrefix(d.Key, "fencepost.") + " is " + strings.Join(parts, ", but "))
}

func findOtherKey(c *check) {
	at := peersWith(c.Fleet, cluster.OtherKey)
	if at == nil {
		return
	}
	f := c.add(Unsafe, AboutFleet, "", "The fleet's secret_key differs from that of "+listNames(at)+", so they cannot join")
	f.key = "secret_key"
	f.fact("The network works: messages with this fleet's name arrive, but they have another key, or only one side has a key.")
	f.step("Compare secret_key on both sides, for example by sha256sum of the key files. Copy the key that most members have to the others, " +
		"and run RELOAD there. They then join by themselves.")
	f.blameFewer(c.Fleet, at, "secret_key", "run RELOAD")
	c.tellOfSplit(f, cluster.OtherKey)
}

func findOtherName(c *check) {
	d := c.Fleet
	first := slices.IndexFunc(d.Obstacles, func(o cluster.Obstacle) bool { return o.Cause == cluster.OtherName })
	if first < 0 {
		return
	}
	at, otherName := peersWith(d, cluster.OtherName), d.Obstacles[first].Name
	f := c.add(Unsafe, AboutFleet, "", fmt.Sprintf("The fleet's name is %q, but %.63q at %s, so they cannot join", d.Name, otherName, listNames(at)))
	f.key = "fleet name"
	f.step("If both belong to one fleet, give them the same name in [fleet], and restart the one that you have changed. Otherwise correct its join.")
	if f.blameFewer(d, at, "fleet name", "restart Fencepost") {
		f.fact("The name in [fleet] is %q on %s, but %.63q at %s.", d.Name, ownName(d), otherName, listNames(at))
		f.step("If it belongs to another fleet, correct join instead.")
	}
	c.tellOfSplit(f, cluster.OtherName)
}

func findTwins(c *check) {
	for _, twins := range c.Fleet.Twins {
		f := c.add(Degraded, AboutFleet, "", "In this fleet, "+boundedLine(twins))
		f.isSeenByAll = true
		f.step("Give each process its own member and peer_id in [fleet], and restart those that you have changed.")
	}
}

const (
	outsiderKind      = "outsider with another "
	consoleOfOutsider = "To send a COMMAND to the admin console of a process that cannot join, run this on its own machine, with -c if its " +
		`settings file is not the default one: fencepost console "COMMAND"`
)

// blameFewer points the headline and the step at the smaller side, which is the one to repair. It reports whether it knows that side.
func (f *Finding) blameFewer(d *cluster.Description, peers []string, setting, apply string) bool {
	them := listNames(peers)
	switch {
	case d.Alive > max(len(peers), d.Size-d.Alive): // Several processes can be behind one IP address.
		f.key = outsiderKind + setting
		f.Headline = fmt.Sprintf("The %s is wrong on %s, which cannot join the fleet", setting, them)
		f.fact("Fencepost is running there and may be serving clients, so do not DISMISS it.")
		f.Steps = []string{fmt.Sprintf("On %s, set the %s that the other %d members have, and %s there. Change nothing on the others.", them, setting, d.Alive, apply)}
	case d.Alive < len(peers):
		f.Headline = fmt.Sprintf("The %s is wrong on this member, which cannot join the fleet", setting)
		f.Steps = []string{fmt.Sprintf("On this member, set the %s that %s have, and %s. Change nothing on those.", setting, them, apply)}
	default:
		return false
	}
	return true
}

// isAboutOutsider reports whether the members that have the finding only witness that another process cannot join.
func (f *Finding) isAboutOutsider() bool { return strings.HasPrefix(f.key, outsiderKind) }

// peersWith returns the addresses that have this obstacle, each with the name of a member that was there.
func peersWith(d *cluster.Description, cause cluster.ObstacleCause) (peers []string) {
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

// tellOfSplit names the members that an obstacle may keep out, and says what follows. A bare IP address does not identify a member,
// because another fleet can run on its machine. So something must also answer at the member's own port.
func (c *check) tellOfSplit(f *Finding, cause cluster.ObstacleCause) {
	f.names = membersWhere(c.Fleet, func(m *cluster.MemberRow) bool {
		isRunning := slices.ContainsFunc(c.Fleet.Obstacles, func(o cluster.Obstacle) bool { return o.Peer == m.Address })
		return isRunning && c.Fleet.KeptOutBy(m) == cause
	})
	if keepsOutUnknown(c.Fleet, cause) {
		f.names = append(f.names, unknownMember)
	}
	f.step("Until then, promote nothing and put off switchovers: neither side hears of the other's failovers.")
	if isCutOff(c.Fleet) {
		f.Facts = append(c.whereWritesGo(), f.Facts...)
	} else if len(missingMembers(c.Fleet)) > 0 {
		f.fact("%s.", countMembers(c.Fleet))
	}
}

// keepsOutUnknown reports whether an obstacle concerns an address in join at which no member is known. Only the addresses that this
// member has tried have a port.
func keepsOutUnknown(d *cluster.Description, cause cluster.ObstacleCause) bool {
	return slices.ContainsFunc(d.Obstacles, func(tried cluster.Obstacle) bool {
		_, err := netip.ParseAddrPort(tried.Peer)
		isKnown := slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.Address == tried.Peer })
		hasCause := slices.ContainsFunc(d.Obstacles, func(o cluster.Obstacle) bool { return o.Cause == cause && o.IsAt(tried.Peer) })
		return err == nil && !isKnown && hasCause
	})
}
