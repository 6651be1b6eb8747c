package backend_test

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
)

// The callbacks of the first lane belong to another loop, which may be reloading.
func TestMovedBackendAsksItsNewLane(t *testing.T) {
	bubble(t, func(r *rig) {
		var asked string
		sourceOf := func(lane string) func() auth.Source {
			return func() auth.Source { asked = lane; return nil }
		}
		r.target.PresentSource = sourceOf("first")
		r.open()
		r.on(func() {
			parcel := r.b.Pack()
			if parcel == nil {
				t.Error("the backend cannot move")
				return
			}
			r.system.Root.Stop(r.pid)
			home := backend.Home{System: r.system, Loop: r.loop, Clock: r.loop.Clock(), Lane: r.lane,
				Target: backend.Target{Host: "a list of hosts", PresentSource: sourceOf("second")}}
			pid, err := eventloop.NewSpawner(r.loop).SpawnNamed(r.system.Root, "b2", func(mb *eventloop.Mailbox) actor.Actor {
				home.Mailbox = mb
				return parcel.Backend
			})
			if err == nil {
				r.pid, err = pid, parcel.Open(home)
			}
			side := parcel.Backend.SameServer("side")
			if err != nil || asked != "second" || side.Host != r.target.Host {
				t.Errorf("it has asked the %s lane, and its host is %q: %v", asked, side.Host, err)
			}
		})
	})
}
