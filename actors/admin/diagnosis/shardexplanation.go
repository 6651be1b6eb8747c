package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/role"
)

// explanationBuilder describes a shard's row in sentences. It only repeats the reasons that the election has recorded, and decides nothing
// itself.
type explanationBuilder struct {
	*shard.Row
	now    time.Time
	topics []humanize.ShardExplanationSection
	// withheldPrimary is the host that won the election, if the view hides it because of a switchover or the fleet. Otherwise it is "".
	withheldPrimary string
}

func (e *explanationBuilder) startTopic(name string) {
	e.topics = append(e.topics, humanize.ShardExplanationSection{Name: name})
}

func (e *explanationBuilder) addSentence(format string, args ...any) {
	t := &e.topics[len(e.topics)-1]
	t.Sentences = append(t.Sentences, withoutJargon(fmt.Sprintf(format, args...)))
}

// withoutJargon replaces the term "floor" in one of the election's reasons with plain words. The log and the other console tables keep the
// original wording, because scripts match it.
func withoutJargon(reason string) string {
	return strings.ReplaceAll(reason, "is below the shard's floor,", "is older than the newest known timeline,")
}

func explainShard(d *introspect.ShardStatus, s *introspect.Snapshot) []humanize.ShardExplanationSection {
	e := &explanationBuilder{Row: d.Row, now: s.At}
	e.startTopic("Primary")
	if d.Row == nil {
		e.addSentence("The part of Fencepost that tracks this shard did not answer in time. Read the log.")
		return e.topics
	}
	e.withheldPrimary = withheldPrimary(d.Row)
	e.describePrimary()
	e.describeHosts()
	e.describeWhenPrimaryChanges(d)
	for i := range e.Sources {
		if s := &e.Sources[i]; s.State == "followed" {
			e.addSentence("The shard also follows the source %s, which can block writes to a host. SHOW SOURCES has its last report.", s.Name)
		}
	}
	e.startTopic("Waiting")
	queues := "The queues"
	if s.Fleet != nil {
		queues += " of member " + ownMemberName(s.Fleet)
	}
	switch q := d.Queue; {
	case s.LoopsError != "":
		e.addSentence("The queues are unknown: an event loop did not answer in time.")
	case q.Waiting > 0:
		e.addSentence("%s hold %s; the first has waited %s.", queues, humanize.CountWithNoun(q.Waiting, "client"), humanize.Duration(q.Oldest))
	case e.View.Refuse && (e.View.Elected == "" || e.State == health.Failover):
		e.addSentence("Writes are refused at once (failover_policy).")
	default:
		e.addSentence("%s are empty.", queues)
	}
	e.describeLastFailover(d)
	return e.topics
}

// explainHealthyShard returns a brief explanation that names the primary and the standbys of a healthy shard. It returns nil if the shard
// cannot serve clients, if its queues are not known to be empty, or if a host is neither the primary nor a standby.
func explainHealthyShard(d *introspect.ShardStatus, s *introspect.Snapshot) []humanize.ShardExplanationSection {
	if d.Row == nil || !canServeClients(d.Row) || d.Queue.Waiting > 0 || s.LoopsError != "" {
		return nil
	}
	e := &explanationBuilder{Row: d.Row, now: s.At}
	e.startTopic("Primary")
	if e.Static || e.View.Static || AllHostsConfiguredAsReplicas(e.Row) {
		e.describePrimary()
	} else {
		e.addSentence("%s", e.primarySinceText())
	}
	var standbys []string
	for i := range e.Hosts {
		switch h := &e.Hosts[i]; {
		case HostRoleLabel(h) == roleStandby:
			standbys = append(standbys, string(h.Host)+" is a standby.")
		case !h.Elected:
			return nil
		}
	}
	if standbys != nil {
		e.topics = append(e.topics, humanize.ShardExplanationSection{Name: "Hosts", Sentences: standbys})
	}
	e.describeLastFailover(d)
	return e.topics
}

func (e *explanationBuilder) describeLastFailover(d *introspect.ShardStatus) {
	if all := d.Stories; len(all) > 0 && !all[len(all)-1].Elected.IsZero() {
		s := all[len(all)-1]
		e.startTopic("Last failover")
		e.addSentence("%s at %s. %s", humanize.FailoverTitle(s), humanize.TimeInUTC(s.Elected), humanize.FailoverClientImpact(s))
	}
}

// primarySinceText says since when the elected host is the primary.
func (e *explanationBuilder) primarySinceText() string {
	age := humanize.Duration(e.now.Sub(e.View.Since))
	if e.Counts.Elections == 1 {
		return fmt.Sprintf("%s is the primary. This process found it %s ago, and has used no other.", e.View.Elected, age)
	}
	return fmt.Sprintf("%s has been the primary for %s.", e.View.Elected, age)
}

