package supervisor

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/cluster"
)

// Processes that serve one port without a fleet pause together, as the members of a fleet do. They exchange their orders
// (cluster.SharedOrders), and send each other the operations of SWITCHOVER, PAUSE, RESUME and RELOAD.

// peerOperation is a cluster.Operation for another process on the port.
type peerOperation struct {
	Verb    string        `json:"verb"`
	Args    []string      `json:"args"`
	Timeout time.Duration `json:"limit"`
}

// FleetOrders implements orders.Process.
func (s *Fencepost) FleetOrders() *cluster.SharedOrders { return &s.orders }

// encodeOrdersForPeers encodes this process's orders for the other processes on its port. It returns nil for a member of a fleet, whose
// orders are shared through the fleet.
func (s *Fencepost) encodeOrdersForPeers() []byte {
	if s.Config().Fleet != nil {
		return nil
	}
	return s.orders.Encode()
}

func (s *Fencepost) mergePeerOrders(encoded []byte) {
	if s.Config().Fleet == nil {
		_ = s.orders.MergeEncoded(encoded) // Later versions only add data that this version can ignore.
	}
}

// RunOnPeerProcesses implements orders.Process.
func (s *Fencepost) RunOnPeerProcesses(ctx context.Context, limit time.Duration, verb string, args []string) (all []cluster.Answer) {
	q := &peerRequest{Orders: s.encodeOrdersForPeers(), Operation: &peerOperation{Verb: verb, Args: args, Timeout: limit}}
	for _, a := range s.peerProcesses.askAll(ctx, q) {
		if a.Refusal == "" || s.peerProcesses.isRunning(ctx, a.pid) {
			all = append(all, cluster.Answer{Member: orders.PeerProcess{PID: a.pid}.String(), Rows: a.Rows, Err: a.Refusal})
		}
	}
	return all
}

// ReloadPeerProcesses has the other processes on the port read their settings again, as RELOAD does. It blocks for a few seconds at most,
// and logs a failure.
func (s *Fencepost) ReloadPeerProcesses() {
	if err := s.tree.orders.NewCommand(context.Background(), nil, "").ReloadPeers(); err != nil {
		s.log.Warn().Str("error", ask.ErrorAsOneLine(ask.ToClientError(err))).Str("command", "RELOAD").Msg("order of a signal failed")
	}
}

// isRunning reports whether the process pid may still be running on this port. It is false for a process that has ended because its last
// client has left.
func (o *peerProcesses) isRunning(ctx context.Context, pid int) bool {
	return slices.ContainsFunc(o.askAll(ctx, nil), func(a *peerResponse) bool { return a.pid == pid })
}

// performPeerOperation runs an operation that another process on the port has sent. It blocks until the console has carried it out, or the
// operation's timeout is over.
func (s *Fencepost) performPeerOperation(op *peerOperation) peerResponse {
	if s.Fleet() != nil {
		return peerResponse{Refusal: "it is a member of a fleet"}
	}
	ctx, cancel := context.WithTimeout(context.Background(), op.Timeout-min(ask.ReplyTransitTime, op.Timeout/4))
	defer cancel()
	rows, err := s.tree.orders.HandleMemberRequest(ctx, "on the same port", op.Verb, op.Args)
	if err != nil {
		return peerResponse{Refusal: ask.ErrorAsOneLine(ask.ToClientError(err))}
	}
	return peerResponse{Rows: rows}
}
