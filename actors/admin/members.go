package admin

import (
	"context"
	"fmt"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend/console"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// This file is what this process does for a member that asks all of them.

// RenewVerb asks members to close the connections that a client's statement concerns. One that does not know it refuses.
const RenewVerb = "RENEW"

// DDLVerb tells members of DDL that another has relayed. One that does not know it refuses, which nobody logs.
const DDLVerb = "DDL"

// operation does what a member asks of all, and answers it.
func (c *Console) operation(ctx context.Context, op *cluster.Operation) {
	left := time.Until(op.Deadline)
	ctx, cancel := context.WithTimeout(ctx, left-min(ask.ReturnLimit, left/4))
	defer cancel()
	done := &cluster.OperationDone{ID: op.ID}
	rows, err := c.perform(ctx, op.From, op.Verb, op.Args)
	done.Rows = rows
	if err != nil {
		done.Err = ask.InOneLine(ask.AsError(err))
	}
	done.Paused = orders.HasPausedWrites(op.Verb, rows)
	c.ops.System().Root.Send(op.Reply, done)
}

// failOperation answers an operation that has panicked.
func (c *Console) failOperation(op *cluster.Operation, p *guard.Panic) {
	if count, due := c.failures.Due(time.Now()); due {
		c.log.Error().Interface("reason", p.Reason).Bytes("stack", p.Stack).Int("count", count).Msg("fleet operation failed")
	}
	refusal := ask.AsError(fmt.Errorf("console: %v", p.Reason))
	c.ops.System().Root.Send(op.Reply, &cluster.OperationDone{ID: op.ID, Err: ask.InOneLine(refusal)})
}

// perform does here what a member asks of all.
func (c *Console) perform(ctx context.Context, from, verb string, args []string) (rows [][]string, err error) {
	switch {
	case verb == RenewVerb && c.Renewed != nil:
		c.Renewed(args)
		return nil, nil
	case verb == DDLVerb && c.HeardOfDDL != nil:
		c.HeardOfDDL(args)
		return nil, nil
	case verb == survey.HoldersVerb && len(args) > 0:
		return survey.PackedHoldersOf(ctx, c.ops, args)
	case verb == shard.LostCommitsVerb && len(args) == 2:
		return nil, c.hearOfLostCommits(args[0], args[1])
	case verb == survey.HoldersVerb:
		return survey.PackedHolders(ctx, c.ops)
	case verb == survey.QueriesVerb && len(args) == 1:
		return survey.PackedQueries(ctx, c.ops, args[0] == prose.YesNo(true))
	case verb == survey.LoginVerb && len(args) == 4:
		login := survey.Login{Shard: args[0], Host: args[1], Database: args[2], User: args[3]}
		return [][]string{c.ops.LoginTrials().Try(ctx, login)}, nil
	case verb == offerVerb:
		return c.offer(args).Rows(), nil
	case verb == survey.ResetVerb:
		_, err := survey.ResetQueries(ctx, c.ops, survey.Scope{})
		return nil, err
	}
	return c.orders.Perform(ctx, from, verb, args)
}

// statement carries out one statement of those that may be given to the fleet, as for an admin's session.
func (c *Console) statement(ctx context.Context, from, text, order string) error {
	all, perr := parse(text)
	switch {
	case perr != nil:
		return perr
	case len(all) != 1 || !c.commands[all[0].verb()].fleet || all[0].cutForce().forFleet():
		return pgerr.ConsoleSyntax(text)
	}
	user := "member " + from
	if from == "" {
		user = "this process"
	}
	x := &execution{c: c, ops: c.ops, ctx: ctx, cmd: &console.Command{Text: text, User: user, Admin: true}, order: order}
	return x.statement(all[0])
}

// order is statement for a signal.
func (c *Console) order(ctx context.Context, text string) {
	if err := c.statement(ctx, "", text, ""); err != nil {
		c.log.Warn().Err(err).Str("command", text).Msg("order of a signal failed")
		return
	}
	c.log.Info().Str("command", text).Msg("order of a signal carried out")
}
