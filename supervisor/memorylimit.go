package supervisor

import (
	"errors"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// cgroupRereadTicks is the number of one-second ticks after which the cgroup's limit is read again. A pod can be resized while it runs.
	cgroupRereadTicks = 30
	// memoryLimitStepBytes is the least headroom for garbage under the soft limit. A limit that follows the heap moves in steps of this
	// size, since each change stops the world.
	memoryLimitStepBytes = 4 << 20
)

// memoryLimitTuner derives the Go runtime's soft memory limit from the limit of the process's cgroup, unless GOMEMLIMIT is set.
type memoryLimitTuner struct {
	// readCgroupLimit returns the lowest memory limit of the cgroup and its ancestors. It fails with memlimit.ErrNoLimit if there is no
	// limit.
	readCgroupLimit func() (uint64, error)

	ticks             int
	cgroupBytes       uint64 // 0: no limit
	appliedLimitBytes int64
}

// updateSoftLimit is called at the start, and then once a second.
func (m *memoryLimitTuner) updateSoftLimit() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if m.ticks%cgroupRereadTicks == 0 {
		// A failed read keeps the last known limit, because a storm of clients can use up the file descriptors and the memory together.
		if bytes, err := m.readCgroupLimit(); err == nil || errors.Is(err, memlimit.ErrNoLimit) {
			m.cgroupBytes = bytes
		}
	}
	m.ticks++
	limit := int64(math.MaxInt64)
	if m.cgroupBytes > 0 {
		limit = softMemoryLimit(m.cgroupBytes, uncollectableBytes())
	}
	if limit != m.appliedLimitBytes {
		m.appliedLimitBytes = limit
		debug.SetMemoryLimit(limit)
	}
}

// softMemoryLimit returns four fifths of the cgroup's limit, which leaves the rest to the program's code and the kernel's socket buffers.
// It returns more if neededBytes and some headroom do not fit. A garbage collector that cannot get below its limit runs continuously, and
// would slow all clients down while it frees nothing.
func softMemoryLimit(cgroupBytes, neededBytes uint64) int64 {
	least := neededBytes + max(neededBytes/10, memoryLimitStepBytes)
	least += memoryLimitStepBytes - least%memoryLimitStepBytes
	return int64(min(max(cgroupBytes/5*4, least), math.MaxInt64))
}

// uncollectableBytes is the part of Go's memory that no collection would free, in bytes.
func uncollectableBytes() uint64 {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) uint64 { return samples[i].Value.Uint64() }
	total, released, free, objects, live := value(0), value(1), value(2), value(3), value(4)
	return total - released - free - objects + live
}
