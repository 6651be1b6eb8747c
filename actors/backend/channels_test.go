package backend_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// chunks is a holder that keeps what each call has brought.
type chunks struct {
	*holder
	all [][]byte
}

func (c *chunks) ServerData(answers conversation.Answers, _ backend.AnswerSummary) {
	c.all = append(c.all, answers.AppendTo(nil))
}

// The holder of a backend that listens may withhold the ReadyForQuery, so it must get it in one piece.
func TestListeningHolderGetsReadyWhole(t *testing.T) {
	bubble(t, func(r *rig) {
		l := &lines{}
		r.deps.Dialer = l
		r.open()
		c := &chunks{holder: r.hold()}
		r.on(func() {
			r.b.EndLease(backend.StateLeftByHolder{})
			r.b.BeginLease(c, nil)
			r.b.Session.NoteListening()
		})
		c.send(&pgproto3.Query{String: "LISTEN a"})
		want := slices.Concat(wire.AppendCommandComplete(nil, "LISTEN"), server(atRest))
		for i := range want {
			l.say(want[i : i+1])
			synctest.Wait()
		}
		r.on(func() {
			if !slices.Equal(slices.Concat(c.all...), want) || !slices.Equal(c.all[len(c.all)-1], server(atRest)) {
				t.Errorf("the holder got %q", c.all)
			}
		})
	})
}
