package eventloop

import (
	"fmt"
	"runtime"
	"testing"
)

// rally adopts both ends of a connection and returns a function for the loop that plays 500 rounds on it: half a request, which is stashed,
// a message, a timer that sends the other half, and the answer. over is told of the last answer.
//
// No other goroutine has a part in a round. One that waits on a channel allocates whenever it wakes on another processor, up to 128 times.
func rally(r *rig, over chan<- struct{}) (play func()) {
	half, left, messages := pattern(100), 0, 0
	box, msg := r.l.NewMailbox(), any(&ball{})
	box.RegisterHandlers(counter{&messages}, r.l)
	var client *Conn
	rest := Timer{Fire: func() { client.Write(half) }}
	_, far := r.connect(&hooks{data: func(c *Conn, b []byte) {
		if len(b) == 2*len(half) {
			c.Write(b)
			return
		}
		c.Stash(b)
		box.PostUserMessage(msg)
		r.l.SetTimer(&rest, 0)
	}}, nil)
	client = r.adopt(r.l, far, &hooks{data: func(c *Conn, _ []byte) {
		if left--; left > 0 {
			c.Write(half)
		} else {
			over <- struct{}{}
		}
	}}, nil)
	return func() { left = 500; client.Write(half) }
}

// Reading, holding, writing, timers and messages to an actor allocate nothing once everything has its size, alone and in batches.
func TestNoAllocationOnTheHotPath(t *testing.T) {
	for _, pairs := range []int{1, 3} {
		t.Run(fmt.Sprint(pairs), func(t *testing.T) {
			onDescriptors(t, func(t *testing.T, kind Kind) {
				r := newRig(t, Options{Kind: kind}, tcpConns)
				over := make(chan struct{}, pairs)
				var plays []func()
				for range pairs {
					plays = append(plays, rally(r, over))
				}
				wantNoAllocations(r, over, func() {
					for _, play := range plays {
						play()
					}
				})
			})
		})
	}
}

// wantNoAllocations posts series, which ends when it has filled over. The count is the process's, in which a new thread shows too:
// so one series among several has to be free of allocations.
func wantNoAllocations(r *rig, over chan struct{}, series func()) {
	var counts []uint64
	for range 20 {
		// Not testing.AllocsPerRun: it sets GOMAXPROCS to 1, and the loop would keep the only processor while it waits.
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.l.Post(series)
		for range cap(over) {
			<-over
		}
		runtime.ReadMemStats(&after)
		if after.Mallocs-before.Mallocs <= uint64(cap(over)) { // the waits above
			return
		}
		counts = append(counts, after.Mallocs-before.Mallocs)
	}
	r.t.Errorf("allocations in each series: %v", counts)
}
