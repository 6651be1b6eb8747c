package barrier

import (
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/visible"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/reads"
	"fencepost/internal/tlsconf"
)

// Messages from a frontend.
type (
	// Await asks where a read may go that has arrived. Released answers once, within the Spec's Wait. The message belongs to the barrier until
	// then, and cannot be taken back: a frontend that leaves does not use its memory again.
	Await struct {
		catchup.Waiter
		Req  uint64
		From *actor.PID
		Spec *Spec

		answer Released
	}
	// Confirm asks whether the primary shows every commit that a standby's answer can have shown. Confirmed answers once, within the
	// Waiter's Wait. The message belongs to the barrier until then.
	Confirm struct {
		visible.Waiter
		From *actor.PID
		Spec *Spec

		answer Confirmed
	}
	// Moved says that a new connection to a standby's address has led to another server than the barrier's own. Nothing answers.
	Moved struct {
		Shard *shard.Shard
		Host  string
	}
)

// Released answers Await: the read goes to the primary for the reason Why, and without one where the Await's Clearance says.
type Released struct {
	Req uint64
	Why reads.Reason
}

// Answer releases the read.
func (m *Await) Answer(ctx actor.SenderContext, pass catchup.Clearance, why reads.Reason) {
	m.Clearance, m.answer = pass, Released{m.Req, why}
	ctx.Send(m.From, &m.answer)
}

// IgnoreDeadLetterLogging keeps the answer to a client that has left out of the log.
func (*Released) IgnoreDeadLetterLogging() {}

// Confirmed answers Confirm. The standby's answer may go to the client, unless there is a reason Why.
type Confirmed struct {
	Of  *Confirm
	Why reads.Reason
}

// IgnoreDeadLetterLogging keeps the answer to a client that has left out of the log.
func (*Confirmed) IgnoreDeadLetterLogging() {}

// Spec is what the barrier needs to know for the reads of one route; immutable.
type Spec struct {
	Shard *shard.Shard
	Wait  time.Duration // reads_wait
	// Logins are tried in their order.
	Logins []Login
	// As in lane.PoolSpec.
	Timeout time.Duration
	Tune    func(syscall.RawConn)
	TLS     *tlsconf.Keeper
	Stamp   uint64
}

// Login is who logs in to which database, and with what.
type Login struct {
	User, Database string
	Source         auth.Source
	// Borrowed: clients use the database, and may want to drop it.
	Borrowed bool
}
