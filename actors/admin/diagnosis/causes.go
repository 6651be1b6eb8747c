package diagnosis

import (
	"slices"
	"strings"

	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
)

// This file ranks causes before their symptoms.

// outrank counts the symptom's clients as those of its cause.
func (f *Finding) outrank(symptom *Finding) {
	f.Urgency = min(f.Urgency, ClientsWait)
	f.clients += symptom.clients + 1
}

const causeComesFirst = "This may only follow from the trouble with this member's network or machine. Take the next steps only if it outlasts that."

// putBeforeSymptoms ranks a cause before the queues and errors of its shard, or of the whole process.
func (all *findings) putBeforeSymptoms(cause *Finding) {
	cause.Urgency = ClientsWait
	for _, f := range *all {
		isInScope := cause.Shard == "" || cause.Shard == f.Shard
		if f == cause || !isInScope {
			continue
		}
		cause.outrank(f)
		if f.queue != (lane.PoolKey{}) && !slices.Contains(f.Steps, causeComesFirst) {
			f.Steps = slices.Insert(f.Steps, 0, causeComesFirst)
		}
	}
}

// putBeforeOwnOutages also ranks a stall before the loss of a primary that works for the others, or that is only being checked again.
func (all *findings) putBeforeOwnOutages(cause *Finding, s *survey.Survey) {
	for i := range s.Shards {
		sh := &s.Shards[i]
		if sh.Row == nil || needsDecision(sh.Row) {
			continue
		}
		witnesses, _ := primaryOfOthers(s, sh)
		if witnesses == nil && !strings.Contains(sh.Row.View.Why, "was stalled") {
			continue
		}
		for _, f := range *all {
			if f.Shard == sh.Name && f.stopsShard {
				cause.Urgency = min(cause.Urgency, f.Urgency)
			}
		}
	}
}

// blameStandbys relates what keeps a standby from serving reads to the troubles of its shard's clients.
func (all *findings) blameStandbys() {
	for _, cause := range *all {
		if !cause.stopsReads {
			continue
		}
		noStandby := pgerr.NoStandby(cause.Shard, "").Message
		for _, f := range *all {
			switch {
			case f.Shard != cause.Shard || f.Urgency != ClientsWait:
			case strings.Contains(f.Headline, noStandby):
				cause.outrank(f)
				cause.fact("%s.", f.Headline)
			case f.isOrdinaryLoad:
				f.Headline += ", while a standby gets no reads"
				f.Steps = slices.Insert(f.Steps, 0, cause.Headline+". If these clients normally read from it, repair that first.")
				f.isOrdinaryLoad = false
			}
		}
	}
}
