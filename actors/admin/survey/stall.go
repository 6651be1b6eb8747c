package survey

import (
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// reportedWait is the wait from which a queue is examined. Somebody is looking, so it is shorter than the one for the log.
const reportedWait = frontend.LongWait / 2

// Stall describes the queue of a pool. It is a lane.Stall, which explains the fields, as plain data.
type Stall struct {
	Clients               int
	Longest, SlowestLogin time.Duration
	Why, LoginError       *Refusal
	Limit                 string
	ClientsGiveUp         bool
}

// Refusal is a pgerr.Error as plain data.
type Refusal struct {
	Code, Message, Detail, Advice string
	IsPoolFull, MayQuoteData      bool
}

func newStall(s *lane.Stall) Stall {
	return Stall{Clients: s.Clients, Longest: s.Longest, SlowestLogin: s.SlowestLogin,
		Why: newRefusal(s.Why), LoginError: newRefusal(s.LoginError), Limit: s.Limit, ClientsGiveUp: s.ClientsGiveUp}
}

func newRefusal(e *pgerr.Error) *Refusal {
	if e == nil {
		return nil
	}
	return &Refusal{Code: e.Code, Message: e.Message, Detail: e.Detail, Advice: e.Advice(), IsPoolFull: e.PoolFull(), MayQuoteData: e.MayQuoteData()}
}

// IsStopped reports whether the pool makes its clients wait no matter who holds its connections.
func (p *Pool) IsStopped() bool {
	waitsForPrimary := p.LacksPrimary && p.Size() < p.Spec.Size // Otherwise it is simply full of readers.
	return p.Paused || p.Failing || waitsForPrimary
}

// StallsClients reports whether the pool's clients wait for long, or for longer than they are willing to.
func (p *Pool) StallsClients() bool {
	isFull := p.Stall.Clients > 0 || p.Spec != nil && p.Servers[pool.Leased] >= p.Spec.Size
	return p.Stall.Longest >= reportedWait || p.Stall.ClientsGiveUp && isFull
}
