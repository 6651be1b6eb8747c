package shard

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// This file has the hint for a shard that has no primary although a server is writable.

// refusedWriterHint returns the operator's hint for a shard that refuses its writable servers. The hint first says how to get the newest
// known primary back. The step that gives up that primary's commits comes last.
func (e explainer) refusedWriterHint(rows []election.HostRow) string {
	v := e.election.View()
	writers := refusedWriters(rows)
	refused := describeRefusedWriters(v, writers)
	lastResort := "run FORGET " + e.shard + " on the admin console."
	areAllForeign := !slices.ContainsFunc(writers, func(r election.HostRow) bool { return !r.Foreign })
	if e.fixedID && areAllForeign {
		lastResort = "change system_identifier in the settings and RELOAD."
	}
	giveUp := func(server string) string {
		return fmt.Sprintf(" %s Only if you have given up %s for good, %s%s", refused, server, lastResort, forgetWarning)
	}

	absent := e.absentPrimary(rows)
	floorHost := e.election.Record().Floor.Host
	isFloorListed := slices.ContainsFunc(rows, func(r election.HostRow) bool { return r.Host == floorHost })
	switch {
	case slices.ContainsFunc(writers, func(r election.HostRow) bool { return r.Last.NoTimelines && !r.Foreign }):
		return fmt.Sprintf("%s Find out which server is the cluster's writer. If it is the refused one, %s%s", refused, lastResort, forgetWarning)
	case absent != "":
		return fmt.Sprintf("The newer primary %s does not answer Fencepost. %s", absent, e.missingPrimaryAdvice()) + giveUp(string(absent))
	case v.Own == 0:
		return fmt.Sprintf("%s Check that hosts leads to the right servers. If it does, %s", refused, lastResort)
	case floorHost == "":
		return fmt.Sprintf("Timeline %d has been used. Find the primary of that timeline. %s", v.Own, e.missingPrimaryAdvice()) + giveUp("that primary")
	case !isFloorListed && !areAllForeign:
		return fmt.Sprintf("Timeline %d was seen at %s, which is not in hosts. Add it and RELOAD.", v.Own, floorHost) + giveUp(string(floorHost))
	}
	return fmt.Sprintf("Timeline %d was last seen at %s. Find the primary of that timeline. %s", v.Own, floorHost, e.missingPrimaryAdvice()) + giveUp("that primary")
}

// refusedWriters are the hosts that answer as writable, and that the election objects to.
func refusedWriters(rows []election.HostRow) []election.HostRow {
	return slices.DeleteFunc(slices.Clone(rows), func(r election.HostRow) bool {
		isWritable := r.Last.Verdict == role.Writable && r.Failure.At.Before(r.Last.Asked)
		isRefused := r.Foreign || r.Objection != ""
		return !isWritable || !isRefused || r.Role == election.RoleReplica
	})
}

// describeRefusedWriters returns one sentence for each of the writable hosts in writers, which says why the election refuses that host.
func describeRefusedWriters(v election.View, writers []election.HostRow) string {
	var sentences []string
	for _, r := range writers {
		why := r.Objection
		switch {
		case r.Foreign:
			why = "belongs to a different cluster"
		case r.Last.Timeline < v.Floor.Timeline:
			why = fmt.Sprintf("on the older timeline %d", r.Last.Timeline)
		}
		sentences = append(sentences, fmt.Sprintf("%s is writable, but %s.", r.Host, why))
	}
	return strings.Join(sentences, " ")
}

// absentPrimary returns a host that was writable on the floor's timeline and has not been seen as a standby since, or "". That host may
// only be restarting. If it has not answered since this process started, it is known only from the shard's stored shardstate.Record.
func (e explainer) absentPrimary(rows []election.HostRow) role.Host {
	floor := e.election.View().Floor
	recorded := e.election.Record().Primary.Value
	for _, r := range rows {
		wasOnFloor := r.Evidence.SystemID == floor.SystemID && r.Evidence.Timeline == floor.Timeline
		hasFallenSilent := wasOnFloor && r.Last.Verdict == role.Writable && !r.Foreign && r.Strength != role.Proven
		isRecordedOnFloor := r.Host == recorded.Host && recorded.Timeline == floor.Timeline
		if hasFallenSilent || isRecordedOnFloor && r.Last.Asked.IsZero() {
			return r.Host
		}
	}
	return ""
}
