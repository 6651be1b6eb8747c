package eventloop

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/test/kit/actortest"
)

// notebook is an actor that notes its messages, with a mark for those that were handed off. It fails at "explode".
type notebook struct {
	ActorAddress
	root  *actor.RootContext
	loop  Loop
	notes []string
}

func (n *notebook) Receive(ctx actor.Context) {
	if text, ok := ctx.Message().(string); ok {
		n.notes = append(n.notes, text)
	}
}

func (n *notebook) Handle(message any) {
	text, _ := message.(string)
	if text == "explode" {
		panic(text)
	}
	n.notes = append(n.notes, text+"!")
}

func (n *notebook) hand(text string) { n.Send(n.root, text) }
func (n *notebook) post(text string) { n.root.Send(n.PID, text) }

// on runs fn on the loop, and waits for all that follows from it.
func (n *notebook) on(fn func()) {
	n.loop.Post(fn)
	synctest.Wait()
}

func TestHandoff(t *testing.T) {
	for name, c := range map[string]struct {
		story func(n *notebook)
		want  []string
	}{
		"not before the sender has returned": {func(n *notebook) {
			n.on(func() { n.hand("a"); n.notes = append(n.notes, "returned") })
		}, []string{"returned", "a!"}},
		"the slot is taken": {func(n *notebook) {
			n.on(func() { n.hand("a"); n.hand("b"); n.post("c") })
		}, []string{"a!", "b", "c"}},
		"an earlier message waits": {func(n *notebook) {
			n.on(func() { n.post("a"); n.hand("b") })
		}, []string{"a", "b"}},
		"a panic goes to the supervisor": {func(n *notebook) {
			n.on(func() { n.hand("explode"); n.post("a") })
			n.on(func() { n.hand("b") })
		}, []string{"failed at explode", "a", "b!"}},
		"the receiver fails meanwhile": {func(n *notebook) {
			n.on(func() { n.hand("a"); n.post("b"); n.Mailbox.Fail("in a callback"); n.hand("c") })
		}, []string{"failed at ", "a", "b", "c"}},
		"the receiver has stopped": {func(n *notebook) {
			n.root.Stop(n.PID)
			synctest.Wait()
			n.on(func() { n.hand("a") })
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNotebook(t)
				c.story(n)
				if !slices.Equal(n.notes, c.want) {
					t.Errorf("got %q, want %q", n.notes, c.want)
				}
			})
		})
	}
}

// HandleFailure makes the notebook its own supervisor.
func (n *notebook) HandleFailure(_ *actor.ActorSystem, s actor.Supervisor, child *actor.PID, _ *actor.RestartStatistics, _, message any) {
	text, _ := message.(string)
	n.notes = append(n.notes, "failed at "+text)
	s.ResumeChildren(child)
}

func newNotebook(t *testing.T) *notebook {
	t.Helper()
	l := newGroup(t, Options{Kind: Portable}).Loop(0)
	n := &notebook{root: actortest.NewSystem().Root, loop: l}
	n.Mailbox, n.Receiver = l.NewMailbox(), n
	child := actor.PropsFromProducer(func() actor.Actor { return n }, actor.WithDispatcher(l), actor.WithMailbox(func() actor.Mailbox { return n.Mailbox }))
	n.root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if _, hasStarted := ctx.Message().(*actor.Started); hasStarted {
			n.PID = ctx.Spawn(child)
		}
	}, actor.WithSupervisor(n), actor.WithDispatcher(l), actor.WithMailbox(func() actor.Mailbox { return l.NewMailbox() })))
	synctest.Wait()
	t.Cleanup(func() { time.Sleep(2 * time.Second) }) // The runtime's throttle of dead letters ends by itself.
	return n
}
