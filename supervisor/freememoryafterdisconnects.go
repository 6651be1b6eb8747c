package supervisor

import "runtime/metrics"

const (
	// quietTicksBeforeRelease is how many ticks of one second must pass after the last disconnect before memory is released. By then the
	// event loops have dropped their references to the clients' memory.
	quietTicksBeforeRelease = 3
	// minHeapBytesToRelease is the smallest heap that is worth a forced garbage collection.
	minHeapBytesToRelease = 16 << 20
)

// memoryReleaseTrigger decides when to return memory to the operating system after a few clients that used much of it have disconnected.
// The type crowds (refresh.go) would miss this case, because it reacts only to many clients.
type memoryReleaseTrigger struct {
	lastDisconnectCount int64 // at the last tick
	ticksUntilDecision  int   // 0 if no decision is pending
	// These values were recorded just after memory was last returned to the operating system.
	clientsAtRelease   int64
	heapBytesAtRelease uint64
}

// disconnectsJustPaused must be called once a second, with the same number as adjustGCPercent: the clients that have disconnected so far,
// plus the server connections that were opened. It returns true once, quietTicksBeforeRelease ticks after that number last changed.
func (d *memoryReleaseTrigger) disconnectsJustPaused(departed int64) bool {
	if departed != d.lastDisconnectCount {
		d.lastDisconnectCount = departed
		d.ticksUntilDecision = quietTicksBeforeRelease
		return false
	}
	if d.ticksUntilDecision == 0 {
		return false
	}
	d.ticksUntilDecision--
	return d.ticksUntilDecision == 0
}

// isReleaseWorthwhile reports whether the heap has doubled, or more than half of the clients have left, since memory was last returned. It
// is always false for a heap below minHeapBytesToRelease.
func (d *memoryReleaseTrigger) isReleaseWorthwhile(clients int64, heldBytes uint64) bool {
	hasChanged := heldBytes >= 2*d.heapBytesAtRelease || 2*clients < d.clientsAtRelease
	return hasChanged && heldBytes >= minHeapBytesToRelease
}

// recordRelease records the number of clients and the size of the heap just after memory was returned to the operating system.
func (d *memoryReleaseTrigger) recordRelease(clients int64, heldBytes uint64) {
	d.clientsAtRelease = clients
	d.heapBytesAtRelease = heldBytes
}

// heapBytesFromOS returns how many bytes the heap currently holds from the operating system, whether they are in use or not.
func heapBytesFromOS() (bytes uint64) {
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	for _, s := range samples {
		bytes += s.Value.Uint64()
	}
	return bytes
}
