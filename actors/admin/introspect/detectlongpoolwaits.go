package introspect

import (
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// longWaitThreshold is how long a client must have waited before its pool's queue is examined. It is shorter than the wait after which the
// log reports a full pool, because an operator is watching.
const longWaitThreshold = frontend.LongWaitThreshold / 2

// PoolQueueStatus describes the queue of a pool. It is a plain-data copy of a lane.WaitDiagnosis, which explains the fields.
type PoolQueueStatus struct {
	Clients               int
	Longest, SlowestLogin time.Duration
	Why, LoginError       *ErrorDetails
	Limit                 string
	ClientsGiveUp         bool
}

// ErrorDetails is a pgerr.Error as plain data.
type ErrorDetails struct {
	Code, Message, Detail, Advice string
	IsPoolFull, MayQuoteData      bool
}

func newPoolQueue(s *lane.WaitDiagnosis) PoolQueueStatus {
	return PoolQueueStatus{Clients: s.WaitingClients, Longest: s.LongestWait, SlowestLogin: s.SlowestLogin,
		Why: newErrorDetails(s.TimeoutError), LoginError: newErrorDetails(s.LoginError), Limit: s.LimitName, ClientsGiveUp: s.ClientsGiveUp}
}

func newErrorDetails(e *pgerr.Error) *ErrorDetails {
	if e == nil {
		return nil
	}
	return &ErrorDetails{
		Code:         e.Code,
		Message:      e.Message,
		Detail:       e.Detail,
		Advice:       e.OperatorAdvice(),
		IsPoolFull:   e.PoolFull(),
		MayQuoteData: e.MayContainClientData(),
	}
}

// IsPausedOrUnavailable reports whether the pool makes its clients wait no matter who holds its connections.
func (p *PoolStatus) IsPausedOrUnavailable() bool {
	waitsForPrimary := p.LacksPrimary && p.Size() < p.Spec.Size // If the pool is full, the cause is the readers that fill it.
	return p.Paused || p.Failing || waitsForPrimary
}

// HasLongWaits reports whether the pool's clients wait for a long time, or give up waiting while the pool is full.
func (p *PoolStatus) HasLongWaits() bool {
	isFull := p.Stall.Clients > 0 || p.Spec != nil && p.Servers[pool.Leased] >= p.Spec.Size
	return p.Stall.Longest >= longWaitThreshold || p.Stall.ClientsGiveUp && isFull
}
