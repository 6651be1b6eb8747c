package admin

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/show"
	"fencepost/internal/pgerr"
)

const switchoverLimit = 30 * time.Second

// switchover is SWITCHOVER shard [SECONDS] [WITHOUT member, …] [WITH FORCE].
func switchover(x *execution, s statement) error {
	s, without, syntax := s.split()
	if syntax != nil {
		return syntax
	}
	args := s.args()
	limit := switchoverLimit
	if len(args) == 2 {
		n, err := strconv.ParseUint(args[1].text, 10, 32)
		if err != nil || args[1].kind != 'w' {
			return pgerr.ConsoleSyntax(s.text)
		}
		if limit = time.Duration(n) * time.Second; limit <= 0 || limit > orders.MaxSwitchoverLimit {
			return pgerr.ConsoleError(fmt.Sprintf("SWITCHOVER waits from 1 to %d seconds", int(orders.MaxSwitchoverLimit/time.Second)))
		}
		args = args[:1]
	}
	if len(args) > 1 || len(args) == 1 && !args[0].name() {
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
	if err := x.checkForce(s); err != nil {
		return err
	}
	members, err := x.command().Switchover(orders.Switchover{Shard: ref.Name, Limit: limit, Without: without, IsForced: s.isForced})
	if err != nil {
		return err
	}
	t := &show.Table{Columns: "sqss", Names: []string{"member", "paused_ms", "from", "to"}}
	for _, m := range members {
		t.Add(show.OrNull(m.Member), show.OrNone(uint64(m.Paused.Milliseconds())), m.From, m.To)
	}
	x.out = t.Encode(x.out, "SWITCHOVER")
	return nil
}
