package admin

import (
	"context"
	"fmt"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/orders"
	"fencepost/actors/frontend/console"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// This file serves the requests that a member sends to the whole fleet.

// RenewConnectionsVerb asks members to close the server connections that a client's DDL statement affects. A member that does not know the
// verb refuses the request.
const RenewConnectionsVerb = "RENEW"

// ReportDDLVerb notifies members of DDL that another member has relayed. A member that does not know the verb refuses the request, and the
// refusal is not logged.
const ReportDDLVerb = "DDL"

// serveMemberRequest carries out a member's request to the fleet, and sends the reply. It gives up shortly before the request's deadline,
// so that the reply can still arrive in time.
func (c *Console) serveMemberRequest(ctx context.Context, op *cluster.Operation) {
	left := time.Until(op.Deadline)
	ctx, cancel := context.WithTimeout(ctx, left-min(ask.ReplyTransitTime, left/4))
	defer cancel()
	done := &cluster.OperationDone{ID: op.ID}
	rows, err := c.runMemberRequest(ctx, op.From, op.Verb, op.Args)
	done.Rows = rows
	if err != nil {
		done.Err = ask.ErrorAsOneLine(ask.ToClientError(err))
	}
	done.Paused = orders.HasPausedWrites(op.Verb, rows)
	c.ops.System().Root.Send(op.Reply, done)
}

// answerPanickedRequest replies with an error to a member's request whose handler has panicked.
func (c *Console) answerPanickedRequest(op *cluster.Operation, p *guard.Panic) {
	if count, due := c.panicLogLimit.ShouldLog(time.Now()); due {
		c.log.Error().Interface("reason", p.Reason).Bytes("stack", p.Stack).Int("count", count).Msg("fleet operation failed")
	}
	refusal := ask.ToClientError(fmt.Errorf("console: %v", p.Reason))
	c.ops.System().Root.Send(op.Reply, &cluster.OperationDone{ID: op.ID, Err: ask.ErrorAsOneLine(refusal)})
}

// runMemberRequest carries out a member's request in this process, and returns the rows of the reply.
func (c *Console) runMemberRequest(ctx context.Context, from, verb string, args []string) (rows [][]string, err error) {
	switch {
	case verb == RenewConnectionsVerb && c.OnMemberRenewRequest != nil:
		c.OnMemberRenewRequest(args)
		return nil, nil
	case verb == ReportDDLVerb && c.OnMemberDDL != nil:
		c.OnMemberDDL(args)
		return nil, nil
	case verb == introspect.ShowHoldersVerb && len(args) > 0:
		return introspect.EncodeHoldersOfPIDs(ctx, c.ops, args)
	case verb == shard.LostCommitsVerb && len(args) == 2:
		return nil, c.mergeMemberLostCommits(args[0], args[1])
	case verb == introspect.ShowHoldersVerb:
		return introspect.EncodeHoldersForMember(ctx, c.ops)
	case verb == introspect.ShowQueriesVerb && len(args) == 1:
		return introspect.EncodeQueryStatsForMember(ctx, c.ops, args[0] == humanize.YesNo(true))
	case verb == introspect.TestLoginVerb && len(args) == 4:
		login := introspect.ServerLogin{Shard: args[0], Host: args[1], Database: args[2], User: args[3]}
		return [][]string{c.ops.FleetLoginTester().TryLogin(ctx, login)}, nil
	case verb == readinessOfferVerb:
		return c.readinessOffer(args).EncodeRows(), nil
	case verb == introspect.ResetQueriesVerb:
		_, err := introspect.ResetQueryStats(ctx, c.ops, introspect.ReportScope{})
		return nil, err
	}
	return c.orders.HandleMemberRequest(ctx, from, verb, args)
}

// runFleetStatement runs one console statement with an admin's rights. It accepts only the commands that can be given to a whole fleet, and
// only without the suffix FLEET. The parameter from names the requesting member, or is "" for this process. The parameter order is the ID
// of the fleet-wide command, if there is one.
func (c *Console) runFleetStatement(ctx context.Context, from, text, order string) (notices []string, err error) {
	all, perr := parse(text)
	switch {
	case perr != nil:
		return nil, perr
	case len(all) != 1 || !c.commands[all[0].verb()].fleet || all[0].cutForce().hasFleetSuffix():
		return nil, pgerr.ConsoleSyntax(text)
	}
	user := "member " + from
	if from == "" {
		user = "this process"
	}
	x := &execution{c: c, ops: c.ops, ctx: ctx, cmd: &console.Command{Text: text, User: user, IsAdmin: true}, fleetOrderID: order}
	err = x.runStatement(all[0])
	return x.notices, err
}

// runSignalCommand runs the statement of a RunStatementForSignal, and logs the result.
func (c *Console) runSignalCommand(ctx context.Context, text string) {
	if _, err := c.runFleetStatement(ctx, "", text, ""); err != nil {
		c.log.Warn().Err(err).Str("command", text).Msg("order of a signal failed")
		return
	}
	c.log.Info().Str("command", text).Msg("order of a signal carried out")
}
