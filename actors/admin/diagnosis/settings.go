package diagnosis

import (
	"cmp"
	"fmt"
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

// checkSettings adds one finding for all differences, since they usually have one cause. The most dangerous one has the headline.
func (all *findings) checkSettings(d *cluster.Description, now time.Time) {
	differences := slices.DeleteFunc(slices.Clone(d.Differences), func(d drift.Difference) bool { return drift.IsLocal(d.Key) })
	if len(differences) == 0 {
		return
	}
	slices.SortStableFunc(differences, func(a, b drift.Difference) int {
		return cmp.Or(cmp.Compare(weigh(a, now), weigh(b, now)), cmp.Compare(weighOnceSettled(a), weighOnceSettled(b)))
	})
	first := differences[0]
	f := all.add(weigh(first, now), AboutFleet, "", "The members' settings differ: "+tellDifference(first))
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

// checkJoining runs after checkFleet. It takes over the finding about missing members if it knows why they are missing.
func (all *findings) checkJoining(d *cluster.Description) {
	peers := map[cluster.ObstacleCause][]string{}
	var otherName string
	for _, o := range d.Obstacles {
		peers[o.Cause] = append(peers[o.Cause], namePeer(d, o))
		otherName = cmp.Or(otherName, o.Name)
	}
	if at := peers[cluster.OtherKey]; at != nil {
		f := all.addObstacle("secret_key", "The fleet's secret_key differs from that of "+listNames(at)+", so they cannot join")
		f.fact("The network works: messages with this fleet's name arrive, but they have another key, or only one side has a key.")
		f.step("Compare secret_key on both sides, for example by sha256sum of the key files. Copy the key that most members have to the others, " +
			"and run RELOAD there. They then join by themselves.")
		f.blameFewer(d, at, "secret_key", "run RELOAD")
		all.explainMissing(f)
	}
	if at := peers[cluster.OtherName]; at != nil {
		f := all.addObstacle("fleet name", fmt.Sprintf("The fleet's name is %q, but %.63q at %s, so they cannot join", d.Name, otherName, listNames(at)))
		f.step("If both belong to one fleet, give them the same name in [fleet], and restart the one that you have changed. Otherwise correct its join.")
		if f.blameFewer(d, at, "fleet name", "restart Fencepost") {
			f.fact("The name in [fleet] is %q on %s, but %.63q at %s.", d.Name, ownName(d), otherName, listNames(at))
			f.step("If it belongs to another fleet, correct join instead.")
		}
		all.explainMissing(f)
	}
	for _, twins := range d.Twins {
		f := all.add(Degraded, AboutFleet, "", "In this fleet, "+boundedLine(twins))
		f.isSeenByAll = true
		f.step("Give each process its own member and peer_id in [fleet], and restart those that you have changed.")
	}

	// The other obstacles are harmless while nobody is missing, since join may list addresses that are no longer in use.
	i := slices.IndexFunc(*all, isAboutMissing)
	if i < 0 {
		return
	}
	missing := (*all)[i]
	if at := peers[cluster.NotOurs]; at != nil {
		missing.fact("Connections to %s are accepted, but not answered as a member of the fleet %q would.", listNames(at), d.Name)
		missing.step("Compare name and secret_key in [fleet] on both sides, and check that join has the members' fleet ports.")
	}
	if names := peers[cluster.NoAddress]; names != nil {
		missing.fact("In join, %s cannot be resolved.", listNames(names))
		missing.Steps = slices.Insert(missing.Steps, 0, "Correct join in [fleet] and run RELOAD, or check DNS on this machine.")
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
		f.Kind = outsiderKind + setting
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
func (f *Finding) isAboutOutsider() bool { return strings.HasPrefix(f.Kind, outsiderKind) }

// namePeer adds the name of a member that was at that address.
func namePeer(d *cluster.Description, o cluster.Obstacle) string {
	for i := range d.Members {
		if m := &d.Members[i]; m.Address == o.Peer {
			return fmt.Sprintf("%s (%s)", m.Member, o.Peer)
		}
	}
	return o.Peer
}

func (all *findings) addObstacle(kind, headline string) *Finding {
	f := all.add(Unsafe, AboutFleet, "", headline)
	f.Kind = kind
	return f
}

const missingMembers = "missing members"

func isAboutMissing(f *Finding) bool { return f.Kind == missingMembers }

// explainMissing replaces the finding about missing members, whose steps blame the network.
func (all *findings) explainMissing(cause *Finding) {
	cause.step("Until then, promote nothing and put off switchovers: neither side hears of the other's failovers.")
	i := slices.IndexFunc(*all, isAboutMissing)
	if i < 0 {
		return
	}
	missing := (*all)[i]
	cause.Urgency = min(cause.Urgency, missing.Urgency)
	if missing.Urgency != CutOff {
		cause.fact("%s.", missing.Headline)
	}
	*all = slices.Delete(*all, i, i+1)
}
