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

// RoutePlan holds the routing decisions for one request. Its memory is reused for later attempts.
type RoutePlan struct {
	barrier.AwaitEligibleStandbys
	read readClassification
	// transaction is valid only if read.isTransaction is set.
	transaction readOnlyTransaction
	// usedCustomDefaults are the custom settings that the request reads although its client has not set them.
	usedCustomDefaults []string
	// arrivedBytes is the length of the client's stash when the read was routed to a standby. One wait at the barrier covers all those
	// bytes.
	arrivedBytes int
	// IsResetBeforeRead is the result of readFollowsReset, for a request that goes to the primary.
	IsResetBeforeRead bool
	// UnroutedReadReason is copied to Lease.UnroutedReadReason. It is set if no statement of the request has arrived yet.
	UnroutedReadReason reads.ServedByPrimaryReason
	// SQLFailedOnStandby is the statement that a standby has failed, while the primary tries it (retryonprimary.go).
	SQLFailedOnStandby []byte
}

// BufferBytes returns the capacity of the buffers that the plan retains.
func (plan *RoutePlan) BufferBytes() int {
	return cap(plan.transaction.setupRequests) + cap(plan.transaction.assignedSettings) + cap(plan.SQLFailedOnStandby)
}

// Router chooses the server for a client's stashed request.
type Router struct {
	*client.Client
	Session *client.SessionState
	Cache   *RoutingCache
	Plan    *RoutePlan
	// Checkout is the request's checkout, and Owner is the session that sends it.
	Checkout *lane.Checkout
	Owner    ClientSession
	// HasListenChannels says that the client listens on channels. HasResetFeature says that the client has a resetrewrite.Rewriter.
	HasListenChannels, HasResetFeature bool
}

// chooseStandby reports whether the stashed request r should go to a standby.
func (pl *Router) chooseStandby(r *request.Request) bool {
	if len(r.Statements) == 0 {
		pl.Plan.UnroutedReadReason = reads.PipelinedRequest
	}
	stashed := pl.Conn.Stashed()
	read := classifyRequest(pl.Reader, r, len(stashed))
	if !pl.shouldRouteToStandby(stashed, r, read) || pl.isRetryOfLateFailure(r) {
		pl.Plan.IsResetBeforeRead = r.Len < len(stashed) && pl.readFollowsReset(stashed, r)
		return false
	}
	pl.Plan.read = read
	pl.Plan.arrivedBytes = len(stashed)
	return true
}

// WouldRouteToStandby reports whether the first request in the given bytes would go to a standby, if the client did not hold the lease l.
func (pl *Router) WouldRouteToStandby(l *relay.Lease, bytes []byte) bool {
	r := l.AnalyseRequest(bytes)
	if len(r.Statements) > 0 {
		l.UnroutedReadReason = 0 // shouldRouteToStandby counts the read in the statistics.
	}
	return pl.shouldRouteToStandby(bytes, r, classifyRequest(pl.Reader, r, len(bytes)))
}

// askBarrier asks the barrier which standbys have every commit up to now. host is the standby that the read needs, or "" if any will do.
// The reply carries the request number req.
func (pl *Router) askBarrier(req uint64, host string) {
	await := &pl.Plan.AwaitEligibleStandbys
	await.RequiredHost = host
	await.Req = req
	await.From = pl.Self
	await.Spec = pl.Route.Barrier
	await.ActiveReads = pl.Cache.standbyCheckouts * len(pl.Deps.Lanes)
	pl.Root.Send(pl.Deps.Barrier, await)
}

// noteBarrierResult records how long a read has waited for the barrier to name standbys that have caught up. The parameter why is the
// reason for naming none, or 0. Such a refusal is cached if it came quickly.
func (pl *Router) noteBarrierResult(waited time.Duration, why reads.ServedByPrimaryReason) {
	pl.Stats.Reads.BarrierWait.Observe(waited)
	if why != 0 && waited < pl.Plan.Spec.MaxWait/2 {
		client.PutBounded(&pl.Cache.barrierRefusals, pl.Plan.Spec, cachedBarrierRefusal{pl.Loop.Now().Add(barrierRefusalTTL), why})
	}
}

// RoutingCache is the state that the sessions of one event loop share for routing their reads.
type RoutingCache struct {
	classifier catalog.ReadClassifier
	// standbyCheckouts is how many checkouts the standbys had at the last grant. The barrier uses this number to spread the reads.
	standbyCheckouts int
	// barrierRefusals caches, for barrierRefusalTTL, the refusals that the barrier has given in less than half of its MaxWait. That saves
	// reads the round trip to the barrier's event loop.
	barrierRefusals map[*barrier.RouteWaitAndLoginConfig]cachedBarrierRefusal
	// lateFailureChecksums has checksums of the texts that a standby has failed when the primary could no longer take over, for example
	// after the first rows (retryonprimary.go).
	lateFailureChecksums map[uint32]bool
	customDefaults       map[lane.PoolKey]*customDefaults
}

type cachedBarrierRefusal struct {
	until time.Time
	why   reads.ServedByPrimaryReason
}

const barrierRefusalTTL = 5 * time.Millisecond
