package orders

import (
	"context"
	"errors"
	"fmt"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// acceptVerb asks a member to accept a server. Its arguments are the shard and the server's address.
const acceptVerb = "ACCEPT"

// Accept is ACCEPT shard [host]: it ends a hold in favour of the server that is kept from the writes. It always applies to the
// whole fleet, since members must not write to different servers.
func (x *Command) Accept(ref ask.ShardRef, host string) error {
	ctx, cancel := x.limited()
	defer cancel()
	answer, err := x.o.acceptHere(ctx, ref, host)
	if err != nil {
		return err
	}
	if answer.Err != nil {
		return whyNotAccepted(ref.Name, host, answer)
	}
	if x.ops.Fleet() != nil {
		x.acceptElsewhere(ref.Name, answer.Host)
	}
	if answer.Elected == "" {
		x.notice(fmt.Sprintf("shard %s has accepted %s, but has no primary yet: SHOW SHARDS says why", ref.Name, answer.Host))
	} else {
		x.notice(fmt.Sprintf("%s is the primary of shard %s; stop the other server, and save its data before you rewind it", answer.Elected, ref.Name))
	}
	x.tellOthers()
	return nil
}

// acceptHere asks this process's shard. An error means that the shard could not be asked; its own refusal is in the answer.
func (o *Orders) acceptHere(ctx context.Context, ref ask.ShardRef, host string) (shard.Accepted, error) {
	row, ok := ask.Shard(ctx, o.ops, ref)
	if !ok {
		return shard.Accepted{}, &ask.SilentShard{Name: ref.Name}
	}
	if row.Static {
		return shard.Accepted{Err: shard.ErrNothingToAccept, Elected: row.View.Elected}, nil
	}
	reply := make(chan shard.Accepted, 1)
	o.ops.System().Root.Send(ref.PID, &shard.Accept{Host: host, Reply: reply})
	answer, ok := ask.Await(ctx, reply)
	if !ok {
		return shard.Accepted{}, &ask.SilentShard{Name: ref.Name}
	}
	return answer, nil
}

func whyNotAccepted(name, host string, answer shard.Accepted) error {
	err := pgerr.ConsoleError("shard " + name + " has nothing to accept")
	switch {
	case errors.Is(answer.Err, shard.ErrTwoWritersRefused):
		return pgerr.ConsoleError("ACCEPT cannot choose: " + answer.Err.Error()).WithHint("Stop the server that you do not want, keep its data, and run ACCEPT again if writes still wait.")
	case !errors.Is(answer.Err, shard.ErrNothingToAccept):
		return pgerr.ConsoleError("ACCEPT needs a host: " + answer.Err.Error()).
			WithHint(fmt.Sprintf("Write ACCEPT %s 'host:port'. SHOW REPLICATION shows how much WAL each server has.", shard.InCommand(name)))
	case answer.Elected != "":
		return err.WithDetail(answer.Elected + " is its primary.")
	case host != "":
		return err.WithDetail(host + " is not a writable server on the shard's latest timeline, as far as this member knows.").
			WithHint("SHOW REPLICATION shows each host's address and role, and SHOW SHARDS says what to do.")
	}
	return err.WithDetail("This member sees no writable server on the shard's latest timeline.").WithHint("SHOW SHARDS says what to do.")
}

// acceptElsewhere tells the other members. One that does not get the order still follows, because a hold also ends when another
// member has elected the server. So a failure is worth a notice and no error.
func (x *Command) acceptElsewhere(name, host string) {
	answers, err := x.everywhere(ask.MemberLimit, acceptVerb, name, host)
	if err != nil {
		x.notice("the other members were not notified, and will follow when they are in contact with this one: " + ask.InOneLine(ask.AsError(err)))
	}
	for _, a := range answers {
		if a.Err != "" {
			x.notice(fmt.Sprintf("member %s will follow when it is in contact with this one and reaches %s: %s", a.Member, host, a.Err))
		}
	}
}

// acceptForFleet is what each member does for acceptElsewhere.
func (o *Orders) acceptForFleet(ctx context.Context, name, host string) error {
	ref, ok := ask.FindShard(o.ops, name)
	if !ok {
		return pgerr.ConsoleError("no such shard: " + name)
	}
	answer, err := o.acceptHere(ctx, ref, host)
	if err != nil || answer.Err == nil || answer.Elected == host {
		return err
	}
	return whyNotAccepted(name, host, answer)
}
