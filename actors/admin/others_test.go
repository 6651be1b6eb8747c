package admin

import (
	"context"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard/known"
)

func (*process) Others(context.Context, string, *known.Notice) []orders.Other { return nil }

func (*process) ShareKnowledge(context.Context) []orders.Other { return nil }
