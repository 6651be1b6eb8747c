package relay

import (
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A batch often runs one unnamed statement many times, each time with a new Parse. If the statement has no side effects, a repetition
// changes nothing that was recorded for the first run, so its messages are only counted. If a cancel hits such a repeated Parse, the server
// drops the statement, but the client may still bind the statement on its next connection.

// processRepeatedUnnamed reports whether the next messages parse, bind and execute the same unnamed statement as the messages before them.
// If they do, it counts them and advances past them.
func (r *ChunkForwarder) processRepeatedUnnamed() bool {
	followsItsRun := r.message.Type == wire.MsgExecute && r.lastUnnamedParse.batch == r.Server.BatchNumber()
	if !followsItsRun || r.mustCheckEveryMessage() || r.Backend.IsHostUnelected() {
		return false
	}
	length, isDescribed := request.MatchParseBindExecute(r.RestOfChunk(), r.lastUnnamedParse.body)
	if length == 0 {
		return false
	}
	r.ChunkOffset += length
	r.Stats.Parses++
	r.Stats.Binds++
	r.Server.NoteSent(wire.MsgParse)
	r.Server.NoteSent(wire.MsgBind)
	if isDescribed {
		r.Server.NoteSent(wire.MsgDescribe)
	}
	r.Server.NoteSent(wire.MsgExecute)
	if !r.Replay.IsRepeatingTransaction {
		r.StatsTracker.RecordUnnamedReexecution()
	}
	return true
}
