package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/role"
)

// explanation puts a shard's row into words. The reasons are the election's own; it decides nothing anew.
type explanation struct {
	*shard.Row
	now    time.Time
	topics []prose.Topic
	// withheld is the host that won the election while the view hides it, for a switchover or for the fleet.
	withheld string
}

func (e *explanation) topic(name string) { e.topics = append(e.topics, prose.Topic{Name: name}) }

func (e *explanation) say(format string, args ...any) {
	t := &e.topics[len(e.topics)-1]
	t.Sentences = append(t.Sentences, withoutJargon(fmt.Sprintf(format, args...)))
}

// withoutJargon rewords a reason of the election. The log and the other views keep its words, because scripts match them.
func withoutJargon(reason string) string {
	return strings.ReplaceAll(reason, "is below the shard's floor,", "is older than the newest known timeline,")
}

func explain(d *survey.Shard, s *survey.Survey) []prose.Topic {
	e := &explanation{Row: d.Row, now: s.At}
	if e.topic("Primary"); d.Row == nil {
		e.say("The part of Fencepost that tracks this shard did not answer in time. Read the log.")
		return e.topics
	}
	e.withheld = withheldPrimary(d.Row)
	e.primary()
	e.hosts()
	e.change(d)
	for i := range e.Sources {
		if s := &e.Sources[i]; s.State == "followed" {
			e.say("The shard also follows the source %s, which can block writes to a host. SHOW SOURCES has its last report.", s.Name)
		}
	}
	e.topic("Waiting")
	queues := "The queues"
	if s.Fleet != nil {
		queues += " of member " + ownName(s.Fleet)
	}
	switch q := d.Queue; {
	case s.LoopsError != "":
		e.say("The queues are unknown: an event loop did not answer in time.")
	case q.Waiting > 0:
		e.say("%s hold %s; the first has waited %s.", queues, prose.Count(q.Waiting, "client"), prose.Duration(q.Oldest))
	case e.View.Refuse && (e.View.Elected == "" || e.State == health.Failover):
		e.say("Writes are refused at once (failover_policy).")
	default:
		e.say("%s are empty.", queues)
	}
	e.lastFailover(d)
	return e.topics
}

// explainBriefly names the primary and the standbys of a shard that has nothing else to tell. It returns nil for any other shard.
func explainBriefly(d *survey.Shard, s *survey.Survey) []prose.Topic {
	if d.Row == nil || !serves(d.Row) || d.Queue.Waiting > 0 || s.LoopsError != "" {
		return nil
	}
	e := &explanation{Row: d.Row, now: s.At}
	e.topic("Primary")
	if e.Static || e.View.Static || ReplicasOnly(e.Row) {
		e.primary()
	} else {
		e.say("%s", e.tenure())
	}
	var standbys []string
	for i := range e.Hosts {
		switch h := &e.Hosts[i]; {
		case HostRole(h) == roleStandby:
			standbys = append(standbys, string(h.Host)+" is a standby.")
		case !h.Elected:
			return nil
		}
	}
	if standbys != nil {
		e.topics = append(e.topics, prose.Topic{Name: "Hosts", Sentences: standbys})
	}
	e.lastFailover(d)
	return e.topics
}

func (e *explanation) lastFailover(d *survey.Shard) {
	if all := d.Stories; len(all) > 0 && !all[len(all)-1].Elected.IsZero() {
		s := all[len(all)-1]
		e.topic("Last failover")
		e.say("%s at %s. %s", prose.Title(s), prose.UTC(s.Elected), prose.Summary(s))
	}
}

// tenure says since when the elected host is the primary.
func (e *explanation) tenure() string {
	age := prose.Duration(e.now.Sub(e.View.Since))
	if e.Counts.Elections == 1 {
		return fmt.Sprintf("%s is the primary. This process found it %s ago, and has used no other.", e.View.Elected, age)
	}
	return fmt.Sprintf("%s has been the primary for %s.", e.View.Elected, age)
}

