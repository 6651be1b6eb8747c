// Package standby lets a standby serve a read of a client that has asked for the primary (docs/dev/decisions/0060-detours.md). A planner
// decides whether a request is such a read, and a Read is the feature of the lease that serves it. The session moves the request
// between the servers.
package standby

import (
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
)

// Plan is what an attempt knows about that. Its memory is used again for later attempts.
type Plan struct {
	barrier.Await
	read surveyedRead
	// transaction counts if read.isTransaction.
	transaction readOnlyTransaction
	// usedDefaults are the custom settings that the request reads although its client has not set them.
	usedDefaults []string
	// arrivedBytes is how much the client had sent when the read went to the barrier.
	arrivedBytes int
	// PrecedesRead is the result of readFollowsReset, for a request that goes to the primary.
	PrecedesRead bool
	// WhyUnplanned is for the lease. It is set if the request has shown no statement yet.
	WhyUnplanned reads.Reason
	// RefusedText is the statement that a standby has failed, while the primary tries it (refusals.go).
	RefusedText []byte
}

// Memory is the size of the buffers that stay with the plan.
func (plan *Plan) Memory() int {
	return cap(plan.transaction.setup) + cap(plan.transaction.assigned) + cap(plan.RefusedText)
}

// Planner chooses the server for a client's stashed request.
type Planner struct {
	*client.Client
	Session *client.State
	Recent  *Recent
	Plan    *Plan
	// Listens says that the client has channels, and Resets that package reset has something to do for it.
	Listens, Resets bool
}

// Choose reports whether the stashed request r should go to a standby.
func (pl *Planner) Choose(r *request.Request) bool {
	if len(r.Statements) == 0 {
		pl.Plan.WhyUnplanned = reads.Pipeline
	}
	stashed := pl.Conn.Stashed()
	read := survey(pl.Reader, r, len(stashed))
	if !pl.seeksStandby(stashed, r, read) || pl.retriesOnPrimary(r) {
		pl.Plan.PrecedesRead = r.Len < len(stashed) && pl.readFollowsReset(stashed, r)
		return false
	}
	pl.Plan.read = read
	pl.Plan.arrivedBytes = len(stashed)
	return true
}

// WouldSeekStandby reports whether the request that some bytes begin with would go to a standby, if the client did not have the lease l.
func (pl *Planner) WouldSeekStandby(l *relay.Lease, bytes []byte) bool {
	r := l.ReadRequest(bytes)
	if len(r.Statements) > 0 {
		l.WhyUnplanned = 0 // seeksStandby counts it.
	}
	return pl.seeksStandby(bytes, r, survey(pl.Reader, r, len(bytes)))
}

// AskBarrier asks which standbys have every commit up to now. host is the one that the read needs, or "" if any will do. The answer
// has the number req.
func (pl *Planner) AskBarrier(req uint64, host string) {
	await := &pl.Plan.Await
	await.Host = host
	await.Req = req
	await.From = pl.Self
	await.Spec = pl.Route.Barrier
	await.Beside = pl.Recent.readersBeside * len(pl.Deps.Lanes)
	pl.Root.Send(pl.Deps.Barrier, await)
}

// NoteBarrier takes the barrier's answer, which has come after this time. why is 0 if it has named standbys.
func (pl *Planner) NoteBarrier(waited time.Duration, why reads.Reason) {
	pl.Stats.Reads.Wait.Observe(waited)
	if why != 0 && waited < pl.Plan.Spec.Wait/2 {
		client.Remember(&pl.Recent.recentRefusals, pl.Plan.Spec, recentRefusal{pl.Loop.Now().Add(refusalLasts), why})
	}
}

// Recent is what the sessions of a loop share for their reads.
type Recent struct {
	chooser catalog.Chooser
	// readersBeside is how many checkouts the standbys had at the last grant. The barrier spreads reads by it.
	readersBeside int
	// recentRefusals are what the barrier has answered without a wait. That holds for a moment, and saves reads the way to its loop.
	recentRefusals map[*barrier.Spec]recentRefusal
	// failedLate has checksums of the texts that a standby has failed after their first rows (refusals.go).
	failedLate     map[uint32]bool
	customDefaults map[lane.PoolKey]*customDefaults
}

type recentRefusal struct {
	until time.Time
	why   reads.Reason
}

const refusalLasts = 5 * time.Millisecond
