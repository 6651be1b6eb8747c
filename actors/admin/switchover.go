package admin

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/show"
	"fencepost/internal/pgerr"
)

const defaultSwitchoverTimeout = 30 * time.Second

// switchover runs SWITCHOVER shard [SECONDS] [WITHOUT member, …] [WITH FORCE].
func switchover(x *execution, s statement) error {
	s, without, syntax := s.cutWithoutClause()
	if syntax != nil {
		return syntax
	}
	args := s.args()
	limit := defaultSwitchoverTimeout
	if len(args) == 2 {
		n, err := strconv.ParseUint(args[1].text, 10, 32)
		if err != nil || args[1].kind != 'w' {
			return pgerr.ConsoleSyntax(s.text)
		}
		limit = time.Duration(n) * time.Second
		if limit <= 0 || limit > orders.MaxSwitchoverLimit {
			return pgerr.ConsoleError(fmt.Sprintf("SWITCHOVER waits from 1 to %d seconds", int(orders.MaxSwitchoverLimit/time.Second)))
		}
		args = args[:1]
	}
	if len(args) > 1 || len(args) == 1 && !args[0].isName() {
		return pgerr.ConsoleSyntax(s.text)
	}
	name := ""
	if len(args) == 1 {
		name = args[0].text
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	members, err := x.orderCommand().Switchover(orders.Switchover{Shard: ref.Name, Limit: limit, Without: without, IsForced: s.isForced})
	if err != nil {
		return err
	}
	x.out = show.SwitchoverTable(members).Encode(x.out, "SWITCHOVER")
	return nil
}
