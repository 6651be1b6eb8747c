package admin

import (
	"context"

	"fencepost/actors/shard/known"
)

func (*process) Others(context.Context, string, *known.Notice) []Other { return nil }

func (*process) ShareKnowledge(context.Context) []Other { return nil }
