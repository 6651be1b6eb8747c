package supervision

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/guard"
	"fencepost/test/kit/actortest"
)

// fragile panics in its first starts, and whenever it ends.
type fragile struct {
	failures int
	starts   []time.Time
	got      []int
}

func (f *fragile) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case int:
		f.got = append(f.got, m)
	case *actor.Started:
		f.starts = append(f.starts, time.Now())
		if len(f.starts) <= f.failures {
			panic(actortest.ErrInjected)
		}
	default:
		panic(actortest.ErrInjected)
	}
}

func supervise(t *testing.T, f *fragile, test func(*testing.T, *actor.RootContext, *actor.PID)) {
	guard.SetLog(zerolog.Nop())
	synctest.Test(t, func(t *testing.T) {
		root := actortest.NewSystem().Root
		pid := root.Spawn(PropsWithBackoff(func() actor.Actor { return f }, actor.WithGuardian(RestartStrategy(zerolog.Nop()))))
		synctest.Wait()
		test(t, root, pid)
	})
}

func sleep(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestRestartsBackOff(t *testing.T) {
	f := &fragile{failures: 9}
	supervise(t, f, func(t *testing.T, root *actor.RootContext, pid *actor.PID) {
		sleep(time.Minute)
		var pauses []time.Duration
		for i, at := range f.starts[1:] {
			pauses = append(pauses, at.Sub(f.starts[i]))
		}
		if got := fmt.Sprint(pauses); got != "[0s 100ms 200ms 400ms 800ms 1.6s 3.2s 5s 5s]" {
			t.Errorf("pauses: %s", got)
		}
		guard.Go(PanicForwarderTo(root, pid), func() { panic(actortest.ErrInjected) })
		synctest.Wait()
		if len(f.starts) != 11 {
			t.Error("after a calm time, a goroutine's panic does not restart its actor at once")
		}
	})
}

func TestTheLatestMessagesAreKeptInOrder(t *testing.T) {
	f := &fragile{failures: 4}
	supervise(t, f, func(t *testing.T, root *actor.RootContext, pid *actor.PID) {
		for i := range 2 * maxBufferedMessages {
			root.Send(pid, i)
		}
		sleep(time.Minute)
		if len(f.got) != maxBufferedMessages {
			t.Fatalf("%d messages were kept", len(f.got))
		}
		for i, m := range f.got {
			if m != maxBufferedMessages+i {
				t.Fatalf("message %d is %d", i, m)
			}
		}
	})
}

func TestAnActorThatIsDownStopsAtOnce(t *testing.T) {
	f := &fragile{failures: 2}
	supervise(t, f, func(t *testing.T, root *actor.RootContext, pid *actor.PID) {
		began := time.Now()
		if err := root.StopFuture(pid).Wait(); err != nil || time.Since(began) != 0 {
			t.Errorf("stopped after %v: %v", time.Since(began), err)
		}
		sleep(time.Minute)
		if len(f.starts) != 2 {
			t.Errorf("%d starts", len(f.starts))
		}
	})
}
