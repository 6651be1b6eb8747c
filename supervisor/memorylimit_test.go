package supervisor

import (
	"math"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestMemoryLimitFollowsTheCgroup(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(7 << 30))
	var limit memoryLimitTuner
	var readError error
	under := func(cgroupBytes uint64) int64 {
		limit.readCgroupLimit = func() (uint64, error) { return cgroupBytes, readError }
		for range cgroupRereadTicks {
			limit.updateSoftLimit()
		}
		return debug.SetMemoryLimit(-1)
	}
	t.Setenv("GOMEMLIMIT", "7GiB")
	if got := under(5 << 30); got != 7<<30 {
		t.Errorf("with GOMEMLIMIT, the limit is %d", got)
	}
	t.Setenv("GOMEMLIMIT", "")
	if got := under(5 << 30); got != 4<<30 {
		t.Errorf("under 5 GiB, the limit is %d", got)
	}

	readError = syscall.EMFILE
	if got := under(0); got != 4<<30 {
		t.Errorf("after a failed read, the limit is %d", got)
	}
	readError = nil

	const liveBytes = 64 << 20
	live := make([]byte, liveBytes)
	runtime.GC()
	if got := under(liveBytes); got < liveBytes+liveBytes/10 {
		t.Errorf("in a full cgroup, the limit of %d leaves no room for garbage", got)
	}
	runtime.KeepAlive(live)

	readError = memlimit.ErrNoLimit
	if got := under(0); got != math.MaxInt64 {
		t.Errorf("without a cgroup's limit, the limit is %d", got)
	}
}