func (e *explanation) primary() {
	switch v := &e.View; {
	case e.Static || v.Static:
		e.say("All requests go to %s. Its role is \"any\", so Fencepost does not check that it takes writes.", v.Elected)
	case ReplicasOnly(e.Row):
		e.say("There is none: every host has the role \"replica\".")
	case e.withheld != "":
		e.say("%s is elected but gets no writes: %s.", e.withheld, v.Explanation.Tell(e.now))
	case v.Elected == "":
		e.say("There has been no primary for %s. Reason: %s.", prose.Duration(e.now.Sub(v.Since)), whyNoPrimary(e.Row))
		for _, f := range v.Explanation {
			if !f.IsRestated {
				e.say("Also: %s.", f.Why)
			}
		}
	default:
		e.say("%s Reason: %s.", e.tenure(), v.Why)
		if e.Doubt != "" {
			e.say("Its role has been unconfirmed for %s: %s.", prose.Duration(e.now.Sub(e.DoubtSince)), e.Doubt)
		}
		if e.State != health.Healthy {
			e.say("The shard's state is %s: %s.", e.State, e.StateReason)
		}
	}
}

func (e *explanation) hosts() {
	if len(e.Hosts) > 0 {
		e.topic("Hosts")
	}
	for i := range e.Hosts {
		h, said := &e.Hosts[i], "has never answered"
		if !h.Last.Asked.IsZero() {
			if said = fmt.Sprintf("reported %s ago that it is %s", prose.Duration(max(h.Age, time.Microsecond)), h.Last.Verdict); h.Last.Timeline != 0 {
				said += fmt.Sprintf(" on timeline %d", h.Last.Timeline)
			}
			// A standby may report its control file's timeline, which can be minutes old.
			if h.Last.Verdict == role.InRecovery && h.Last.Timeline != 0 {
				said += " or later"
			}
		}
		if h.Role != election.Auto {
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
		e.say("%s %s.", h.Host, said)
	}
}

func (e *explanation) change(settings *survey.Shard) {
	e.topic(prose.TopicOfChange)
	switch v := &e.View; {
	case e.Static || v.Static || ReplicasOnly(e.Row):
		e.say("The primary changes only if you edit the hosts or their roles in the settings and run RELOAD.")
	case e.withheld != "":
		e.say("Writes resume when that reason no longer applies.")
	case e.Held.Objection == role.ContestedAndStale:
		e.say("%s lacks commits, so it is elected only by ACCEPT, or if %s.",
			e.Held.Candidate, endorsements(e.Row, "the old primary becomes its standby"))
	case e.Held.Objection == role.Contested:
		givesWay := fmt.Sprintf("the old primary stops, turns read-only or is silent for %s (unhealthy_after)", prose.Duration(settings.UnhealthyAfter))
		e.say("%s is elected by ACCEPT, or if %s.", e.Held.Candidate, endorsements(e.Row, givesWay))
	case e.Held.Candidate != "":
		e.say("The old primary is elected when it answers again, and so is a standby that is promoted. %s is elected only by ACCEPT.", e.Held.Candidate)
	case v.Elected == "" && v.Floor == 0:
		e.say("A host is elected when it answers as the only writable server of the cluster.")
	case v.Elected == "":
		e.say("Fencepost will use a server of this cluster that is writable on timeline %d or later. If two share that timeline, it uses neither.", v.Floor)
	case v.ServesReadOnly:
		e.say("%s is read-only, and takes writes again when that ends. A standby that is promoted takes over at once.", v.Elected)
	default:
		if !v.NoTimelines {
			e.say("A promotion: a host of this cluster that is writable on a timeline above %d takes over.", v.Floor)
		}
		if !v.NoTimelines && settings.HoldsPromotions {
			e.say(`If %s still accepts writes then, writes wait until one server is stopped or you choose one (on_promotion = "hold").`, v.Elected)
		}
		e.say("Writes stop if %s answers as a standby or as read-only, or if a connection to it breaks and it refuses a new one. "+
			"If its last answer is older than %s (evidence_ttl), writes go on, but each first waits for a check that it is still the primary.",
			v.Elected, prose.Duration(settings.EvidenceTTL))
	}
}
