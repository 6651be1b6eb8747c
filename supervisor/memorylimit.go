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
	// cgroupLooks is the number of looks after which the cgroup is read again. A pod can be resized while it runs.
	cgroupLooks = 30
	// limitStep is the least room for garbage. A limit that follows the heap moves in such steps, since each change stops the world.
	limitStep = 4 << 20
)

// memoryLimit tells the garbage collector about the memory limit of the process's cgroup, unless GOMEMLIMIT is set.
type memoryLimit struct {
	// readCgroup returns the lowest limit of the cgroup and of those above it. It fails if there is none.
	readCgroup func() (uint64, error)

	looks       int
	cgroupBytes uint64 // 0: no limit
	toldBytes   int64
}

// look is called at the start, and then once a second.
func (m *memoryLimit) look() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if m.looks%cgroupLooks == 0 {
		// A known limit outlasts a failed read, because a storm of clients can use up the descriptors and the memory together.
		if bytes, err := m.readCgroup(); err == nil || errors.Is(err, memlimit.ErrNoLimit) {
			m.cgroupBytes = bytes
		}
	}
	m.looks++
	limit := int64(math.MaxInt64)
	if m.cgroupBytes > 0 {
		limit = softLimit(m.cgroupBytes, neededByRuntime())
	}
	if limit != m.toldBytes {
		m.toldBytes = limit
		debug.SetMemoryLimit(limit)
	}
}

// softLimit leaves a fifth of the cgroup to the program's code and the kernel's socket buffers. It gives way when the process needs more:
// a collector that cannot reach its limit runs without a pause, and would slow all clients down while it frees nothing.
func softLimit(cgroupBytes, neededBytes uint64) int64 {
	least := neededBytes + max(neededBytes/10, limitStep)
	least += limitStep - least%limitStep
	return int64(min(max(cgroupBytes/5*4, least), math.MaxInt64))
}

// neededByRuntime is the part of Go's memory that no collection would free, in bytes.
func neededByRuntime() uint64 {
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
