package backend_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/wire"
)

var reportsPromotion = &pgproto3.ParameterStatus{Name: "in_hot_standby", Value: "off"}

// collector is a holder that keeps what it gets. Its fields belong to the loop.
type collector struct {
	got  []byte
	lost bool
}

func (c *collector) ServerData(answers conversation.Answers, _ backend.AnswerSummary) {
	c.got = answers.AppendTo(c.got)
}
func (c *collector) ServerDrained()          {}
func (c *collector) ServerLost(*pgerr.Error) { c.lost = true }

// writingLease is that of a client whose requests all may write.
type writingLease struct {
	backend.ClientState
	backend *backend.Backend
}

func (l writingLease) MayHaveWritten() bool { return !l.backend.Conversation().IsBetweenRequests() }
func (writingLease) AnswerHasBegun() bool   { return false }
func (writingLease) MayChangeCatalog() bool { return false }
func (writingLease) InReadOnlyReplay() bool { return false }

// standbyScene is a request that may write, on a connection that was opened to a standby.
type standbyScene struct {
	r      *rig
	server *lines
	holder *collector
}

func writeOnStandby(r *rig, state backend.UnelectedHostState, request ...byte) standbyScene {
	s := standbyScene{r, &lines{}, &collector{}}
	r.deps.Dialer = s.server
	r.target.HostState = func() backend.UnelectedHostState { return state }
	r.open()
	r.on(func() {
		r.b.BeginLease(s.holder, writingLease{backend: r.b})
		for _, typ := range request {
			r.b.Conversation().NoteSent(typ)
		}
	})
	return s
}

// answers sends each piece as a chunk of its own.
func (s standbyScene) answers(pieces ...[]byte) {
	for _, piece := range pieces {
		s.server.say(piece)
		s.r.sleep(time.Millisecond)
	}
}

func (s standbyScene) result() (c collector) {
	s.r.on(func() { c = collector{slices.Clone(s.holder.got), s.holder.lost} })
	return c
}

func encoded(messages ...pgproto3.BackendMessage) (all []byte) {
	for _, m := range messages {
		all = append(all, server(m)...)
	}
	return all
}

func tag(text string) *pgproto3.CommandComplete {
	return &pgproto3.CommandComplete{CommandTag: []byte(text)}
}

// Wherever the network splits the answer of a promoted standby, the holder gets no success before the election, and all of it after.
func TestAnswerOfPromotedStandbyWaitsForElection(t *testing.T) {
	row := &pgproto3.DataRow{Values: [][]byte{[]byte("value")}}
	otherReport := &pgproto3.ParameterStatus{Name: "TimeZone", Value: "UTC"}
	whole := encoded(row, completed, otherReport, reportsPromotion, atRest)
	for _, request := range [][]byte{{wire.MsgQuery}, {wire.MsgExecute, wire.MsgSync}} {
		for split := range len(whole) {
			for _, elected := range []bool{false, true} {
				bubble(t, func(r *rig) {
					s := writeOnStandby(r, backend.SeenAsStandby, request...)
					s.answers(whole[:split], whole[split:])
					r.on(func() { r.b.SetHolderReady(true) }) // flow control does not end the wait
					r.sleep(time.Second)
					if c := s.result(); c.lost || len(c.got) != 0 && !bytes.Equal(c.got, server(row)) {
						t.Fatalf("split at %d: before the election the holder has %q, lost: %t", split, c.got, c.lost)
					}
					r.on(func() {
						r.b.AllowWrites(elected)
						r.b.ResumeHeldTraffic()
					})
					r.sleep(time.Minute)
					c := s.result()
					if c.lost == elected || bytes.Equal(c.got, whole) != elected || !elected && bytes.Contains(c.got, server(completed)) {
						t.Fatalf("split at %d, elected %t: the holder has %q, lost: %t", split, elected, c.got, c.lost)
					}
				})
			}
		}
	}
}

