package frontend

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/xdg-go/scram"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/fakepg"
	"fencepost/test/kit/memconn"
)

// A client that was admitted and whose actor has not begun is told why it ends, like any other.
func TestEndsBeforeItHasBegun(t *testing.T) {
	codes := map[string]string{"drain": "57P03", "at once": "57P03", "kill": "57P01"}
	for name, order := range map[string]any{
		"drain": &Drain{}, "at once": &Drain{AtOnce: true}, "kill": &Kill{Reply: make(chan bool, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(1)
				w.start(t)
				var nc interface {
					Read([]byte) (int, error)
					Write([]byte) (int, error)
				}
				w.on(0, func() { // one turn: both messages are there when Sessions looks
					c, err := w.connect(0, 0, wire.Startup{Version: wire.Version30, User: "u", Database: "d"}, nil)
					if err != nil {
						t.Error(err)
					}
					nc = c
					w.system.Root.Send(w.parents[0], order)
				})
				if m, err := pgproto3.NewFrontend(nc, nc).Receive(); err != nil {
					t.Errorf("%T, %v", m, err)
				} else if e, ok := m.(*pgproto3.ErrorResponse); !ok || e.Code != codes[name] {
					t.Errorf("%+v", m)
				}
				time.Sleep(time.Second)
				w.stop()
				if len(w.problems) > 0 {
					t.Error(strings.Join(w.problems, "\n"))
				}
			})
		})
	}
}

// Sessions end with their parent, although the runtime does not list them as its children.
func TestSessionsStopWithTheirParent(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(seed)
			w.plain = 1
			w.start(t)
			defer w.stop()
			defer w.loggedIn(0).close()
			_, ours := memconn.Pipe(1 << 10)
			w.on(0, func() { // the seed decides whether this one begins before the stop
				w.sessions[0].admit(&shared.AcceptedClient{Socket: try.Get(w.group.Socket(ours)), Startup: wire.Startup{Version: wire.Version30, User: "u"}})
				w.system.Root.Stop(w.parents[0])
			})
			time.Sleep(time.Second)
			if n := w.deps.ClientCount.Load(); n != 0 {
				t.Errorf("seed %d: %d sessions outlive their parent", seed, n)
			}
		})
	}
}

// The last message of SCRAM waits for the greeting or the error behind it, and outlasts another login on its loop.
func TestSignatureLeavesWithTheNextMessage(t *testing.T) {
	t.Parallel()
	for database, code := range map[string]string{"db": "", "pgbouncer": pgerr.NotAllowed().Code} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(0)
			w.plain = 1
			w.start(t)
			defer w.stop()
			w.server.SetFaults(fakepg.Faults{LoginDelay: time.Second / 2})
			st := *w.settings.Load()
			st.Access = auth.NewClientPolicy(auth.SCRAM, nil, nil, map[string]*auth.Secret{"u": try.Get(auth.ParseSecret("u", "secret"))})
			w.settings.Store(&st)
			connect := func() *pgproto3.Frontend {
				nc := try.Get(w.connect(0, 1<<12, wire.Startup{Version: wire.Version30, User: "u", Database: database}, nil))
				return pgproto3.NewFrontend(nc, nc)
			}
			w.on(0, func() { w.sessions[0].logins.WriteBuffer = make([]byte, 0, 1<<10) }) // as after an earlier login
			f, talk := connect(), try.Get(scram.SHA256.NewClient("", "secret", "")).NewConversation()
			step := func(b []byte) []byte { return []byte(try.Get(talk.Step(string(b)))) }
			try.Get(f.Receive())
			f.Send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: step(nil)})
			try.To(f.Flush())
			f.Send(&pgproto3.SASLResponse{Data: step(try.Get(f.Receive()).(*pgproto3.AuthenticationSASLContinue).Data)})
			try.To(f.Flush())
			time.Sleep(time.Millisecond)
			connect()
			final, ok := try.Get(f.Receive()).(*pgproto3.AuthenticationSASLFinal)
			if !ok || f.ReadBufferLen() == 0 {
				t.Fatalf("%q: signature %t, %d bytes behind it", code, ok, f.ReadBufferLen())
			}
			step(final.Data)
			if e, failed := try.Get(f.Receive()).(*pgproto3.ErrorResponse); failed != (code != "") || failed && e.Code != code {
				t.Errorf("%q: %+v", code, e)
			}
		})
	}
}
