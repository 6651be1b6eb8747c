package supervisor

import "runtime/metrics"

const (
	// quietLooks is how many looks must follow the last departure. By then the event loops have dropped what the clients have left.
	quietLooks = 3
	// minHeldBytes is the least size of the heap that is worth a collection.
	minHeldBytes = 16 << 20
)

// departures notices that a few clients have left much memory behind, which crowds would miss.
type departures struct {
	departed int64 // at the last look
	wait     int   // looks until the decision; 0: none is due
	// These are from just after memory was last returned.
	clients   int64
	heldBytes uint64
}

// settled takes the number of clients that have left so far, once a second. It reports whether the departures have just paused.
func (d *departures) settled(departed int64) bool {
	if departed != d.departed {
		d.departed = departed
		d.wait = quietLooks
		return false
	}
	if d.wait == 0 {
		return false
	}
	d.wait--
	return d.wait == 0
}

// mayFreeMuch reports whether the heap has doubled, or half of the clients have left, since memory was last returned.
func (d *departures) mayFreeMuch(clients int64, heldBytes uint64) bool {
	hasChanged := heldBytes >= 2*d.heldBytes || 2*clients < d.clients
	return hasChanged && heldBytes >= minHeldBytes
}

// returned notes the state after memory was returned.
func (d *departures) returned(clients int64, heldBytes uint64) {
	d.clients = clients
	d.heldBytes = heldBytes
}

// heldByHeap is the memory that the heap has from the system, in bytes.
func heldByHeap() (bytes uint64) {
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
