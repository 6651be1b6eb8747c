package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/shard"
)

// This file reports a network path to a server that lets probes pass, but loses or delays the traffic of clients.

const (
	// lostAfter leaves TCP the time to repeat a lost packet three times.
	lostAfter = 2 * frontend.LongWait
	// A primary is lastingly slow after leastSlowProbes in a row that span lastingSlowness.
	leastSlowProbes = 4
	lastingSlowness = 10 * time.Second
)

// checkPaths runs after the checks of pools and errors.
func (all *findings) checkPaths(s *survey.Survey, others []member) {
	for _, sh := range s.Shards {
		if sh.Row == nil {
			continue
		}
		for i := range sh.Row.Hosts {
			h := &sh.Row.Hosts[i]
			before := len(*all)
			if serves(sh.Row) && !IsSilent(h) {
				all.checkSlowPath(sh.Name, h, s, others)
				all.checkLostAnswers(sh.Name, h, s)
			}
			if len(*all) == before {
				all.checkPacketLoss(sh.Name, h, s)
			}
		}
	}
}

func (all *findings) checkLostAnswers(shardName string, host *shard.HostRow, s *survey.Survey) {
	// On an overloaded server, a check that hangs says nothing about the network.
	isQuick := !host.Late && host.Last.Answered.Sub(host.Last.Asked) < slowProbe
	var stuck []*survey.Holder
	for i := range s.Holders {
		h := &s.Holders[i]
		isLost := h.ServerAwaitsUs || h.CheckHangs && isQuick
		if isLost && h.Host == string(host.Host) && h.Silence >= lostAfter {
			stuck = append(stuck, h)
		}
	}
	if stuck == nil {
		return
	}
	f := all.add(ClientsWait, AboutHolders, shardName, "Statements hang because the network path to "+string(host.Host)+" loses their data")
	f.clients = len(stuck)
	f.fact("%s for an answer; the first has received nothing for %s. The server answers this process's probes, which are small.",
		waiting(len(stuck), "statement"), prose.Duration(stuck[0].Silence))
	if stuck[0].ServerAwaitsUs {
		f.fact("The server is not working on it: pg_stat_activity shows that process %d is idle or waits to send.", stuck[0].ServerPID)
	} else {
		f.fact("A new connection could log in, but the larger answer to its query of pg_stat_activity did not arrive either.")
	}
	f.step("Check the network between this machine and %s for packet loss. If only large results or statements hang, look for an MTU mismatch. "+
		"If connections hang after being idle, look for a firewall or NAT that drops them silently.", host.Host)
	f.adviseToMoveClients(s)
	f.step("If a firewall drops idle connections, set tcp_keepidle below its timeout. A bigger pool or a failover does not help.")
	all.putBeforeSymptoms(f)
}

func (all *findings) checkSlowPath(shardName string, h *shard.HostRow, s *survey.Survey, others []member) {
	lasted := h.Last.Asked.Sub(h.Pace.SlowSince)
	if !h.Elected || h.Pace.SlowProbes < leastSlowProbes || lasted < lastingSlowness {
		return
	}
	f := all.add(Degraded, AboutShards, shardName, "Round trips to the primary "+string(h.Host)+" have become slow")
	f.fact("A trivial query takes %s, and used to take %s. Every probe of the last %s was slow.",
		prose.Duration(h.Last.Answered.Sub(h.Last.Asked)), prose.Duration(max(h.Pace.Usual, time.Millisecond)), prose.Duration(lasted))
	if !slices.ContainsFunc(others, func(m member) bool { return !m.has(f) }) {
		f.step("Check the load of %s, and the network to it.", h.Host)
		return
	}
	f.Headline += ", which other members do not report"
	f.step("Check the network between this machine and %s for delay and packet loss, and this machine's load. Leave the primary as it is.", h.Host)
	f.adviseToMoveClients(s)
	all.putBeforeSymptoms(f)
}
