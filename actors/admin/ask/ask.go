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

// Process has the actors that can be asked. It is safe for any goroutine.
type Process interface {
	// Loops, Lanes (the parents of all lanes, one a loop) and Sessions (the parents of all frontends, one a loop).
	Loops() []eventloop.Loop
	Lanes() []*actor.PID
	Sessions() []*actor.PID
	// Shards are the shards with their actors, by name.
	Shards() []ShardRef
	// Fleet is the fleet's actor, nil without a fleet.
	Fleet() *actor.PID
	// System is the actor system.
	System() *actor.ActorSystem
}

// Limit is how long the loops have to answer before a command gives up.
const Limit = 5 * time.Second

// Each sends a message to one actor on each loop and waits for their answers until ctx ends. With an error, a *silent,
// the answers of the others are there.
func Each[T any](ctx context.Context, system *actor.ActorSystem, of []*actor.PID, message func(chan<- T) any) ([]T, error) {
	return Collect(ctx, Send(system, of, message))
}

// Send sends a message to one actor on each loop; it does not block. Each has a channel of its own to answer to, with
// room for the answer.
func Send[T any](system *actor.ActorSystem, to []*actor.PID, message func(chan<- T) any) []chan T {
	replies := make([]chan T, len(to))
	for i, pid := range to {
		replies[i] = make(chan T, 1)
		system.Root.Send(pid, message(replies[i]))
	}
	return replies
}

// Collect waits for what Send asked for.
func Collect[T any](ctx context.Context, replies []chan T) ([]T, error) {
	var answers []T
	var missing []int
	for i, reply := range replies {
		if a, ok := Await(ctx, reply); ok {
			answers = append(answers, a)
		} else {
			missing = append(missing, i)
		}
	}
	if missing != nil {
		return answers, &silent{missing}
	}
	return answers, nil
}

// Await waits for one answer until ctx ends.
func Await[T any](ctx context.Context, reply <-chan T) (answer T, ok bool) {
	select {
	case answer = <-reply:
		return answer, true
	default: // what is there counts, also when ctx has ended
	}
	select {
	case answer = <-reply:
		return answer, true
	case <-ctx.Done():
		return answer, false
	}
}

// Lanes asks for every lane's row.
func Lanes(ctx context.Context, ops Process) ([]lane.Row, error) {
	answers, err := Each(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r} })
	return slices.Concat(answers...), err
}

// BriefLanes is Lanes for a caller that wants the counts and no row of each backend.
func BriefLanes(ctx context.Context, ops Process) ([]lane.Row, error) {
	answers, err := Each(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r, Brief: true} })
	if len(answers) == 1 {
		return answers[0], err
	}
	return slices.Concat(answers...), err
}
