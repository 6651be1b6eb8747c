package relay

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/client"
	"fencepost/internal/guard"
	"fencepost/test/kit/actortest"
)

func TestPanicOfAnAnalysisGoesToItsSession(t *testing.T) {
	system := actortest.NewSystem()
	session := actor.NewFuture(system, time.Minute)
	l := new(Lease)
	l.Client = &client.Client{Self: session.PID(), LoopState: &client.LoopState{Root: system.Root}}
	l.analyseInBackground(&prepared.AnalysisJob{Run: func() { panic("a bug") }})
	m, err := session.Result()
	if p, ok := m.(*guard.Panic); !ok || p.Reason != "a bug" {
		t.Errorf("the session gets %v, %v", m, err)
	}
}
