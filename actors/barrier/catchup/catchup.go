package catchup

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

const (
	// When the standbys are serving at least minActiveReadsToBatch reads, many more will soon arrive, so new reads are batched for one
	// query to the primary. Until shortBatchWindow after the last query, a batch waits to become as large as the number of active reads.
	// Until longBatchWindow, it waits to reach a sixth of the active reads (batchSizeDivisor). That takes about a sixth of the time that a
	// read spends on a standby. A batch of maxBatchSize does not wait, and neither window is longer than a quarter of the first read's
	// MaxWait.
	minActiveReadsToBatch = 4
	maxBatchSize          = 8
	shortBatchWindow      = time.Millisecond
	batchSizeDivisor      = 6
	longBatchWindow       = 5 * time.Millisecond
	// otherStandbysWait is how long a read that one standby could serve waits for the first answer of the other standbys, so that they
	// share the load.
	otherStandbysWait = time.Millisecond
	// These bound the pause between two probes, which are reads that the machine creates itself while it fails fast.
	minProbeInterval = 10 * time.Millisecond
	maxProbeInterval = 100 * time.Millisecond
)

// waitingRead is a read that waits for a standby to catch up.
type waitingRead struct {
	waiter    *ReadWaiter // nil for a probe, which the machine creates itself
	maxWait   time.Duration
	arrivedAt time.Time
	// These are set once the primary has reported its position for the read.
	targetLSN, xmax                 uint64
	primaryAskedAt, positionKnownAt time.Time
}

func (r *waitingRead) deadline() time.Time { return r.arrivedAt.Add(r.maxWait) }

// Machine decides when the reads of one shard may go to a standby. The zero value lets no read go there before it has a view. It is not
// safe for concurrent use.
type Machine struct {
	view     View
	standbys []standbyState

	awaitingQuery, awaitingPosition, awaitingReplay []waitingRead // each in the order of arrival
	earliestDeadline                                time.Time     // no later than any waiting read's deadline; zero if none waits
	activeReads                                     int           // ReadWaiter.ActiveReads of the latest read

	isAskingPrimary bool      // a query to the primary is under way
	primaryAskedAt  time.Time // when the primary was last queried
	// primaryPosition is the primary's last answer on the current connection. Its InsertLSN is lowered to the lowest position that is known
	// to contain all the same commits.
	primaryPosition role.PrimaryPosition
	// primaryInsertLSN is the InsertLSN of the primary's last answer, before any lowering. firstXmax is the Xmax of the first answer on the
	// connection.
	primaryInsertLSN, firstXmax uint64

	// timedOutWait is the longest maxWait after which a read has timed out, and firstTimeoutAt is when that first happened. Both are reset
	// when a read is released to a standby in less than timedOutWait.
	firstTimeoutAt time.Time
	timedOutWait   time.Duration
	// A read whose MaxWait is at most failFastWait goes to the primary at once, with failFastReason as the reason.
	failFastWait   time.Duration
	failFastReason reads.ServedByPrimaryReason
	probing        bool
	probeAt        time.Time
	probePause     time.Duration

	due     time.Time
	effects []Effect
}

// NextTick returns when the machine needs its next Tick, or the zero time if it needs none.
func (m *Machine) NextTick() time.Time { return m.due }

// Step feeds one event to the machine, and returns the effects to carry out, in order. The slice is valid until the next Step.
func (m *Machine) Step(now time.Time, ev *Event) []Effect {
	m.effects = m.effects[:0]
	s := m.standby(ev.Host)
	switch {
	case ev.Kind == Tick:
	case ev.Kind == ReadArrived:
		m.onReadArrived(now, ev.Waiter)
	case ev.Kind == ViewChanged:
		m.onViewChanged(&ev.View)
	case ev.Kind == PrimaryAnswered && m.isAskingPrimary && ev.Host == m.view.Primary:
		m.onPrimaryPosition(now, ev.Proof, ev.Position)
	case ev.Kind == StandbyAnswered && s != nil && !s.querySentAt.IsZero():
		m.onStandbyPosition(now, s, ev.Proof, ev.Replay)
	case ev.Kind == ConnFailed && s != nil:
		*s = standbyState{host: s.host, nextQueryAt: now.Add(failurePause)}
	case ev.Kind == ConnFailed && ev.Host == m.view.Primary:
		m.forgetPrimary(reads.NoWALPosition)
	case ev.Kind != ConnFailed:
		m.emit(Effect{Kind: UnexpectedAnswer, Host: ev.Host})
	}
	m.due = time.Time{}
	m.releaseCaughtUp(now)
	m.expireReads(now)
	m.probeIfFailingFast(now)
	m.askStandbys(now, m.askPrimary(now))
	return m.effects
}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (m *Machine) standby(host string) *standbyState {
	for i := range m.standbys {
		if host != "" && m.standbys[i].host == host {
			return &m.standbys[i]
		}
	}
	return nil
}

func (m *Machine) whyNoStandby() reads.ServedByPrimaryReason {
	switch v := &m.view; {
	case v.WhyNoStandby != 0:
		return v.WhyNoStandby
	case v.Primary == "" || v.Timeline == 0:
		return reads.NoPrimary
	case len(v.Standbys) == 0:
		return reads.NoStandby
	}
	return 0
}

