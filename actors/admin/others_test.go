package admin

import (
	"context"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
)

func (*process) ContactPeerProcesses(context.Context, string, *shardstate.WebhookNotice) []orders.PeerProcess {
	return nil
}

func (*process) ExchangeShardRecords(context.Context) []orders.PeerProcess { return nil }

func (*process) RunOnPeerProcesses(context.Context, time.Duration, string, []string) []cluster.Answer {
	return nil
}

func (*process) FleetOrders() *cluster.SharedOrders { return &cluster.SharedOrders{} }
