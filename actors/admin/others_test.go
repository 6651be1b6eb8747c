package admin

import (
	"context"

	"fencepost/actors/shard"
)

func (*process) Others(context.Context, string, *shard.KeptNotice) []Other { return nil }
