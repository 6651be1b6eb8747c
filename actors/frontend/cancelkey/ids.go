package cancelkey

import (
	"sync/atomic"

	"fencepost/internal/wire"
)

// IDs counts the clients of a process by the 15 bits of their process IDs that are random with a peer_id. By chance alone, 30 of 1,000
// clients would share an ID. It is safe for any goroutine, and a nil IDs counts nothing.
type IDs [1 << 15]atomic.Int32

// maxTries bounds the search for an ID, because there may be more clients than IDs.
const maxTries = 16

// NewKey is New, but avoids the IDs that are in use. Two logins at the same moment can still get the same one.
func (ids *IDs) NewKey(peerID uint16, version uint32) wire.CancelKey {
	key := New(peerID, version)
	if ids == nil {
		return key
	}
	for try := 1; try < maxTries && ids.of(key.PID).Load() > 0; try++ {
		key = New(peerID, version)
	}
	return key
}

func (ids *IDs) of(id uint32) *atomic.Int32 { return &ids[id>>16&0x7f00|id&0xff] }

func (ids *IDs) add(id uint32, n int32) {
	if ids != nil {
		ids.of(id).Add(n)
	}
}
