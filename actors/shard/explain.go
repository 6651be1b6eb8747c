package shard

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// explainer says in words why clients wait, and what an operator can do about it.
type explainer struct {
	shard    string
	election *election.Machine
	health   *health.Machine
	monitors *monitors
	conflict bool // several servers are writable on one timeline
	fixedID  bool // system_identifier is in the settings

	signOfLife func(now time.Time) string
}

// InCommand is a shard's name as the console takes it. The list of hosts that names a database's own shard needs quotes, and so
// does a name in which a comment would begin.
func InCommand(name string) string {
	needsQuotes := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_.-$", r)
	}
	if !strings.ContainsFunc(name, needsQuotes) && !strings.Contains(name, "--") && !strings.EqualFold(name, "fleet") {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func (a *decider) explainer() explainer {
	return explainer{InCommand(a.cfg.Shard.Name), a.election, a.health, &a.monitors, a.conflict, a.mem.settings.Election.SystemID != 0, a.signOfLife}
}

// needed reports whether the view says what each host last said.
func (e explainer) needed() bool {
	return e.election.View().Elected == "" || e.health.State() == health.Failover
}

// explain gives the reasons why there is no primary, or why it is not served; none while it is.
func (e explainer) explain(now time.Time) role.Facts {
	switch v := e.election.View(); {
	case !e.needed():
		return nil
	case v.Elected == "":
		reasons := role.Facts{{Why: "no primary has been known since " + clock(v.Since), IsRestated: true}}
		if v.Floor.Timeline > v.Own || missing(v, e.election.Hosts(now)) {
			reasons = append(reasons, role.Fact{Why: v.Claim.Why})
		}
		return append(append(reasons, e.election.Explain(now)...), role.Fact{Why: "the shard is " + e.health.State().String(), IsRestated: true})
	}
	return append(role.Facts{{Why: fmt.Sprintf("failover since %s (%s)", clock(e.health.Since()), e.health.Reason())}}, e.election.Explain(now)...)
}

// HintTopic says what View.Hint is about, so that nobody has to read its words. It is "" for the topics that nobody tells apart.
type HintTopic string

// The topics.
const (
	HintOfHold          HintTopic = "hold"              // It offers ACCEPT for a server that is kept from the writes.
	HintOfOthersPrimary HintTopic = "primary of others" // It offers FORGET for a later primary that another member has reported.
)

// hint is what an operator can do so that there is a primary again; "" if there is nothing but to wait.
func (e explainer) hint(rows []election.HostRow) (string, HintTopic) {
	switch v := e.election.View(); {
	case e.clusterHint() != "":
		return e.clusterHint(), ""
	case e.conflict && !e.election.WriteHoldStatus().OldPrimaryStillWrites():
		return twoWritersHint(rows), ""
	case e.election.WriteHoldStatus().Candidate != "":
		return e.holdHint(e.election.WriteHoldStatus()), HintOfHold
	case e.election.UnseenLeader() != "":
		return fmt.Sprintf("The cluster manager has made %s the primary, and Fencepost cannot use that server. Add it to hosts if it is missing there, "+
			`or check the network connection to it. If the manager is wrong, correct it, or set source_policy = "hint" and RELOAD.`, e.election.UnseenLeader()), ""
	case e.election.WhyFirstElectionWaits() != "":
		return e.election.WhyFirstElectionWaits() + ". Writes wait until it has, and for unhealthy_after at most.", ""
	case missing(v, rows):
		return fmt.Sprintf("Another member sees timeline %d at a host that this member does not list. Add %s to hosts and RELOAD. "+
			"If that server is gone for good, run FORGET %s on the admin console."+forgetWarning, v.Floor.Timeline, v.Claim.Host, e.shard), HintOfOthersPrimary
	case e.election.BehindFloor() && v.Floor.Timeline > v.Own:
		return fmt.Sprintf("Another member sees or saw a primary on a later timeline: check this member's network connection to %[1]s. %[3]s "+
			"If %[1]s is gone for good or was promoted by mistake, run FORGET %[2]s on the admin console."+forgetWarning,
			v.Claim.Host, e.shard, describeRefusedWriters(v, refusedWriters(rows))), HintOfOthersPrimary
	}
	return e.serverHint(rows), ""
}

// clusterHint is the hint for servers of different clusters.
func (e explainer) clusterHint() string {
	switch seat, otherCluster := e.election.FleetServesAnotherCluster(); {
	case otherCluster:
		return fmt.Sprintf("Member %s writes to %s, which belongs to another cluster than this member's servers. Give all members the same hosts "+
			"and system_identifier, and RELOAD. If writes still wait then, run FORGET %s on the admin console.", seat.Member, seat.Host, e.shard)
	case e.election.MissedClusterCutover():
		return fmt.Sprintf("This member was absent when its fleet moved to another cluster. Give it the hosts and system_identifier of the other "+
			"members, and RELOAD. If writes still wait then, run FORGET %s on the admin console.", e.shard)
	case e.election.HasYielded():
		return fmt.Sprintf("Another member was writing to another cluster when it was last heard. Give all members the same hosts and "+
			"system_identifier, and RELOAD. If that member is stopped and this member's cluster is the right one, run FORGET %s on the admin console.", e.shard)
	case e.election.FindsAnotherCluster():
		return "The servers belong to another cluster than before. If the database was made anew or upgraded on purpose, run FORGET " + e.shard +
			" on the admin console. Otherwise check that hosts leads to the right servers."
	case e.election.Outnumbered():
		return "Hosts of the shard belong to different clusters. Set system_identifier to that of the right cluster, and RELOAD. " +
			"Or take the wrong hosts out, RELOAD, and run FORGET " + e.shard + " on the admin console."
	case e.election.Disagreement() != "":
		return "Hosts of the shard belong to different clusters. Take the wrong ones out of hosts, or set system_identifier, and RELOAD."
	}
	return ""
}

// serverHint is the hint for a server that cannot be elected.
func (e explainer) serverHint(rows []election.HostRow) string {
	switch {
	case e.election.BehindFloor():
		return e.refusedWriterHint(rows)
	case servesReadOnly(rows):
		return "The primary is read-only by its own settings, and clients are still sent to it. Providers do that when the disk is nearly full."
	case slices.ContainsFunc(rows, func(r election.HostRow) bool { return r.Only && r.Last.Verdict == role.InRecovery }):
		return "The shard's only server is a standby. " + StandbyAdvice
	case e.monitors.unsupported() != "":
		host := e.monitors.unsupported()
		if w := e.monitors.hosts[host]; w.code == pgerr.InsufficientPrivilege { // The error names the GRANT.
			return fmt.Sprintf("%s cannot answer the monitor's query: %s %s", host, w.err, NoRoleAdvice)
		}
		return fmt.Sprintf("%s cannot answer the monitor's query. %s", host, NoRoleAdvice)
	case slices.ContainsFunc(rows, func(r election.HostRow) bool { return r.Last.Lacks() != "" }):
		return NoControlAdvice
	}
	return ""
}

// forgetWarning follows each hint whose FORGET sends the writes back to a server that has been replaced.
const forgetWarning = " That gives up whatever was written to the newer primary, so stop that server and save its data first."

// What to set for servers that are never elected, in hints and for check --connect.
const (
	StandbyAdvice   = `To read from it, give the host role = "replica" or the database target = "any". To write, add its primary to hosts.`
	NoRoleAdvice    = `For a server without PostgreSQL's WAL functions, give the host role = "any": it is then served without a check.`
	NoControlAdvice = `The server does not report its system identifier: GRANT EXECUTE ON FUNCTION pg_control_system() TO the monitor's user, or give the host role = "any".`
)

// missing reports whether the floor is that of a host which only other members list, and no listed host was writable on it.
func missing(v election.View, rows []election.HostRow) bool {
	return v.Claim.Host != "" && v.Claim.Floor.Timeline == v.Floor.Timeline &&
		!slices.ContainsFunc(rows, func(r election.HostRow) bool {
			return r.Host == v.Claim.Host || r.Evidence.Timeline == v.Floor.Timeline
		})
}

// clock is a time for people.
func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

func conflictText(c election.Conflict) string {
	text := fmt.Sprintf("%s are writable on timeline %d", join(c.Hosts), c.Timeline)
	if c.Timeline == 0 {
		text = join(c.Hosts) + " are writable"
	}
	if c.Elected == "" {
		return text + ": no server gets writes"
	}
	return fmt.Sprintf("%s: %s keeps getting the writes", text, c.Elected)
}

func foreignText(e election.Foreign) string {
	return fmt.Sprintf("its system identifier is %d, the shard's is %d: it is refused", e.SystemID, e.Want)
}

func join(hosts []role.Host) string {
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i] = string(h)
	}
	return strings.Join(names, " and ")
}
