package orders

import (
	"cmp"
	"fmt"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// ForgetShardHistory runs FORGET shard. It clears the shard's system identifier and timeline floor, which are then learnt anew from the
// hosts' answers. It is meant for a restored backup, an upgraded cluster, or a copy that was promoted and then taken out of service.
func (x *Command) ForgetShardHistory(ref ask.ShardRef) error {
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	row, ok := ask.FetchShardRow(ctx, x.ops, ref)
	switch {
	case !ok:
		return x.shardNoReplyError(ref)
	case row.Static:
		return pgerr.ConsoleError("shard " + ref.Name + " does not track a primary").
			WithDetail("Its only host has the role any: Fencepost keeps no timeline or system identifier for it.")
	}
	reply := make(chan uint64, 1)
	x.ops.System().Root.Send(ref.PID, &shard.Forget{Reply: reply})
	generation, ok := ask.AwaitReply(ctx, reply)
	if !ok {
		return x.shardNoReplyError(ref)
	}
	outcome := x.awaitForgetOutcome(ref, row)
	x.caller.Notice(fmt.Sprintf("shard %s forgot its system identifier and its highest timeline; its generation is %d", ref.Name, generation), outcome.text)
	if outcome.warning != "" {
		x.notice(outcome.warning)
	}
	x.shareShardRecordsWithPeers()
	return nil
}

// ForgetShardHistoryOnAllMembers runs FORGET shard FLEET. atEveryMember runs the statement on all members and writes their result rows.
// Those rows say only "ok", so this member then adds a notice about the outcome.
func (x *Command) ForgetShardHistoryOnAllMembers(name string, atEveryMember func() error) error {
	ref, isKnown := ask.FindShard(x.ops, name)
	if !isKnown {
		return atEveryMember()
	}
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	before, _ := ask.FetchShardRow(ctx, x.ops, ref) // atEveryMember reports a shard that does not answer
	if err := atEveryMember(); err != nil {
		return err
	}
	outcome := x.awaitForgetOutcome(ref, before)
	x.caller.Notice(cmp.Or(outcome.warning, "shard "+ref.Name+" has obeyed FORGET at every member"), outcome.text)
	return nil
}
