package admin

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/show"
	"fencepost/actors/shard"
	"fencepost/actors/shard/lostcommits"
	"fencepost/internal/pgerr"
)

// acknowledge runs ACKNOWLEDGE shard 'position', which ends the warning about one failover that lost commits. The WAL position is required,
// so that the command cannot hide a later failover that the operator has not seen. The shard passes the acknowledgement on to the other
// members.
func acknowledge(x *execution, s statement) error {
	args := s.args()
	if len(args) != 2 || !args[0].isName() || !args[1].isName() {
		return pgerr.ConsoleSyntax(s.text).WithHint("Write ACKNOWLEDGE shard 'WAL position', with the quotes. SHOW EXPLANATIONS has the whole command.")
	}
	ref, err := x.shard(s, args[0].text)
	if err != nil {
		return err
	}
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	row, ok := ask.FetchShardRow(ctx, x.ops, ref)
	if !ok {
		return pgerr.ConsoleError(show.ShardTimeoutMessage).WithHint("Nothing was acknowledged. See the log.")
	}
	position := args[1].text
	named := slices.DeleteFunc(slices.Clone(row.LostCommits), func(f lostcommits.Failover) bool { return !strings.EqualFold(f.ForkLSNText(), position) })
	if len(named) == 0 {
		return pgerr.ConsoleError(fmt.Sprintf("shard %s has no warning about lost commits at %s", ref.Name, position)).
			WithHint("SHOW EXPLANATIONS has the command for each warning that is left.")
	}
	for i := range named {
		named[i].Acknowledged = true
	}
	x.ops.System().Root.Send(ref.PID, &shard.MergeLostCommits{Failovers: named})
	return x.sendCommandComplete("ACKNOWLEDGE")
}

// mergeMemberLostCommits handles a shard.LostCommitsVerb request. The parameter text is the member's list of failovers as JSON. The
// function decodes the list and sends it to the named shard.
func (c *Console) mergeMemberLostCommits(name, text string) error {
	ref, ok := ask.FindShard(c.ops, name)
	if !ok {
		return pgerr.ConsoleError("no such shard: " + name)
	}
	var list lostcommits.List
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return fmt.Errorf("read the lost commits of shard %s: %w", name, err)
	}
	c.ops.System().Root.Send(ref.PID, &shard.MergeLostCommits{Failovers: list})
	return nil
}
