package listen

import (
	"encoding/binary"

	"fencepost/internal/wire"
)

// hideAmbiguousSender sets the process ID in a notification to 0, if pg_backend_pid() has reported that ID to the client. The client would
// otherwise take the notification for its own, although the process also serves other clients. isHeldSinceBefore says that the client has
// held its present server connection since before the notification was sent, so that the ID of that connection is unambiguous.
func (l *Subscriptions) hideAmbiguousSender(notification []byte, isHeldSinceBefore bool) {
	field := notification[wire.HeaderSize:]
	sender := binary.BigEndian.Uint32(field)
	isOwn := isHeldSinceBefore && l.lease != nil && sender == l.lease.Backend.Login().PID
	if !isOwn && l.session.KnownProcesses.MayTakeForOwn(sender) {
		binary.BigEndian.PutUint32(field, 0)
	}
}
