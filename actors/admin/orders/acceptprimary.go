package orders

import (
	"context"
	"errors"
	"fmt"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// acceptVerb asks a member to accept a server as the primary. Its arguments are the shard and the server's address.
const acceptVerb = "ACCEPT"

// AcceptPrimary runs ACCEPT shard [host], which sends writes to a writable server that Fencepost has refused to use. That ends a hold, in
// which all writes wait because a standby was promoted while the primary still ran. It always applies to the whole fleet, because members
// must not write to different servers.
func (x *Command) AcceptPrimary(ref ask.ShardRef, host string) error {
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	answer, err := x.orders.acceptLocally(ctx, ref, host)
	if err != nil {
		return err
	}
	if answer.Err != nil {
		return acceptRefusalError(ref.Name, host, answer)
	}
	if x.ops.Fleet() != nil {
		x.acceptOnOtherMembers(ref.Name, answer.Host)
	}
	if answer.Elected == "" {
		x.notice(fmt.Sprintf("shard %s has accepted %s, but has no primary yet: SHOW SHARDS says why", ref.Name, answer.Host))
	} else {
		x.notice(fmt.Sprintf("%s is the primary of shard %s; stop the other server, and save its data before you rewind it", answer.Elected, ref.Name))
	}
	x.shareShardRecordsWithPeers()
	return nil
}

// acceptLocally sends the ACCEPT to this process's shard actor. An error means that the shard did not answer. If the shard refuses, the
// refusal is in the answer's Err.
func (o *Orders) acceptLocally(ctx context.Context, ref ask.ShardRef, host string) (shard.Accepted, error) {
	row, ok := ask.FetchShardRow(ctx, o.ops, ref)
	if !ok {
		return shard.Accepted{}, &ask.ShardTimeoutError{Name: ref.Name}
	}
	if row.Static {
		return shard.Accepted{Err: shard.ErrNothingToAccept, Elected: row.View.Elected}, nil
	}
	reply := make(chan shard.Accepted, 1)
	o.ops.System().Root.Send(ref.PID, &shard.Accept{Host: host, Reply: reply})
	answer, ok := ask.AwaitReply(ctx, reply)
	if !ok {
		return shard.Accepted{}, &ask.ShardTimeoutError{Name: ref.Name}
	}
	return answer, nil
}

func acceptRefusalError(name, host string, answer shard.Accepted) error {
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

// acceptOnOtherMembers passes an ACCEPT on to the other members. A member that misses it still follows, because it also stops holding back
// writes when another member has elected the server. A failure therefore gives a notice and not an error.
func (x *Command) acceptOnOtherMembers(name, host string) {
	answers, err := x.runOnAllMembers(ask.MemberTimeout, acceptVerb, name, host)
	if err != nil {
		x.notice("the other members were not notified, and will follow when they are in contact with this one: " + ask.ErrorAsOneLine(ask.ToClientError(err)))
	}
	for _, a := range answers {
		if a.Err != "" {
			x.notice(fmt.Sprintf("member %s will follow when it is in contact with this one and reaches %s: %s", a.Member, host, a.Err))
		}
	}
}

// handleAcceptRequest handles the acceptVerb request that acceptOnOtherMembers sends to each member.
func (o *Orders) handleAcceptRequest(ctx context.Context, name, host string) error {
	ref, ok := ask.FindShard(o.ops, name)
	if !ok {
		return pgerr.ConsoleError("no such shard: " + name)
	}
	answer, err := o.acceptLocally(ctx, ref, host)
	if err != nil || answer.Err == nil || answer.Elected == host {
		return err
	}
	return acceptRefusalError(name, host, answer)
}
