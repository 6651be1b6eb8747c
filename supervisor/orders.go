package supervisor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/cluster"
)

// Processes that serve one port without a fleet pause together, as members do. They exchange their standing orders, and pass each
// other the operations of SWITCHOVER and PAUSE FLEET.

// operation is a cluster.Operation for another process on the port.
type operation struct {
	Verb  string        `json:"verb"`
	Args  []string      `json:"args"`
	Limit time.Duration `json:"limit"`
}

// StandingOrders implements admin.Operations.
func (s *Fencepost) StandingOrders() *cluster.Orders { return &s.orders }

// ordersForPort is nil for a member, whose orders are those of its fleet.
func (s *Fencepost) ordersForPort() []byte {
	if s.Config().Fleet != nil {
		return nil
	}
	return s.orders.Encode()
}

func (s *Fencepost) learnOrders(encoded []byte) {
	if s.Config().Fleet == nil {
		_ = s.orders.Learn(encoded) // Later versions only add what this one passes over.
	}
}

// OperateOnPort implements admin.Operations.
func (s *Fencepost) OperateOnPort(ctx context.Context, limit time.Duration, verb string, args []string) (all []cluster.Answer) {
	q := &question{Orders: s.ordersForPort(), Operation: &operation{Verb: verb, Args: args, Limit: limit}}
	for _, a := range s.others.ask(ctx, q) {
		failure := a.Refusal
		if !a.obeys {
			failure = cmp.Or(failure, "it takes no orders from this process")
		}
		if failure == "" || s.others.isThere(ctx, a.pid) {
			all = append(all, cluster.Answer{Member: orders.Other{PID: a.pid}.String(), Rows: a.Rows, Err: failure})
		}
	}
	return all
}

// isThere is false for a process whose last client has gone.
func (o *others) isThere(ctx context.Context, pid int) bool {
	return slices.ContainsFunc(o.ask(ctx, nil), func(a *answer) bool { return a.pid == pid })
}

// perform blocks until the console has carried out another process's operation, or its time is over.
func (s *Fencepost) perform(op *operation) answer {
	if s.Fleet() != nil {
		return answer{Refusal: "it is a member of a fleet"}
	}
	ctx, cancel := context.WithTimeout(context.Background(), op.Limit-min(ask.ReturnLimit, op.Limit/4))
	defer cancel()
	rows, err := s.tree.orders.Perform(ctx, "on the same port", op.Verb, op.Args)
	if err != nil {
		return answer{Refusal: ask.InOneLine(ask.AsError(err))}
	}
	return answer{Rows: rows}
}
