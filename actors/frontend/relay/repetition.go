package relay

import (
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A batch often runs one unnamed statement many times, each time with a Parse. If that statement is harmless, a repetition changes
// nothing that was noted for the first run, so its messages are only counted. If a cancel hits such a Parse, the server drops the
// statement, but the client may still bind it on its next connection.

// takeRepetition reports whether the next messages are such a repetition, and moves on to its end.
func (r *Pass) takeRepetition() bool {
	followsItsRun := r.message.Type == wire.MsgExecute && r.unnamed.batch == r.Server.Batch()
	if !followsItsRun || r.mustSeeEachMessage() || r.Backend.Unelected() {
		return false
	}
	length, isDescribed := request.RunsUnnamed(r.Rest(), r.unnamed.body)
	if length == 0 {
		return false
	}
	r.Position += length
	r.Stats.Parses++
	r.Stats.Binds++
	r.Server.Sent(wire.MsgParse)
	r.Server.Sent(wire.MsgBind)
	if isDescribed {
		r.Server.Sent(wire.MsgDescribe)
	}
	r.Server.Sent(wire.MsgExecute)
	if !r.Replay.IsRepeating {
		r.Usage.RepeatUnnamed()
	}
	return true
}
