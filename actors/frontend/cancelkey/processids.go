package cancelkey

import (
	"sync/atomic"

	"fencepost/internal/wire"
)

// ProcessIDSet records which process IDs are in the cancel keys of this process's clients, so that new keys can avoid them. It has a
// counter for each value of the 15 bits of an ID that stay random when peer_id is set. Without it, 30 of 1,000 clients would share an ID by
// chance. It is safe for concurrent use, and a nil *ProcessIDSet counts nothing.
type ProcessIDSet [1 << 15]atomic.Int32

// maxUniqueIDTries bounds the search for an unused process ID, because there may be more clients than IDs.
const maxUniqueIDTries = 16

// NewKey is like New, but avoids the process IDs that are in use. Two logins at the same moment can still get the same ID.
func (ids *ProcessIDSet) NewKey(peerID uint16, version uint32) wire.CancelKey {
	key := New(peerID, version)
	if ids == nil {
		return key
	}
	for try := 1; try < maxUniqueIDTries && ids.counterFor(key.PID).Load() > 0; try++ {
		key = New(peerID, version)
	}
	return key
}

func (ids *ProcessIDSet) counterFor(id uint32) *atomic.Int32 { return &ids[id>>16&0x7f00|id&0xff] }

func (ids *ProcessIDSet) add(id uint32, n int32) {
	if ids != nil {
		ids.counterFor(id).Add(n)
	}
}
