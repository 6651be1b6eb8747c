package eventloop

import (
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/try"
)

// The kernel stops at a call that it cannot take. That leaks no slot, also when the events have gone round their buffer several times.
func TestAIOTakesAPart(t *testing.T) {
	queue := try.Get(newSyscallQueue(AIO))
	defer queue.close()
	fds := try.Get(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0))
	defer unix.Close(fds[0])
	defer unix.Close(fds[1])
	write := socketCall{isWrite: true, fd: int32(fds[0]), buf: []byte("abc")}
	read := socketCall{fd: int32(fds[1]), buf: make([]byte, 8)}
	u := syscallBatcher{queue: queue, calls: []socketCall{write, read, {fd: -1}, write}}
	for round := range 3 * len(queue.(*aioQueue).events) {
		u.submitAndWait(new(loop))
		var got []int32
		for _, call := range u.calls {
			got = append(got, call.result)
		}
		if !slices.Equal(got, []int32{3, 3, resultRetry, resultRetry}) {
			t.Fatalf("round %d has the results %d", round, got)
		}
	}
}

func TestALateKernelFailsTheProof(t *testing.T) {
	queue := try.Get(newAIOQueue())
	defer queue.close()
	if selfTestQueue(&troubledQueue{syscallQueue: queue, takes: maxBatchedCalls, isLate: true}) == nil {
		t.Error("it has passed")
	}
}

func TestStopDestroysTheContexts(t *testing.T) {
	contexts := func() int { return strings.Count(string(try.Get(os.ReadFile("/proc/self/maps"))), "[aio]") }
	g := newGroup(t, Options{Kind: AIO, Loops: 2})
	running := contexts()
	g.Stop()
	if stopped := contexts(); stopped != running-2 {
		t.Errorf("%d contexts before the stop, and %d after it", running, stopped)
	}
}
