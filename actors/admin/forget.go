package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// forget is FORGET shard: the system identifier and the floor are cleared, and what the hosts say from then on counts
// anew. For a restored backup, an upgraded cluster, and a copy that was promoted and withdrawn.
func forget(x *execution, s statement) error {
	name, perr := s.argument()
	if perr != nil {
		return perr
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	return x.forget(ref)
}

// shard finds the shard that a command names.
func (x *execution) shard(s statement, name string) (ShardRef, error) {
	if ref, ok := x.c.shardRef(name); ok {
		return ref, nil
	}
	var names []string
	for _, r := range x.ops.Shards() {
		names = append(names, r.Name)
	}
	err := pgerr.ConsoleError("no such shard: " + name)
	if len(s.args()) == 0 {
		err = pgerr.ConsoleError(strings.ToUpper(s.verb()) + " needs the name of a shard")
	}
	return ShardRef{}, err.WithHint("The shards are: " + strings.Join(names, ", "))
}

func (x *execution) forget(ref ShardRef) error {
	ctx, cancel := x.limited()
	defer cancel()
	row, ok := Await(ctx, AskShards(x.ops, ref).replies[0])
	switch {
	case !ok:
		return x.silence(ref)
	case row.Static:
		return pgerr.ConsoleError("shard " + ref.Name + " does not track a primary").
			WithDetail("Its only host has the role any: Fencepost keeps no timeline or system identifier for it.")
	}
	reply := make(chan uint64, 1)
	x.ops.System().Root.Send(ref.PID, &shard.Forget{Reply: reply})
	generation, ok := Await(ctx, reply)
	if !ok {
		return x.silence(ref)
	}
	outcome := x.awaitForgetOutcome(ref, row)
	x.noticeWithDetail(fmt.Sprintf("shard %s forgot its system identifier and its highest timeline; its generation is %d", ref.Name, generation), outcome.text)
	if outcome.warning != "" {
		x.notice(outcome.warning)
	}
	x.tellOthers()
	return x.done("FORGET")
}

// forgetFleet is FORGET shard FLEET. The members' rows say only "ok", so this member adds what has come of it.
func (x *execution) forgetFleet(s statement) error {
	ref, isKnown := x.c.shardRef(s.args()[0].text)
	if !isKnown {
		return x.fleetWide(s)
	}
	ctx, cancel := x.limited()
	defer cancel()
	before, _ := Await(ctx, AskShards(x.ops, ref).replies[0]) // fleetWide reports a shard that is silent
	if err := x.fleetWide(s); err != nil {
		return err
	}
	outcome := x.awaitForgetOutcome(ref, before)
	x.noticeWithDetail(cmp.Or(outcome.warning, "shard "+ref.Name+" has obeyed FORGET at every member"), outcome.text)
	return nil
}

// silence is why a shard's answer is not there: its actor is silent, or the session that asked has ended.
func (x *execution) silence(ref ShardRef) error {
	if err := x.ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return context.Cause(x.ctx)
	}
	return &silentShard{ref.Name}
}
