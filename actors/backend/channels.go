package backend

import "fencepost/internal/wire"

// ChannelsSeen is what a chunk says about LISTEN: the last that it has, so that the holder learns of each in its order.
type ChannelsSeen uint8

// What it says; 0 is nothing.
const (
	Listened   ChannelsSeen = iota + 1 // by LISTEN, if its transaction commits
	Unlistened                         // by UNLISTEN, likewise
	Discarded                          // by DISCARD ALL
	Notified                           // the chunk is one NotificationResponse, kept apart because of Backend.Listens
)

// noteChannels notes a command tag.
func (s *Seen) noteChannels(tag []byte) {
	switch string(tag) {
	case "LISTEN":
		s.Channels = Listened
	case "UNLISTEN":
		s.Channels = Unlistened
	case "DISCARD ALL":
		s.Channels = Discarded
	case "ROLLBACK":
		s.Undone = true
	}
}

// readyInPieces reports whether the ReadyForQuery that p may begin with must wait for its end: a holder that listens may withhold it.
func readyInPieces(b *Backend, p []byte) bool {
	return b.Listens && b.phase == held && p[0] == wire.MsgReadyForQuery && len(p) <= wire.HeaderSize
}
