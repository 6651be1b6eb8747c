package catchup

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

const (
	// Reads gather for one question where the standbys have many, and so many more will come. For shortGathering after the last question they
	// wait until they are as many as those; for longGathering until they are a sixth, which takes about a sixth of the time that each spends there.
	minBeside      = 4
	maxGathered    = 8
	shortGathering = time.Millisecond
	gatherShare    = 6
	longGathering  = 5 * time.Millisecond
	// peerPatience is how long a read that one standby could serve waits for the first answer of the others, so that they share the load.
	peerPatience = time.Millisecond
	// The pauses between the machine's own reads.
	firstProbe = 10 * time.Millisecond
	lastProbe  = 100 * time.Millisecond
)

// read is one that waits.
type read struct {
	waiter  *Waiter // nil: the machine's own
	wait    time.Duration
	arrived time.Time
	// Once it is placed:
	end, xmax     uint64
	asked, placed time.Time
}

func (r *read) deadline() time.Time { return r.arrived.Add(r.wait) }

// Machine is the barrier of one shard. The zero value lets no read pass before it has a view. Not safe for concurrent use.
type Machine struct {
	view     View
	standbys []standby

	unasked, asked, placed []read    // each in the order of arrival
	expiry                 time.Time // no later than the first of their deadlines; zero: there is none
	beside                 int       // of the last arrival

	asking bool      // the primary
	sent   time.Time // when it was asked last
	// position is its last answer on the present connection, with the lowest End that holds all its commits.
	position role.Position
	// inserted is the End of that answer as the primary gave it. firstXmax is the Xmax of the first answer on the connection.
	inserted, firstXmax uint64

	// missed is when a read first waited in vain, for missedWait, since one passed sooner than that.
	missed     time.Time
	missedWait time.Duration
	// Reads that would wait no longer than hopeless are released at once, for the reason despair.
	hopeless   time.Duration
	despair    reads.Reason
	probing    bool
	probeAt    time.Time
	probePause time.Duration

	due     time.Time
	effects []Effect
}

// Due is when the machine needs a Tick; zero: it needs none.
func (m *Machine) Due() time.Time { return m.due }

