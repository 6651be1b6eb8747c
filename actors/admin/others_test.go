package admin

import (
	"context"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard/known"
	"fencepost/cluster"
)

func (*process) Others(context.Context, string, *known.Notice) []orders.Other { return nil }

func (*process) ShareKnowledge(context.Context) []orders.Other { return nil }

func (*process) OperateOnPort(context.Context, time.Duration, string, []string) []cluster.Answer {
	return nil
}

func (*process) StandingOrders() *cluster.Orders { return &cluster.Orders{} }
