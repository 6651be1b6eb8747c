package diagnosis

import (
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/shard"
)

// This file reports a network path that loses packets of any size. A server that has died leaves the same signs, so each sign counts
// only if the server has answered somebody since.

const (
	// leastRetransmitting keeps one broken connection from standing for the whole path.
	leastRetransmitting = 2
	// leftOutAfter is how much newer another member's answer must be than this member's.
	leftOutAfter = 2 * time.Second
)

// checkPacketLoss yields to a known error or an outage. Probes are late on a busy machine too, so they only explain why clients wait.
func (all *findings) checkPacketLoss(shardName string, h *shard.HostRow, s *survey.Survey) {
	if trouble, _ := probeTrouble(h); trouble != "" || all.worstOf(shardName) < ClientsWait {
		return
	}
	witness, age := newestAnswer(shardName, h, s)
	retransmitting := 0
	for i := range s.Holders {
		holder := &s.Holders[i]
		hasAnsweredSince := holder.InState-age >= frontend.LongWait/2
		if holder.IsRetransmitting && holder.Host == string(h.Host) && hasAnsweredSince {
			retransmitting++
		}
	}
	failsProbes := h.Elected && (h.Late || h.Failure.At.After(h.Last.Asked))
	isLeftOut := failsProbes && h.Age-age >= leftOutAfter && all.worstOf(shardName) == ClientsWait
	if !isLeftOut && retransmitting < leastRetransmitting {
		return
	}
	f := all.add(ClientsWait, AboutHolders, shardName, "Clients wait because the network path to "+string(h.Host)+" seems to lose packets")
	if retransmitting > 0 {
		f.fact("The server is running, but TCP is retransmitting on %s to it.", prose.Count(retransmitting, "connection"))
	}
	if isLeftOut {
		f.fact("This member's probes or logins fail or are late. Its last answer is %s old, while the server goes on answering %s.",
			prose.Duration(h.Age), witness)
	}
	f.step("Check the network between this machine and %s for packet loss, for example with ping or mtr.", h.Host)
	f.adviseToMoveClients(s)
	f.step("Promote nothing. Transactions look long because of the network, so ending clients or a bigger pool does not help.")
	all.putBeforeSymptoms(f)
}

// worstOf is Planned for a shard without findings.
func (all *findings) worstOf(shardName string) Urgency {
	worst := Planned
	for _, f := range *all {
		if f.Shard == shardName {
			worst = min(worst, f.Urgency)
		}
	}
	return worst
}

// newestAnswer returns the age of a host's last answer to any member, and that member unless it is this one.
func newestAnswer(shardName string, h *shard.HostRow, s *survey.Survey) (witness string, age time.Duration) {
	age = h.Age
	if s.Fleet == nil {
		return "", age
	}
	for i := range s.Fleet.Evidence {
		r := &s.Fleet.Evidence[i]
		isOfHost := r.Shard == shardName && r.Host == h.Host && r.Observation.Verdict == h.Last.Verdict
		if isOfHost && r.Member != ownName(s.Fleet) && r.Age < age {
			witness, age = r.Member, r.Age
		}
	}
	return witness, age
}
