package orders

import (
	"cmp"
	"fmt"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// Forget is FORGET shard: the system identifier and the floor are cleared, and what the hosts say from then on counts
// anew. For a restored backup, an upgraded cluster, and a copy that was promoted and withdrawn.
func (x *Command) Forget(ref ask.ShardRef) error {
	ctx, cancel := x.limited()
	defer cancel()
	row, ok := ask.Shard(ctx, x.ops, ref)
	switch {
	case !ok:
		return x.silence(ref)
	case row.Static:
		return pgerr.ConsoleError("shard " + ref.Name + " does not track a primary").
			WithDetail("Its only host has the role any: Fencepost keeps no timeline or system identifier for it.")
	}
	reply := make(chan uint64, 1)
	x.ops.System().Root.Send(ref.PID, &shard.Forget{Reply: reply})
	generation, ok := ask.Await(ctx, reply)
	if !ok {
		return x.silence(ref)
	}
	outcome := x.awaitForgetOutcome(ref, row)
	x.caller.Notice(fmt.Sprintf("shard %s forgot its system identifier and its highest timeline; its generation is %d", ref.Name, generation), outcome.text)
	if outcome.warning != "" {
		x.notice(outcome.warning)
	}
	x.tellOthers()
	return nil
}

// ForgetFleet is FORGET shard FLEET. atEveryMember runs the statement and writes the members' rows. They say only "ok", so this member
// then adds what has come of it.
func (x *Command) ForgetFleet(name string, atEveryMember func() error) error {
	ref, isKnown := ask.FindShard(x.ops, name)
	if !isKnown {
		return atEveryMember()
	}
	ctx, cancel := x.limited()
	defer cancel()
	before, _ := ask.Shard(ctx, x.ops, ref) // atEveryMember reports a shard that is silent
	if err := atEveryMember(); err != nil {
		return err
	}
	outcome := x.awaitForgetOutcome(ref, before)
	x.caller.Notice(cmp.Or(outcome.warning, "shard "+ref.Name+" has obeyed FORGET at every member"), outcome.text)
	return nil
}