// Step feeds one event to the machine and returns what is to be done, in order. The slice is valid until the next Step.
func (m *Machine) Step(now time.Time, ev *Event) []Effect {
	m.effects = m.effects[:0]
	s := m.standby(ev.Host)
	switch {
	case ev.Kind == Tick:
	case ev.Kind == Arrived:
		m.arrived(now, ev.Waiter)
	case ev.Kind == Viewed:
		m.viewed(&ev.View)
	case ev.Kind == Positioned && m.asking && ev.Host == m.view.Primary:
		m.positioned(now, ev.Server, ev.Position)
	case ev.Kind == Replayed && s != nil && !s.asking.IsZero():
		m.replayed(now, s, ev.Server, ev.Replay)
	case ev.Kind == Failed && s != nil:
		*s = standby{host: s.host, next: now.Add(failurePause)}
	case ev.Kind == Failed && ev.Host == m.view.Primary:
		m.losePrimary(reads.NoPosition)
	case ev.Kind != Failed:
		m.emit(Effect{Kind: Bug, Host: ev.Host})
	}
	m.due = time.Time{}
	m.pass(now)
	m.expire(now)
	m.probe(now)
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

func (m *Machine) standby(host string) *standby {
	for i := range m.standbys {
		if host != "" && m.standbys[i].host == host {
			return &m.standbys[i]
		}
	}
	return nil
}

func (m *Machine) against() reads.Reason {
	switch v := &m.view; {
	case v.Against != 0:
		return v.Against
	case v.Primary == "" || v.Timeline == 0:
		return reads.NoPrimary
	case len(v.Standbys) == 0:
		return reads.NoStandby
	}
	return 0
}

func (m *Machine) arrived(now time.Time, w *Waiter) {
	r := read{waiter: w, wait: w.Wait, arrived: now}
	switch why := m.against(); {
	case why != 0:
		m.release(&r, why)
	case w.Wait <= m.hopeless:
		m.release(&r, cmp.Or(m.despair, reads.Behind))
	default:
		m.beside = w.Beside
		m.add(r)
	}
}

func (m *Machine) add(r read) {
	m.unasked, m.expiry = append(m.unasked, r), earlier(m.expiry, r.deadline())
}

func (m *Machine) release(r *read, why reads.Reason) {
	if r.waiter == nil {
		m.probing = false
	} else {
		m.emit(Effect{Kind: Release, Waiter: r.waiter, Why: why})
	}
}

// losePrimary sends all reads to the primary, and forgets what it has said.
func (m *Machine) losePrimary(why reads.Reason) {
	m.asking, m.position = false, role.Position{}
	m.releaseAll(why)
}

func (m *Machine) releaseAll(why reads.Reason) {
	for _, list := range [...]*[]read{&m.placed, &m.asked, &m.unasked} {
		for i := range *list {
			m.release(&(*list)[i], why)
		}
		*list = slices.Delete(*list, 0, len(*list))
	}
	m.expiry = time.Time{}
}

func (m *Machine) viewed(v *View) {
	if v.Epoch != m.view.Epoch || v.Primary != m.view.Primary || v.Timeline != m.view.Timeline || v.SystemID != m.view.SystemID {
		m.losePrimary(reads.NoPrimary)
		for _, host := range append([]string{m.view.Primary}, m.view.Standbys...) {
			if host != "" {
				m.emit(Effect{Kind: Drop, Host: host})
			}
		}
		*m = Machine{effects: m.effects}
	}
	m.view = *v
	m.standbys = slices.DeleteFunc(m.standbys, func(s standby) bool {
		gone := !slices.Contains(v.Standbys, s.host)
		if gone {
			m.emit(Effect{Kind: Drop, Host: s.host})
		}
		return gone
	})
	for _, host := range v.Standbys {
		if m.standby(host) == nil {
			m.standbys = append(m.standbys, standby{host: host})
		}
	}
	if why := m.against(); why != 0 {
		m.releaseAll(why)
	}
}

func (m *Machine) foreign(server *role.Proof) bool {
	return m.view.SystemID != 0 && server.SystemID != 0 && server.SystemID != m.view.SystemID
}

func (m *Machine) positioned(now time.Time, server *role.Proof, p role.Position) {
	if server.InRecovery || server.Timeline != m.view.Timeline || m.foreign(server) {
		m.emit(Effect{Kind: Drop, Host: m.view.Primary})
		m.losePrimary(reads.NoPrimary)
		return
	}
	for i := range m.standbys {
		s := &m.standbys[i]
		m.compare(now, s, &p)
		if len(m.asked) > 0 && s.server != nil {
			s.tries, s.next = 0, now
		}
	}
	m.inserted = p.End
	if m.position.End == 0 {
		m.firstXmax = p.Xmax
	}
	if m.position.End != 0 && p.Ended == m.position.Ended { // nothing has been committed since
		p.End = min(p.End, m.position.End)
	}
	if m.asking, m.position = false, p; p.Serializable {
		m.releaseAll(reads.Serializable)
	}
	for _, r := range m.asked {
		r.end, r.asked, r.placed = p.End, m.sent, now
		r.xmax = p.Xmax
		m.placed = append(m.placed, r)
	}
	m.asked = slices.Delete(m.asked, 0, len(m.asked))
}

func (m *Machine) replayed(now time.Time, s *standby, server *role.Proof, r role.Replay) {
	if m.foreign(server) {
		m.emit(Effect{Kind: Drop, Host: s.host})
		*s = standby{host: s.host, next: now.Add(failurePause)}
		return
	}
	s.answered(now, server, r)
}
