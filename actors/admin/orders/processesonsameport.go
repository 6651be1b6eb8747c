package orders

import (
	"fmt"
	"strings"

	"fencepost/internal/pgerr"
)

// PeerProcess is another Fencepost process on the same port: either a predecessor that still serves its clients after a restart, or a
// successor.
type PeerProcess struct {
	PID           int    // 0: not known
	Member        bool   // it is a member of a fleet
	RefusalReason string // why it did not accept the request; "" if it did
}

func (o PeerProcess) String() string {
	if o.PID == 0 {
		return "another process"
	}
	return fmt.Sprintf("process %d", o.PID)
}

// checkPauseReachesPeers returns an error that names the other processes on this port that a pause would not reach, or nil if there are
// none.
func (x *Command) checkPauseReachesPeers() *pgerr.Error {
	var names []string
	for _, o := range x.ops.ContactPeerProcesses(x.ctx, "", nil) {
		isReached := o.Member
		if x.ops.Fleet() == nil {
			isReached = !o.Member && o.RefusalReason == ""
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

// shareShardRecordsWithPeers passes the result of an ACCEPT or FORGET to the other processes on this port. It sends a notice for each process
// that may not have received the result.
func (x *Command) shareShardRecordsWithPeers() {
	for _, o := range x.ops.ExchangeShardRecords(x.ctx) {
		hearsFleet := o.Member && x.ops.Fleet() != nil
		if o.RefusalReason != "" && !hearsFleet {
			x.caller.Notice(fmt.Sprintf("%s on the same port may not have learnt of this command: %s", o, o.RefusalReason),
				"Its clients may write to the other server. End it now, with SIGQUIT.")
		}
	}
}

// appliesToPeerProcesses reports whether, without a fleet, an operation must also be sent to the other processes on the port. The end of a
// PAUSE is not sent, because those processes learn of it from the shared fleet orders.
func appliesToPeerProcesses(verb string, args []string) bool {
	isPauseOrReload := verb == statementVerb && (strings.HasPrefix(args[0], "PAUSE") || args[0] == "RELOAD")
	return isPauseOrReload || verb == pauseWritesVerb || verb == resumeWritesVerb
}
