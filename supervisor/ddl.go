package supervisor

import (
	"time"

	"fencepost/actors/admin"
	"fencepost/cluster"
)

// announceDDL sends a message of package watch to all members. It does not block.
func (t *tree) announceDDL(message []string) {
	t.s.system.Root.Send(t.fleet, &cluster.Operate{Verb: admin.DDLVerb, Args: append([]string{t.s.boot}, message...)})
}

// heardOfDDL takes the arguments that announceDDL has sent, which come back to their sender too.
func (t *tree) heardOfDDL(args []string) {
	if len(args) > 0 && args[0] != t.s.boot {
		t.s.catalogs.Hear(time.Now(), args[1:])
	}
}