func (m *Machine) onReadArrived(now time.Time, w *ReadWaiter) {
	r := waitingRead{waiter: w, maxWait: w.MaxWait, arrivedAt: now}
	switch why := m.whyNoStandby(); {
	case why != 0:
		m.release(&r, why)
	case w.MaxWait <= m.failFastWait:
		m.release(&r, cmp.Or(m.failFastReason, reads.StandbysBehind))
	default:
		m.activeReads = w.ActiveReads
		m.enqueue(r)
	}
}

func (m *Machine) enqueue(r waitingRead) {
	m.awaitingQuery = append(m.awaitingQuery, r)
	m.earliestDeadline = earlier(m.earliestDeadline, r.deadline())
}

func (m *Machine) release(r *waitingRead, why reads.ServedByPrimaryReason) {
	if r.waiter == nil {
		m.probing = false
	} else {
		m.emit(Effect{Kind: ReleaseRead, Waiter: r.waiter, FallbackReason: why})
	}
}

// forgetPrimary sends all waiting reads to the primary, and forgets the primary's last position.
func (m *Machine) forgetPrimary(why reads.ServedByPrimaryReason) {
	m.isAskingPrimary = false
	m.primaryPosition = role.PrimaryPosition{}
	m.releaseAll(why)
}

func (m *Machine) releaseAll(why reads.ServedByPrimaryReason) {
	for _, list := range [...]*[]waitingRead{&m.awaitingReplay, &m.awaitingPosition, &m.awaitingQuery} {
		for i := range *list {
			m.release(&(*list)[i], why)
		}
		*list = slices.Delete(*list, 0, len(*list))
	}
	m.earliestDeadline = time.Time{}
}

func (m *Machine) onViewChanged(v *View) {
	if v.Epoch != m.view.Epoch || v.Primary != m.view.Primary || v.Timeline != m.view.Timeline || v.SystemID != m.view.SystemID {
		m.forgetPrimary(reads.NoPrimary)
		for _, host := range append([]string{m.view.Primary}, m.view.Standbys...) {
			if host != "" {
				m.emit(Effect{Kind: CloseConn, Host: host})
			}
		}
		*m = Machine{effects: m.effects}
	}
	m.view = *v
	m.standbys = slices.DeleteFunc(m.standbys, func(s standbyState) bool {
		gone := !slices.Contains(v.Standbys, s.host)
		if gone {
			m.emit(Effect{Kind: CloseConn, Host: s.host})
		}
		return gone
	})
	for _, host := range v.Standbys {
		if m.standby(host) == nil {
			m.standbys = append(m.standbys, standbyState{host: host})
		}
	}
	if why := m.whyNoStandby(); why != 0 {
		m.releaseAll(why)
	}
}

func (m *Machine) isOtherCluster(server *role.Proof) bool {
	return m.view.SystemID != 0 && server.SystemID != 0 && server.SystemID != m.view.SystemID
}

func (m *Machine) onPrimaryPosition(now time.Time, server *role.Proof, p role.PrimaryPosition) {
	if server.InRecovery || server.Timeline != m.view.Timeline || m.isOtherCluster(server) {
		m.emit(Effect{Kind: CloseConn, Host: m.view.Primary})
		m.forgetPrimary(reads.NoPrimary)
		return
	}
	for i := range m.standbys {
		s := &m.standbys[i]
		m.checkForDivergence(now, s, &p)
		if len(m.awaitingPosition) > 0 && s.proof != nil {
			s.tries = 0
			s.nextQueryAt = now
		}
	}
	m.primaryInsertLSN = p.InsertLSN
	if m.primaryPosition.InsertLSN == 0 {
		m.firstXmax = p.Xmax
	}
	// If no transaction has ended since the primary's previous answer, the previous position still contains all commits.
	if m.primaryPosition.InsertLSN != 0 && p.EndedTransactions == m.primaryPosition.EndedTransactions {
		p.InsertLSN = min(p.InsertLSN, m.primaryPosition.InsertLSN)
	}
	m.isAskingPrimary = false
	m.primaryPosition = p
	if p.DefaultsToSerializable {
		m.releaseAll(reads.Serializable)
	}
	for _, r := range m.awaitingPosition {
		r.targetLSN = p.InsertLSN
		r.primaryAskedAt = m.primaryAskedAt
		r.positionKnownAt = now
		r.xmax = p.Xmax
		m.awaitingReplay = append(m.awaitingReplay, r)
	}
	m.awaitingPosition = slices.Delete(m.awaitingPosition, 0, len(m.awaitingPosition))
}

func (m *Machine) onStandbyPosition(now time.Time, s *standbyState, server *role.Proof, r role.StandbyPosition) {
	if m.isOtherCluster(server) {
		m.emit(Effect{Kind: CloseConn, Host: s.host})
		*s = standbyState{host: s.host, nextQueryAt: now.Add(failurePause)}
		return
	}
	s.recordAnswer(now, server, r)
}
