package admin

import (
	"context"
	"errors"
	"fmt"

	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// acceptVerb asks a member to accept a server. Its arguments are the shard and the server's address.
const acceptVerb = "ACCEPT"

// accept is ACCEPT shard [host]: it ends a hold in favour of the server that is kept from the writes. It always applies to the
// whole fleet, since members must not write to different servers.
func accept(x *execution, s statement) error {
	name, host, err := acceptArguments(s)
	if err != nil {
		return err
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	ctx, cancel := x.limited()
	defer cancel()
	answer, err := x.c.acceptHere(ctx, ref, host)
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
	return x.done("ACCEPT")
}

// acceptArguments reads the shard and the optional host. A last word FLEET is allowed, as with FORGET, and changes nothing.
func acceptArguments(s statement) (name, host string, err error) {
	args := s.args()
	if len(args) > 1 && args[len(args)-1].is("fleet") {
		args = args[:len(args)-1]
	}
	switch {
	case len(args) == 0:
		return "", "", nil
	case len(args) == 1 && args[0].name():
		return args[0].text, "", nil
	case len(args) == 2 && args[0].name() && args[1].name() && args[1].text != "":
		return args[0].text, args[1].text, nil
	}
	return "", "", pgerr.ConsoleSyntax(s.text).WithHint("Write ACCEPT shard, or ACCEPT shard 'host:port' with the quotes.")
}

// acceptHere asks this process's shard. An error means that the shard could not be asked; its own refusal is in the answer.
func (c *Console) acceptHere(ctx context.Context, ref ShardRef, host string) (shard.Accepted, error) {
	row, ok := Await(ctx, AskShards(c.ops, ref).replies[0])
	if !ok {
		return shard.Accepted{}, &silentShard{ref.Name}
	}
	if row.Static {
		return shard.Accepted{Err: shard.ErrNothingToAccept, Elected: row.View.Elected}, nil
	}
	reply := make(chan shard.Accepted, 1)
	c.ops.System().Root.Send(ref.PID, &shard.Accept{Host: host, Reply: reply})
	answer, ok := Await(ctx, reply)
	if !ok {
		return shard.Accepted{}, &silentShard{ref.Name}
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
func (x *execution) acceptElsewhere(name, host string) {
	answers, err := x.everywhere(memberLimit, acceptVerb, name, host)
	if err != nil {
		x.notice("the other members were not notified, and will follow when they are in contact with this one: " + inOneLine(asError(err)))
	}
	for _, a := range answers {
		if a.Err != "" {
			x.notice(fmt.Sprintf("member %s will follow when it is in contact with this one and reaches %s: %s", a.Member, host, a.Err))
		}
	}
}

// acceptForFleet is what each member does for acceptElsewhere.
func (c *Console) acceptForFleet(ctx context.Context, name, host string) error {
	ref, ok := c.shardRef(name)
	if !ok {
		return pgerr.ConsoleError("no such shard: " + name)
	}
	answer, err := c.acceptHere(ctx, ref, host)
	if err != nil || answer.Err == nil || answer.Elected == host {
		return err
	}
	return whyNotAccepted(name, host, answer)
}
