package barrier

import (
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/commitvisibility"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/reads"
	"fencepost/internal/tlsconf"
)

// Messages from a frontend.
type (
	// AwaitEligibleStandbys asks which standbys may serve a read that has just arrived. The barrier answers once with ReadReleased, within
	// Spec.MaxWait. Until then the message belongs to the barrier and cannot be withdrawn, so a frontend that stops waiting must not reuse
	// its memory.
	AwaitEligibleStandbys struct {
		catchup.ReadWaiter
		Req  uint64
		From *actor.PID
		Spec *RouteWaitAndLoginConfig

		answer ReadReleased
	}
	// ConfirmStandbyAnswer asks whether every commit that a standby's answer can reflect is visible on the primary. The barrier answers
	// once with ConfirmResult, within HeldAnswer.MaxWait. Until then the message belongs to the barrier.
	ConfirmStandbyAnswer struct {
		commitvisibility.HeldAnswer
		From *actor.PID
		Spec *RouteWaitAndLoginConfig

		answer ConfirmResult
	}
	// StandbyIdentityChanged says that a new connection to a standby's address has reached another server than the barrier's connection did. There
	// is no reply.
	StandbyIdentityChanged struct {
		Shard *shard.Shard
		Host  string
	}
)

// ReadReleased answers AwaitEligibleStandbys. If FallbackReason is set, the read goes to the primary. Otherwise the request's Eligible field says
// which standbys may serve it.
type ReadReleased struct {
	Req            uint64
	FallbackReason reads.ServedByPrimaryReason
}

// Reply stores the eligible standbys in m.Eligible, and sends ReadReleased to the frontend. The parameter why becomes its FallbackReason.
func (m *AwaitEligibleStandbys) Reply(ctx actor.SenderContext, eligible catchup.EligibleStandbys, why reads.ServedByPrimaryReason) {
	m.Eligible = eligible
	m.answer = ReadReleased{m.Req, why}
	ctx.Send(m.From, &m.answer)
}

// IgnoreDeadLetterLogging keeps this message from being logged as undeliverable when its client has already left.
func (*ReadReleased) IgnoreDeadLetterLogging() {}

// ConfirmResult answers ConfirmStandbyAnswer. The standby's answer may go to the client, unless FailureReason is set.
type ConfirmResult struct {
	Request       *ConfirmStandbyAnswer
	FailureReason reads.ServedByPrimaryReason
}

// IgnoreDeadLetterLogging keeps this message from being logged as undeliverable when its client has already left.
func (*ConfirmResult) IgnoreDeadLetterLogging() {}

// RouteWaitAndLoginConfig is the barrier's configuration for the reads of one route, which stands for a client's database and user. It is immutable.
type RouteWaitAndLoginConfig struct {
	Shard   *shard.Shard
	MaxWait time.Duration // reads_wait
	// Logins are tried in order.
	Logins []LoginCandidate
	// These have the same meaning as the corresponding fields of lane.PoolSpec.
	ConnectTimeout time.Duration
	TuneSocket     func(syscall.RawConn)
	TLS            *tlsconf.Keeper
	TLSStamp       uint64
}

// LoginCandidate is a user, a database and a source of credentials with which the barrier can log in.
type LoginCandidate struct {
	User, Database string
	Source         auth.Source
	// IsClientDatabase says that clients use the database, and so may want to drop it.
	IsClientDatabase bool
}
