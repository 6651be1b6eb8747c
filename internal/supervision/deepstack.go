package supervision

import "github.com/asynkron/protoactor-go/actor"

const (
	// throughput is protoactor's default for the messages that a mailbox handles before it yields.
	throughput = 300
	// stackGrowthBytes makes the runtime choose a stack of 32 KiB, which is enough for a step of an election.
	stackGrowthBytes = 16 << 10
)

// WithDeepStack returns an option that grows the goroutine's stack before the actor handles messages. It is for an actor that wakes for one
// message at a time and makes deep calls. Each run of a mailbox has a new goroutine, whose small stack would otherwise be copied several
// times as the calls get deeper.
func WithDeepStack() actor.PropsOption {
	return actor.WithDispatcher(deepStackDispatcher{actor.NewDefaultDispatcher(throughput)})
}

type deepStackDispatcher struct{ actor.Dispatcher }

func (d deepStackDispatcher) Schedule(run func()) {
	d.Dispatcher.Schedule(func() {
		growStack(0)
		run()
	})
}

// growStack makes the runtime enlarge the goroutine's stack, which is cheap while the stack has no frames to adjust. Reading the array at a
// variable index keeps the compiler from removing it.
//
//go:noinline
func growStack(index int) byte {
	var room [stackGrowthBytes]byte
	return room[index]
}
