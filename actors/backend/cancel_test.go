package backend_test

import (
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/cancellease"
)

// The next client's statement may finish after its Terminate, whatever the last client has cancelled.
func TestALateCancelDoesNotCountForTheNextClient(t *testing.T) {
	bubble(t, func(r *rig) {
		r.deps.CancelVanished = func() bool { return true }
		r.open()
		last := r.hold()
		last.release()
		next := r.hold()
		next.send(query("SELECT pg_sleep(1)"))
		r.system.Root.Send(r.pid, &backend.Cancel{Holder: last})
		if m := <-r.ended; m.Outcome != cancellease.Dropped {
			t.Fatalf("the late cancel: %+v", m)
		}

		next.release()
		r.system.Root.Send(r.pid, &backend.Clean{LetStatementFinish: true, CancelTimeout: 5 * time.Second})
		hear[*backend.Cleaned](r)
		if len(r.ended) > 0 {
			t.Errorf("the next client's statement was cancelled: %+v", <-r.ended)
		}
	})
}
