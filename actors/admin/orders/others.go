package orders

import (
	"fmt"
	"strings"

	"fencepost/internal/pgerr"
)

// Other is another process on this one's port: a predecessor that lingers, or a successor.
type Other struct {
	PID     int    // 0: not known
	Member  bool   // of a fleet
	Obeys   bool   // it is in no fleet, and its version takes orders from the processes on its port
	Refusal string // why it does not take what it was told; "": it does
}

func (o Other) String() string {
	if o.PID == 0 {
		return "another process"
	}
	return fmt.Sprintf("process %d", o.PID)
}

// unbound is an error that names the other processes on this port that a pause does not reach; nil if there are none.
// isForAll is false for a plain PAUSE.
func (x *Command) unbound(isForAll bool) *pgerr.Error {
	var names []string
	for _, o := range x.ops.Others(x.ctx, "", nil) {
		isReached := o.Member
		if x.ops.Fleet() == nil {
			isReached = o.Obeys && isForAll
		}
		if !isReached {
			names = append(names, o.String())
		}
	}
	if names == nil {
		return nil
	}
	return pgerr.ConsoleError("the clients of " + strings.Join(names, " and ") + " on the same port would go on writing").
		WithHint("After a restart, the old process still serves its clients. Wait for it to exit, or send it SIGTERM. Then connect to the console again.")
}

// tellOthers passes the operator's choice of a server to the other processes on this port, and names those that do not learn of it.
func (x *Command) tellOthers() {
	for _, o := range x.ops.ShareKnowledge(x.ctx) {
		hearsFleet := o.Member && x.ops.Fleet() != nil
		if o.Refusal != "" && !hearsFleet {
			x.caller.Notice(fmt.Sprintf("%s on the same port may not have learnt of this command: %s", o, o.Refusal),
				"Its clients may write to the other server. End it now, with SIGQUIT.")
		}
	}
}

// reachesPort reports whether an operation is also for the other processes on the port, where there is no fleet. They learn of the end
// of a PAUSE from the standing orders.
func reachesPort(verb string, args []string) bool {
	isPause := verb == statementVerb && strings.HasPrefix(args[0], "PAUSE")
	return isPause || verb == holdVerb || verb == releaseVerb
}
