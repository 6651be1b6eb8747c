package supervisor

import (
	"time"

	"fencepost/actors/admin"
	"fencepost/cluster"
)

// broadcastDDL sends a message of package catalogcache to all members. It does not block.
func (t *tree) broadcastDDL(message []string) {
	t.s.system.Root.Send(t.fleet, &cluster.Operate{Verb: admin.ReportDDLVerb, Args: append([]string{t.s.boot}, message...)})
}

// handleDDLBroadcast applies a message that a member has sent with broadcastDDL. A broadcast also reaches its sender, which ignores it.
func (t *tree) handleDDLBroadcast(args []string) {
	if len(args) > 0 && args[0] != t.s.boot {
		t.s.catalogs.ApplyPeerDDL(time.Now(), args[1:])
	}
}