func TestWhichAnswersWaitForElection(t *testing.T) {
	query, flushed := []byte{wire.MsgQuery}, []byte{wire.MsgExecute}
	for name, tc := range map[string]struct {
		state   backend.UnelectedHostState
		request []byte
		answer  []byte
		waits   bool
	}{
		"a standby":                       {backend.SeenAsStandby, query, encoded(completed, atRest), false},
		"a client that waits after Flush": {backend.SeenAsStandby, flushed, encoded(completed), false},
		"a pipeline that goes on":         {backend.SeenAsStandby, []byte{wire.MsgExecute, wire.MsgExecute, wire.MsgSync}, encoded(completed), false},
		"a rule that does nothing":        {backend.SeenAsStandby, query, encoded(tag("INSERT 0 0"), atRest), false},
		"ALTER SYSTEM":                    {backend.SeenAsStandby, query, encoded(tag("ALTER SYSTEM"), atRest), false},
		"a write without a report":        {backend.SeenAsStandby, query, encoded(tag("UPDATE 10"), atRest), true},
		"a write before its Sync":         {backend.SeenAsStandby, flushed, encoded(tag("INSERT 0 1")), true},
		"COPY FROM":                       {backend.SeenAsStandby, query, encoded(&pgproto3.CopyInResponse{}), true},
		"the monitor has seen it":         {backend.SeenPromoted, query, encoded(completed, atRest), true},
		"a read on a read-only primary":   {backend.ReadOnlyPrimary, query, encoded(completed, reportsPromotion, atRest), false},
		"a write on a read-only primary":  {backend.ReadOnlyPrimary, query, encoded(tag("DELETE 1"), atRest), true},
	} {
		bubble(t, func(r *rig) {
			s := writeOnStandby(r, tc.state, tc.request...)
			for piece := range slices.Chunk(tc.answer, 1) {
				s.answers(piece)
			}
			r.sleep(time.Minute)
			if c := s.result(); c.lost != tc.waits || bytes.Equal(c.got, tc.answer) == tc.waits {
				t.Errorf("%s: the holder has %q, lost: %t", name, c.got, c.lost)
			}
		})
	}
}

// expectNextAnswerIsDropped lets a new holder send a Query, whose answer shows no write.
func (s standbyScene) expectNextAnswerIsDropped() {
	r := s.r
	r.t.Helper()
	r.on(func() {
		r.b.BeginLease(s.holder, writingLease{backend: r.b})
		r.b.Conversation().NoteSent(wire.MsgQuery)
	})
	s.answers(encoded(completed, atRest))
	r.sleep(time.Minute)
	if c := s.result(); !c.lost || len(c.got) > 0 {
		r.t.Errorf("the holder has %q, lost: %t", c.got, c.lost)
	}
}

// The server reports its promotion once, perhaps to a connection that nobody holds.
func TestPromotionIsRememberedForLaterHolders(t *testing.T) {
	bubble(t, func(r *rig) {
		s := writeOnStandby(r, backend.SeenAsStandby)
		r.on(func() { r.b.EndLease(backend.StateLeftByHolder{}) })
		s.answers(server(reportsPromotion))
		s.expectNextAnswerIsDropped()
	})
}

// PostgreSQL 12 and 13 do not report in_hot_standby. There, only its proof shows that a new connection has reached a promoted standby.
func TestPromotionIsKnownFromTheLogin(t *testing.T) {
	bubble(t, func(r *rig) {
		s := standbyScene{r, &lines{proof: &backend.Proof{Identity: role.Identity{BackendPID: 1, InRecovery: false}}}, &collector{}}
		r.deps.Dialer = s.server
		r.target.HostState = func() backend.UnelectedHostState { return backend.SeenAsStandby }
		r.open()
		s.expectNextAnswerIsDropped()
	})
}

// The wait ends with the holder, and the connection can be cleaned.
func TestHolderLeavesWhileAnswerWaitsForElection(t *testing.T) {
	bubble(t, func(r *rig) {
		s := writeOnStandby(r, backend.SeenPromoted, wire.MsgQuery)
		s.answers(encoded(completed, atRest))
		r.on(func() { r.b.EndLease(backend.StateLeftByHolder{}) })
		r.system.Root.Send(r.pid, &backend.Clean{CancelTimeout: time.Second, LetStatementFinish: true})
		hear[*backend.Cleaned](r)
		r.silent(time.Minute)
	})
}
