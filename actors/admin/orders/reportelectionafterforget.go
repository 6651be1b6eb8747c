package orders

import (
	"context"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// FORGET can send the writes to a server that lacks commits, and after a restore it must. This file tells the operator whether that has
// happened.

const (
	// electionWaitTimeout is longer than the one second for which an election waits for a host that hangs.
	electionWaitTimeout  = 1500 * time.Millisecond
	electionPollInterval = 20 * time.Millisecond
)

// forgetOutcome describes the result of a FORGET for the operator.
type forgetOutcome struct {
	// text says which server gets the writes now, and what it lacks.
	text string
	// warning is set if the newly elected server was barred until the FORGET, although it belongs to the same cluster and was not below the
	// floor.
	warning string
}

// awaitForgetOutcome waits for the election that follows a FORGET. The parameter before is the shard's row as it was before the command.
func (x *Command) awaitForgetOutcome(ref ask.ShardRef, before shard.Row) forgetOutcome {
	ctx, cancel := context.WithTimeout(x.ctx, electionWaitTimeout)
	defer cancel()
	for {
		after, ok := ask.FetchShardRow(ctx, x.ops, ref)
		isPending := slices.ContainsFunc(after.Hosts, func(h shard.HostRow) bool { return h.Pending })
		switch {
		case !ok:
		case after.View.Elected != "":
			return describeElectionAfterForget(before, after)
		case after.Held.Candidate != "" && !isPending:
			return forgetOutcome{text: "No server gets the writes. " + after.View.Hint}
		}
		select {
		case <-ctx.Done():
			return forgetOutcome{text: "No server gets the writes yet. SHOW SHARDS says why."}
		case <-time.After(electionPollInterval):
		}
	}
}

func describeElectionAfterForget(before, after shard.Row) forgetOutcome {
	elected := role.Host(after.View.Elected)
	was, is := before.Host(elected), after.Host(elected).Last
	text := fmt.Sprintf("%s now gets the writes.", elected)
	switch {
	case before.Floor.SystemID != 0 && is.SystemID != before.Floor.SystemID:
		text += " It belongs to another cluster than the last primary, and lacks whatever was not copied there."
	case is.Timeline < before.Floor.Timeline:
		text += fmt.Sprintf(" It lacks whatever was written to %s on timeline %d.", primaryOfFloorTimeline(before), before.Floor.Timeline)
	case was.Withheld:
		old := "the last primary"
		if primary := before.Held.OldPrimary; primary != "" && primary != elected {
			old += " " + string(primary)
		}
		return forgetOutcome{
			text: fmt.Sprintf("%s It was barred, because %s.", text, was.Objection),
			warning: fmt.Sprintf("%s now gets the writes, and lacks what was written to %s since the two diverged. "+
				"If you did not want that, stop %[1]s at once.", elected, old),
		}
	}
	return forgetOutcome{text: text}
}

// primaryOfFloorTimeline names a server that was the primary of the shard's highest timeline.
func primaryOfFloorTimeline(r shard.Row) string {
	for _, h := range r.Hosts {
		if h.Evidence.SystemID == r.Floor.SystemID && h.Evidence.Timeline == r.Floor.Timeline {
			return string(h.Host)
		}
	}
	return "the primary"
}
