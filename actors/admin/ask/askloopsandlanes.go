// Package ask sends requests to the actors of this process and to the members of its fleet, and waits for their answers.
package ask

import (
	"context"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
	"fencepost/internal/eventloop"
)

// ProcessActors gives access to the actors of this process that answer requests. It is safe for any goroutine.
type ProcessActors interface {
	// Loops returns the event loops. Lanes returns each loop's parent of all lanes, and Sessions each loop's parent of all frontends.
	Loops() []eventloop.Loop
	Lanes() []*actor.PID
	Sessions() []*actor.PID
	// Shards returns the shards with their actors, sorted by name.
	Shards() []ShardRef
	// Fleet is the fleet's actor, nil without a fleet.
	Fleet() *actor.PID
	// System is the actor system.
	System() *actor.ActorSystem
}

// LocalTimeout is how long a command waits for the actors of this process before it gives up.
const LocalTimeout = 5 * time.Second

// ActorOnEachLoop sends a message to each of the given actors, and waits for their answers until ctx ends. There must be one actor for each event
// loop, in the order of the loops. If some do not answer, it returns the answers of the others together with a *loopTimeoutError.
func ActorOnEachLoop[T any](ctx context.Context, system *actor.ActorSystem, of []*actor.PID, message func(chan<- T) any) ([]T, error) {
	return CollectReplies(ctx, SendToEach(system, of, message))
}

// SendToEach sends a message to each of the given actors, and does not block. It returns one reply channel for each actor, buffered for one
// answer.
func SendToEach[T any](system *actor.ActorSystem, to []*actor.PID, message func(chan<- T) any) []chan T {
	replies := make([]chan T, len(to))
	for i, pid := range to {
		replies[i] = make(chan T, 1)
		system.Root.Send(pid, message(replies[i]))
	}
	return replies
}

// CollectReplies waits until ctx ends for an answer on each of the channels that SendToEach has returned. If some answers are missing, it
// returns the others together with a *loopTimeoutError.
func CollectReplies[T any](ctx context.Context, replies []chan T) ([]T, error) {
	var answers []T
	var missing []int
	for i, reply := range replies {
		if a, ok := AwaitReply(ctx, reply); ok {
			answers = append(answers, a)
		} else {
			missing = append(missing, i)
		}
	}
	if missing != nil {
		return answers, &loopTimeoutError{missing}
	}
	return answers, nil
}

// AwaitReply waits for one answer until ctx ends.
func AwaitReply[T any](ctx context.Context, reply <-chan T) (answer T, ok bool) {
	select {
	case answer = <-reply:
		return answer, true
	default: // An answer that has already arrived counts, even if ctx has ended.
	}
	select {
	case answer = <-reply:
		return answer, true
	case <-ctx.Done():
		return answer, false
	}
}

// LaneRows asks for every lane's row.
func LaneRows(ctx context.Context, ops ProcessActors) ([]lane.Row, error) {
	answers, err := ActorOnEachLoop(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r} })
	return slices.Concat(answers...), err
}

// BriefLaneRows is like LaneRows, but the rows list only the backends that have a cancel in flight or a pinned client.
func BriefLaneRows(ctx context.Context, ops ProcessActors) ([]lane.Row, error) {
	answers, err := ActorOnEachLoop(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r, Brief: true} })
	if len(answers) == 1 {
		return answers[0], err
	}
	return slices.Concat(answers...), err
}