func (e *explanationBuilder) describePrimary() {
	switch v := &e.View; {
	case e.Static || v.Static:
		e.addSentence("All requests go to %s. Its role is \"any\", so Fencepost does not check that it takes writes.", v.Elected)
	case AllHostsConfiguredAsReplicas(e.Row):
		e.addSentence("There is none: every host has the role \"replica\".")
	case e.withheldPrimary != "":
		e.addSentence("%s is elected but gets no writes: %s.", e.withheldPrimary, v.Explanation.Tell(e.now))
	case v.Elected == "":
		e.addSentence("There has been no primary for %s. Reason: %s.", humanize.Duration(e.now.Sub(v.Since)), whyNoPrimary(e.Row))
		for _, f := range v.Explanation {
			if !f.IsRestated {
				e.addSentence("Also: %s.", f.Why)
			}
		}
	default:
		e.addSentence("%s Reason: %s.", e.primarySinceText(), v.Why)
		if e.Doubt != "" {
			e.addSentence("Its role has been unconfirmed for %s: %s.", humanize.Duration(e.now.Sub(e.DoubtSince)), e.Doubt)
		}
		if e.State != health.Healthy {
			e.addSentence("The shard's state is %s: %s.", e.State, e.StateReason)
		}
	}
}

func (e *explanationBuilder) describeHosts() {
	if len(e.Hosts) > 0 {
		e.startTopic("Hosts")
	}
	for i := range e.Hosts {
		h, said := &e.Hosts[i], "has never answered"
		if !h.Last.Asked.IsZero() {
			said = fmt.Sprintf("reported %s ago that it is %s", humanize.Duration(max(h.Age, time.Microsecond)), h.Last.Verdict)
			if h.Last.Timeline != 0 {
				said += fmt.Sprintf(" on timeline %d", h.Last.Timeline)
			}
			// A standby may report its control file's timeline, which can be minutes old.
			if h.Last.Verdict == role.InRecovery && h.Last.Timeline != 0 {
				said += " or later"
			}
		}
		if h.Role != election.RoleAuto {
			said += fmt.Sprintf("; the settings give it the role %q", h.Role)
		}
		switch {
		case h.Failure.At.After(h.Last.Asked):
			said += "; then " + h.Failure.Why
		case h.Reads:
			said += "; it is available for reads"
		case h.Objection != "":
			said += "; " + h.Objection
		case h.Last.Verdict != role.InRecovery:
			said = strings.TrimSuffix(said+"; "+h.Why, "; ")
		default:
			said += "; it is not available for reads: " + h.ReadsWhy
		}
		e.addSentence("%s %s.", h.Host, said)
	}
}

func (e *explanationBuilder) describeWhenPrimaryChanges(settings *introspect.ShardStatus) {
	e.startTopic(humanize.PrimaryChangeTopic)
	switch v := &e.View; {
	case e.Static || v.Static || AllHostsConfiguredAsReplicas(e.Row):
		e.addSentence("The primary changes only if you edit the hosts or their roles in the settings and run RELOAD.")
	case e.withheldPrimary != "":
		e.addSentence("Writes resume when that reason no longer applies.")
	case e.Held.Objection == role.ContestedAndLacksCommits:
		e.addSentence("%s lacks commits, so it is elected only by ACCEPT, or if %s.",
			e.Held.Candidate, automaticElectionConditions(e.Row, "the old primary becomes its standby"))
	case e.Held.Objection == role.OldPrimaryStillWritable:
		givesWay := fmt.Sprintf("the old primary stops, turns read-only or is silent for %s (unhealthy_after)", humanize.Duration(settings.UnhealthyAfter))
		e.addSentence("%s is elected by ACCEPT, or if %s.", e.Held.Candidate, automaticElectionConditions(e.Row, givesWay))
	case e.Held.Candidate != "":
		e.addSentence("The old primary is elected when it answers again, and so is a standby that is promoted. %s is elected only by ACCEPT.", e.Held.Candidate)
	case v.Elected == "" && v.Floor == 0:
		e.addSentence("A host is elected when it answers as the only writable server of the cluster.")
	case v.Elected == "":
		e.addSentence("Fencepost will use a server of this cluster that is writable on timeline %d or later. If two share that timeline, it uses neither.", v.Floor)
	case v.ServesReadOnly:
		e.addSentence("%s is read-only, and takes writes again when that ends. A standby that is promoted takes over at once.", v.Elected)
	default:
		if !v.NoTimelines {
			e.addSentence("A promotion: a host of this cluster that is writable on a timeline above %d takes over.", v.Floor)
		}
		if !v.NoTimelines && settings.HoldsPromotions {
			e.addSentence(`If %s still accepts writes then, writes wait until one server is stopped or you choose one (on_promotion = "hold").`, v.Elected)
		}
		e.addSentence("Writes stop if %s answers as a standby or as read-only, or if a connection to it breaks and it refuses a new one. "+
			"If its last answer is older than %s (evidence_ttl), writes go on, but each first waits for a check that it is still the primary.",
			v.Elected, humanize.Duration(settings.EvidenceTTL))
	}
}
