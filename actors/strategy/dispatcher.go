package strategy

import "github.com/asynkron/protoactor-go/actor"

const (
	// throughput is protoactor's default for the messages that a mailbox handles before it yields.
	throughput = 300
	// stackRoom makes the runtime choose a stack of 32 KiB, which is enough for a step of an election.
	stackRoom = 16 << 10
)

// WithDeepStack is for an actor that wakes for one message at a time and makes deep calls. Each run of a mailbox has a new goroutine,
// whose small stack is otherwise copied several times on the way down.
func WithDeepStack() actor.PropsOption {
	return actor.WithDispatcher(deepDispatcher{actor.NewDefaultDispatcher(throughput)})
}

type deepDispatcher struct{ actor.Dispatcher }

func (d deepDispatcher) Schedule(run func()) {
	d.Dispatcher.Schedule(func() {
		growStack(0)
		run()
	})
}

// growStack is cheap while the stack has no frames to adjust. The index keeps the compiler from removing the array.
//
//go:noinline
func growStack(index int) byte {
	var room [stackRoom]byte
	return room[index]
}
